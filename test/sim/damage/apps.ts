// The clients of a damage simulation. They append, read and trim at any node, and report to each log's ledger.
import { buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { NONE } from '../../../src/wire/limits.ts';
import * as messages from '../../../src/wire/messages.ts';
import { Durability, FETCH_LINEARIZABLE, From, Op } from '../../../src/wire/ops.ts';
import { ClientLink, type Outcome } from '../clients/link.ts';
import { demand } from '../core/failure.ts';
import type { SimNode } from '../node/sim-node.ts';
import { Ledger } from './ledger.ts';
import { SECOND_US, type Site } from './site.ts';

const RECORD_SIZES = [60, 300, 1_000, 2_500, 6_000];
const NO_EVENTS = { ready: () => {}, lost: () => {} };

/** A successful read: the offset after its records, and the log's range. */
export interface Page {
  readonly next: number;
  readonly logStart: number;
  readonly committedEnd: number;
}

type Done<T> = (outcome: Outcome<T>) => void;

export class Apps {
  readonly ledgers = ['default', 'orders', 'trimmed'].map((name) => new Ledger(name));
  readonly trimmedLedger = this.ledgers[2]!;
  /** The mean time between two background requests. */
  thinkUs = SECOND_US / 2;
  /** Without background reads, only the server can find damage. */
  readsInBackground = false;
  isPaused = false;
  /** Whether some record may have no good copy. */
  allowsDataLoss = false;
  readonly #site: Site;
  readonly #links = new Map<SimNode, ClientLink>();

  constructor(site: Site) {
    this.#site = site;
    for (const node of site.nodes) {
      this.#links.set(
        node,
        new ClientLink(site, `app-${node.name}`, site.prng.fork(), () => [node], NO_EVENTS),
      );
    }
  }

  async createLogs(): Promise<void> {
    const { nodes } = this.#site;
    const limits = { intervalMs: 0, retainBytes: 0, retainMs: 0, segmentBytes: 0, compressions: 0 };
    const settings = { durability: Durability.FSYNC, replication: nodes.length, ...limits };
    for (const { name } of this.ledgers.slice(1)) {
      const { createLogRequest, createLogResponse } = messages;
      await this.#site.until('setup', async () => {
        const outcome = await this.#await(nodes[0]!, (link, done) =>
          link.call(Op.CREATE_LOG, createLogRequest, { log: name, ...settings }, createLogResponse, done),
        );
        return outcome?.code === ErrorCode.LOG_EXISTS ? '' : whyFailed(outcome);
      });
    }
  }

  /** Starts the background requests, which never end. */
  begin(): void {
    const { prng, scheduler, nodes } = this.#site;
    scheduler.after(prng.next(2 * this.thinkUs), () => {
      const link = this.#links.get(prng.pick(nodes))!;
      if (link.ready && !this.isPaused) link.deliver(() => this.#request(link, prng.pick(this.ledgers)));
      this.begin();
    });
  }

  /** Resolves with null if the node does not respond. */
  append(node: SimNode, ledger: Ledger): Promise<Outcome<unknown> | null> {
    return this.#await(node, (link, done) => this.#append(link, ledger, done));
  }

  /** Resolves with null if the node does not respond. */
  read(node: SimNode, ledger: Ledger, offset: number): Promise<Outcome<Page> | null> {
    return this.#await(node, (link, done) => this.#read(link, ledger, offset, done));
  }

  #request(link: ClientLink, ledger: Ledger): void {
    const { prng } = this.#site;
    if (this.readsInBackground && prng.chance(0.3)) {
      this.#read(link, ledger, prng.between(ledger.trimAsked, ledger.end), () => {});
    } else if (ledger === this.trimmedLedger && !this.allowsDataLoss && prng.chance(0.1)) {
      this.#trim(link, ledger, prng.between(ledger.trimAsked, Math.max(ledger.trimAsked, ledger.end - 5)));
    } else {
      this.#append(link, ledger, () => {});
    }
  }

  #append(link: ClientLink, ledger: Ledger, done: Done<unknown>): void {
    const { prng, counters } = this.#site;
    const { number, value } = ledger.newRecord(prng.between(40, prng.pick(RECORD_SIZES)));
    const batch = buildBatch([{ value }]);
    const request = { log: ledger.name, flags: 0, timeoutMs: 2_000, expectedOffset: NONE, fence: 0, batch };
    const endBefore = ledger.end;
    link.call(Op.PRODUCE, messages.produceRequest, request, messages.produceResponse, (outcome) => {
      counters.ended('produce', outcome.ok ? 0 : outcome.code);
      if (outcome.ok) {
        counters.recordsAcked++;
        ledger.acknowledged(number, outcome.value.baseOffset, endBefore);
      } else if (outcome.noEffect) {
        ledger.refused(number);
      }
      done(outcome);
    });
  }

  #read(link: ClientLink, ledger: Ledger, offset: number, done: Done<Page>): void {
    const { counters, isSingle } = this.#site;
    // A single node refuses a linearizable read of a log that takes no records.
    const start = { flags: isSingle ? 0 : FETCH_LINEARIZABLE, from: From.OFFSET, value: offset };
    const request = {
      log: ledger.name,
      ...start,
      positionName: '',
      minBytes: 0,
      maxBytes: 32_768,
      maxWaitMs: 0,
    };
    link.call(Op.FETCH, messages.fetchRequest, request, messages.fetchResponse, (outcome) => {
      counters.ended('fetch', outcome.ok ? 0 : outcome.code);
      if (!outcome.ok) {
        const isFalse = outcome.code === ErrorCode.DATA_LOSS && !this.allowsDataLoss;
        demand(!isFalse, 'false loss', () => `${ledger.name} at ${offset}: ${outcome.error.message}`);
        return done(outcome);
      }
      const { batches, logStart, committedEnd } = outcome.value;
      const next = ledger.read(batches, offset);
      counters.recordsRead += next - offset;
      done({ ...outcome, value: { next, logStart, committedEnd } });
    });
  }

  #trim(link: ClientLink, ledger: Ledger, offset: number): void {
    ledger.trimAsked = offset;
    link.call(
      Op.TRIM,
      messages.trimRequest,
      { log: ledger.name, offset },
      messages.trimResponse,
      (outcome) => {
        if (!outcome.ok) return;
        this.#site.counters.trims++;
        ledger.trimmed = Math.max(ledger.trimmed, outcome.value.logStart);
      },
    );
  }

  async #await<T>(
    node: SimNode,
    send: (link: ClientLink, done: Done<T>) => void,
  ): Promise<Outcome<T> | null> {
    const link = this.#links.get(node)!;
    let result: Outcome<T> | null = null;
    await this.#site.pass(5 * SECOND_US, () => link.ready);
    if (!link.ready) return null;
    link.deliver(() =>
      send(link, (outcome) => {
        result = outcome;
      }),
    );
    await this.#site.pass(15 * SECOND_US, () => result !== null);
    return result;
  }
}

/** Returns '' for a success. */
export function whyFailed(outcome: Outcome<unknown> | null): string {
  if (outcome === null) return 'no response';
  return outcome.ok ? '' : outcome.error.message;
}
