// The apps of an operator's world. They know every address that is in use, append all the time to whichever
// answers, and remember what was acked. The operator's commands go over such connections, too.
import { baseOffset, batchSize, buildBatch } from '../../../src/wire/batch.ts';
import { ErrorCode } from '../../../src/wire/errors.ts';
import { BATCH_HEADER_SIZE, NONE } from '../../../src/wire/limits.ts';
import { fetchRequest, fetchResponse, produceRequest, produceResponse } from '../../../src/wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../../../src/wire/ops.ts';
import { RecordReader } from '../../../src/wire/record.ts';
import { ClientLink } from '../clients/link.ts';
import { demand } from '../core/failure.ts';
import { SECOND_US, type Site } from './site.ts';

const WRITERS = 2;
const THINK_US = 400_000;
const VALUE_BYTES = 2_000;
const NO_EVENTS = { ready: () => {}, lost: () => {} };

export class Apps {
  /** By log and offset, the number of the record that was acked there. */
  readonly acked = new Map<string, Map<number, number>>();
  ackedCount = 0;
  isPaused = false;
  underWay = 0;
  readonly #site: Site;
  #sent = 0;
  #commands = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  begin(): void {
    const site = this.#site;
    const hosts = () => (site.roles.size === 0 ? site.nodes : [...site.roles.keys()]);
    for (let i = 1; i <= WRITERS; i++) {
      this.#write(new ClientLink(site, `app-${i}`, site.prng.fork(), hosts, NO_EVENTS), hosts);
    }
  }

  #write(link: ClientLink, hosts): void {
    const { prng, scheduler } = this.#site;
    scheduler.after(prng.next(THINK_US), () => {
      if (link.ready && prng.chance(0.3)) link.moveTo(prng.pick(hosts()));
      if (link.ready && !this.isPaused) this.append(link, prng.pick([...this.acked.keys()]), () => {});
      this.#write(link, hosts);
    });
  }

  /** Sends one record, once. */
  append(link: ClientLink, log: string, done: (isAcked: boolean) => void): void {
    const number = this.#sent++;
    const { node } = link;
    const role = this.#site.roles.get(node);
    const batch = buildBatch([{ value: Buffer.from(String(number).padEnd(VALUE_BYTES)) }]);
    const request = { log, flags: 0, timeoutMs: 2_000, expectedOffset: NONE, fence: 0, batch };
    this.underWay++;
    link.call(Op.PRODUCE, produceRequest, request, produceResponse, (outcome) => {
      this.underWay--;
      done(outcome.ok);
      if (!outcome.ok) return;
      const offset = outcome.value.baseOffset;
      demand(role !== 'barred', 'one history', () => `${node.name} must not ack, and acked ${log} ${offset}`);
      this.#site.trace.line(`${link.name} has record ${number} acked by ${node.name} at ${log} ${offset}`);
      const offsets = this.acked.get(log);
      if (role !== 'member' || offsets === undefined) return;
      demand(!offsets.has(offset), 'I8', () => `offset ${offset} of ${log} was acked twice`);
      offsets.set(offset, number);
      this.ackedCount++;
    });
  }

  /** Runs `use` on a connection to one node; null when there is no connection or answer in time. */
  async withLink(node, use) {
    const site = this.#site;
    let link: ClientLink;
    const work = new Promise((resolve) => {
      const events = { ready: () => use(link, resolve), lost: () => resolve(null) };
      link = new ClientLink(site, `command-${++this.#commands}`, site.prng.fork(), () => [node], events);
    });
    try {
      return await site.finish(work, 30 * SECOND_US);
    } finally {
      link.close();
    }
  }

  /** One request at some running member. */
  command(op, layout, request, response) {
    const node = this.#site.prng.pick(this.#site.members.filter(({ process }) => process !== null));
    return this.withLink(node, (link, done) => link.call(op, layout, request, response, done));
  }

  /** Every record that a member has acked is at its offset, and no record is there twice. */
  async check(): Promise<void> {
    for (const [log, offsets] of this.acked) {
      const expected = [...offsets];
      const found = await this.#read(log);
      demand(new Set(found).size === found.length, 'I7', () => `${log} has a record twice`);
      for (const [offset, number] of expected) {
        const what = () =>
          `record ${number} was acked at offset ${offset} of ${log}, which has ${found[offset]}`;
        demand(found[offset] === number, 'I7', what);
      }
    }
  }

  async #read(log: string): Promise<number[]> {
    const found: number[] = [];
    await this.#site.until(async () => {
      const request = { log, flags: FETCH_LINEARIZABLE, from: From.OFFSET, value: found.length };
      const limits = { positionName: '', minBytes: 0, maxBytes: 1 << 20, maxWaitMs: 500 };
      const outcome = await this.command(Op.FETCH, fetchRequest, { ...request, ...limits }, fetchResponse);
      demand(outcome?.code !== ErrorCode.LOG_NOT_FOUND, 'I7', () => `${log} is gone`);
      if (!outcome?.ok) return `${log} cannot be read: ${outcome?.error.message}`;
      const { batches, committedEnd } = outcome.value;
      for (let at = 0; at < batches.length; at += batchSize(batches, at)) {
        const reader = new RecordReader().reset(batches, at + BATCH_HEADER_SIZE, at + batchSize(batches, at));
        reader.next();
        found[baseOffset(batches, at)] = Number(
          batches.toString('latin1', reader.valueStart, reader.valueEnd),
        );
      }
      return found.length >= committedEnd ? '' : `${log} is not read to its end`;
    });
    return found;
  }
}
