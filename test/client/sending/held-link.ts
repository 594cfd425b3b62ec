// A client whose link to a real server can be stopped, which makes it a link with a rate of zero.
import { type Client, connect } from '../../../src/client/client.ts';
import { FrameReader } from '../../../src/wire/frame.ts';
import { opName } from '../../../src/wire/ops.ts';
import { proxyTo } from '../../support/proxy.ts';
import { until } from '../../support/sidecar.ts';
import { FAST } from '../support.ts';

export interface HeldLink {
  readonly client: Client;
  /** The ops that the client has sent since `hold`, without PINGs. */
  readonly ops: string[];
  hold(): void;
  /** Resolves with the number of held bytes, once they include everything that the client has sent so far. */
  heldBytes(): Promise<number>;
  release(): void;
  /** Ends the connection, and discards the held bytes. */
  cut(): void;
}

export async function withHeldLink(address: string, use: (link: HeldLink) => Promise<void>): Promise<void> {
  const proxy = await proxyTo(address);
  const client = await connect({ address: proxy.address, ...FAST });
  const ops: string[] = [];
  let held: (() => void)[] | null = null;
  let bytes = 0;
  let markers = 0;
  const hold = (): void => {
    const frames = new FrameReader(2 ** 26);
    held = [];
    proxy.onRequest = (chunk, { upstream }) => {
      bytes += chunk.length;
      frames.push(chunk);
      while (frames.next()) {
        const name = opName(frames.op);
        if (name === 'DESCRIBE_CLUSTER') markers += 1;
        else if (name !== 'PING') ops.push(name);
      }
      if (held === null) upstream.write(chunk);
      else held.push(() => upstream.write(chunk));
    };
  };
  const heldBytes = async (): Promise<number> => {
    const before = markers;
    // A producer sends at the end of the event loop turn.
    await new Promise(setImmediate);
    client.describeCluster().catch(() => undefined);
    await until(() => markers > before);
    return bytes;
  };
  const release = (): void => {
    for (const write of held ?? []) write();
    held = null;
  };
  const cut = (): void => {
    held = proxy.onRequest = null;
    proxy.cut();
  };
  try {
    await use({ client, ops, hold, heldBytes, release, cut });
  } finally {
    release();
    await client.close();
    proxy.close();
  }
}
