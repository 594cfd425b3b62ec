// Shares revocations (access/revocations.ts) between the nodes of a cluster. Every second, a node asks each other node
// for the entries that it has added since the last response, including those that it has learned from a third node.
// Releases before 0.11 respond with an error.
import { randomBytes } from 'node:crypto';
import { decodeRevocations, encodeRevocations, type Revocations } from '../access/revocations.ts';
import { CallError } from '../peers/calls.ts';
import type { Peers, PeerView } from '../peers/peers.ts';
import { Topic } from '../peers/topics.ts';
import type { Logger } from '../text/logger.ts';
import { ignoreError } from '../wire/errors.ts';
import { parseJson, record, text } from '../wire/json-shapes.ts';
import { within } from './within.ts';

const ASK_EVERY_MS = 1_000;
const ASK_MS = 2_000;
/** How long a starting node waits for the others. It must also start if they are down. */
const STARTUP_MS = 2_000;
/** Entries per response. A response shares its connection with heartbeats. */
const PAGE_ENTRIES = 2_000;

/** A position in another node's entries. */
interface Cursor {
  /** Identifies that node's process, because its versions restart with it. */
  readonly epoch: string;
  readonly version: number;
}

interface Page extends Cursor {
  readonly entries: string;
  readonly hasMore: boolean;
}

const CURSOR_FIELDS = { epoch: text, version: Number.isSafeInteger };
const isCursor = record(CURSOR_FIELDS);
const isPage = record({ ...CURSOR_FIELDS, entries: text });
const START: Cursor = { epoch: '', version: 0 };

type ExchangePeers = Pick<Peers, 'list' | 'ask' | 'askAt'>;

export class RevocationExchange {
  readonly #revocations: Revocations;
  readonly #peers: ExchangePeers;
  readonly #logger: Logger;
  readonly #epoch = randomBytes(8).toString('hex');
  readonly #cursors = new Map<string, Cursor>();
  /** The nodes with a request in progress. */
  readonly #asking = new Set<string>();
  #askAtMs = -Infinity;

  constructor(revocations: Revocations, peers: ExchangePeers, logger: Logger) {
    this.#revocations = revocations;
    this.#peers = peers;
    this.#logger = logger;
  }

  /** Call this before the port opens, so that a new or restarted node does not serve a client that the others refuse. */
  async catchUp(): Promise<void> {
    const pulls = this.#peers.list().map((peer) => {
      return this.#pull(peer, (question) =>
        this.#peers.askAt(peer.address, question, ASK_MS, Topic.REVOCATIONS),
      );
    });
    await within(STARTUP_MS, Promise.all(pulls));
    // An attempt that still waits for its connection must not delay the regular requests.
    this.#asking.clear();
  }

  tick(nowMs: number): void {
    if (nowMs < this.#askAtMs) return;
    this.#askAtMs = nowMs + ASK_EVERY_MS;
    const peers = this.#peers.list();
    for (const nodeId of this.#cursors.keys()) {
      if (!peers.some((peer) => peer.nodeId === nodeId)) this.#cursors.delete(nodeId);
    }
    for (const peer of peers) {
      void this.#pull(peer, (question) => this.#peers.ask(peer.nodeId, Topic.REVOCATIONS, question, ASK_MS));
    }
  }

  answer(question: Buffer): Buffer {
    const asked = parseJson(question);
    const cursor = isCursor(asked) ? (asked as Cursor) : START;
    const from = cursor.epoch === this.#epoch ? cursor.version : 0;
    const { entries, version } = this.#revocations.after(from, PAGE_ENTRIES);
    const hasMore = version < this.#revocations.version;
    const page: Page = { epoch: this.#epoch, version, entries: encodeRevocations(entries), hasMore };
    return Buffer.from(JSON.stringify(page));
  }

  async #pull({ nodeId, node }: PeerView, ask: (question: Buffer) => Promise<Buffer>): Promise<void> {
    if (this.#asking.has(nodeId)) return;
    this.#asking.add(nodeId);
    let count = 0;
    for (let hasMore = true; hasMore;) {
      const question = Buffer.from(JSON.stringify(this.#cursors.get(nodeId) ?? START));
      const answer = await ask(question).then(parseJson, ignoreError(CallError, null));
      if (!isPage(answer)) break;
      const page = answer as Page;
      count += this.#revocations.add(decodeRevocations(page.entries));
      this.#cursors.set(nodeId, { epoch: page.epoch, version: page.version });
      hasMore = page.hasMore === true;
    }
    this.#asking.delete(nodeId);
    if (count > 0) this.#logger.log('info', 'revocations received', { peer: node, count });
  }
}
