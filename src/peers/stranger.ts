// Asks whoever answers at an address one question about joining (peers.ts answers it), over a connection of its own. Both
// sides prove first that they know the cluster's secret, or have a certificate of its authority, as all nodes do.
import { CallError } from './calls.ts';
import { PeerLink } from './link.ts';
import type { Channel, LinkEvents, LinkHost } from './link.ts';
import { names, NOBODY, Verdict } from './proof.ts';
import type { Introduction } from './proof.ts';
import { Topic } from './topics.ts';

export interface StrangerOptions {
  readonly nodeId: string;
  readonly introduction: Introduction;
  readonly secret: Buffer;
  /** The answer takes longer where a change of the catalog has to be committed first. */
  readonly timeoutMs: number;
  /** The default is JOIN. */
  readonly topic?: Topic;
  readonly nonce: Buffer;
  readonly nowMs: number;
  /** The other side needs a certificate that names it. */
  readonly needsCertificate: boolean;
}

export type Dial = (address: string, attempt: number, connected: (host: LinkHost, channel: Channel) => PeerLink, failed: (why: string) => void) => void;

/** A link that waits for its answer. Its owner ticks it. */
export interface Asking {
  readonly answer: Promise<Buffer>;
  tick(nowMs: number): void;
  close(): void;
}

/** `answer` rejects with CallError. `attempt` chooses among the addresses that a name has. */
export function askStranger(dial: Dial, address: string, attempt: number, question: Buffer, options: StrangerOptions): Asking {
  let link: PeerLink | null = null;
  let { nowMs } = options;
  let isClosed = false;
  const close = (): void => {
    isClosed = true;
    link?.close('this node stops');
  };
  const answer = new Promise<Buffer>((resolve, reject) => {
    const failed = (why: string): void => reject(new CallError(why, false));
    const events: LinkEvents = {
      judge: ({ peer, options: { channel } }, { name }) => {
        const clusters = [peer!.clusterId, channel.ownCluster ?? ''];
        const isNamed = clusters.some((clusterId) => names(channel.certificate, clusterId, name));
        return !options.needsCertificate || isNamed ? Verdict.OK : Verdict.CERTIFICATE;
      },
      opened: (opened) => {
        opened.ask(options.topic ?? Topic.JOIN, question, options.timeoutMs).then(resolve, reject).finally(() => opened.close('the question is answered'));
      },
      message: () => {},
      beat: () => {},
      answer: () => Promise.reject(new Error('this node only asks')),
      taken: () => {},
      ended: (_link, why) => failed(why),
    };
    dial(address, attempt, (host, channel) => {
      const { nodeId, introduction, secret, nonce } = options;
      const self = { clusterId: NOBODY, nodeId, nonce };
      link = new PeerLink({ role: 'dialer', plane: 'R'.charCodeAt(0), self, introduction, wanted: NOBODY, secret, channel }, host, events, nowMs);
      if (isClosed) close();
      return link;
    }, failed);
  });
  const tick = (now: number): void => {
    nowMs = now;
    link?.tick(now);
  };
  return { answer, tick, close };
}
