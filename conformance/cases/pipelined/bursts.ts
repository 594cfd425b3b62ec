// The writes of a burst, which are in flight together.
//
// An acked write updates the model at once. A write with an unknown outcome leaves a resolver, which updates the model
// after the restart if the server has applied the write. The log gets no further burst until then.
import { NONE } from '../../wire/layouts.ts';
import { describe, listPositions } from '../help.ts';
import { HOUR_MS } from '../restarts/steps.ts';
import { MIB, type TrackedLog } from '../restarts/tracked-log.ts';
import { sendBatches, storeAcked, storeRecovered } from './appends.ts';
import { Reader } from './reads.ts';
import type { Requests } from './requests.ts';

type Resolver = () => Promise<void>;

export class BurstWriter {
  readonly log: TrackedLog;
  readonly requests: Requests;
  readonly reader: Reader;
  readonly #resolvers: Resolver[] = [];

  constructor(log: TrackedLog, requests: Requests) {
    this.log = log;
    this.requests = requests;
    this.reader = new Reader(log, requests);
  }

  get canContinue(): boolean {
    return this.#resolvers.length === 0 && this.requests.isOpen;
  }

  /** Runs after the restart. */
  async resolve(): Promise<void> {
    for (const resolver of this.#resolvers) await resolver();
    await this.reader.check();
  }

  async append(sizes: readonly number[], producer: string): Promise<void> {
    const { log } = this;
    log.history.push(`${sizes.length} appends at ${log.model.end}`);
    const open = storeAcked(
      log,
      await sendBatches(log, this.requests, sizes, log.model.producers.get(producer)),
    );
    if (open.length > 0) this.#resolvers.push(() => storeRecovered(log, open));
  }

  /** Trims to the end of the batch at this place among the kept ones. */
  async trim(place: number): Promise<void> {
    const { t, server, name: log, model, history } = this.log;
    const offset = model.kept[place]?.nextOffset;
    if (offset === undefined) return;
    history.push(`trim to ${offset}`);
    const outcome = await this.requests.send('TRIM', { log, offset });
    if (typeof outcome !== 'string') t.equal(outcome.log_start, offset, 'log_start in the response to TRIM');
    this.#settle(
      outcome,
      () => (model.start = offset),
      async () => {
        // An interrupted trim may have removed only the first segments.
        const { log_start } = await describe(server.client, log);
        if (log_start <= offset) model.start = model.startAfterTrim(log_start);
      },
    );
  }

  async putPosition(): Promise<void> {
    const { t, server, name: log, model, random, history } = this.log;
    if (!t.has('conditional')) return;
    const name = random.pick(['a', 'b']);
    const offset = random.below(5) === 0 ? NONE : BigInt(random.next32());
    history.push(offset === NONE ? `delete position ${name}` : `position ${name} = ${offset}`);
    const apply = (): unknown =>
      offset === NONE ? model.positions.delete(name) : model.positions.set(name, { offset, updated: null });
    this.#settle(
      await this.requests.send('PUT_POSITION', { log, name, offset, expected: NONE }),
      apply,
      async () => {
        const { positions } = await listPositions(server.client, log);
        if ((positions.find((position) => position.name === name)?.offset ?? NONE) === offset) apply();
      },
    );
  }

  /** The producer must have no append in the same burst. */
  async initProducer(name: string): Promise<void> {
    const { log } = this;
    if (!log.t.has('idempotence')) return;
    log.history.push(`init producer ${name}`);
    const input = { log: log.name, name };
    const outcome = await this.requests.send('INIT_PRODUCER', input);
    if (typeof outcome !== 'string') return log.storeProducer(name, outcome);
    if (outcome === 'refused') return;
    this.#resolvers.push(async () =>
      log.storeProducer(name, await log.server.client.ok('INIT_PRODUCER', input), true),
    );
  }

  /** The burst must have no append. */
  async raiseFence(): Promise<void> {
    const { t, server, name: log, model, history } = this.log;
    if (!t.has('conditional')) return;
    const token = model.fence + 1n;
    history.push(`fence ${token}`);
    this.#settle(
      await this.requests.send('FENCE', { log, token }),
      () => (model.fence = token),
      async () => {
        if ((await describe(server.client, log)).fence === token) model.fence = token;
      },
    );
  }

  async alter(): Promise<void> {
    const { server, name: log, model, random, history } = this.log;
    const retain_ms = HOUR_MS + BigInt(random.next32());
    history.push(`alter retain_ms=${retain_ms}`);
    const apply = (): unknown => (model.settings = { ...model.settings, retain_ms });
    this.#settle(
      await this.requests.send('ALTER_LOG', { log, retain_bytes: NONE, retain_ms }),
      apply,
      async () => {
        if ((await describe(server.client, log)).retain_ms === retain_ms) apply();
      },
    );
  }

  /** The burst must have no other request. */
  async delete(): Promise<void> {
    const { log } = this;
    log.history.push('delete');
    this.#settle(
      await this.requests.send('DELETE_LOG', { log: log.name }),
      () => log.storeDeletion(),
      async () => {
        const { status } = await log.server.client.call('DESCRIBE_LOG', { log: log.name });
        if (status === 'LOG_NOT_FOUND') log.storeDeletion();
      },
    );
  }

  /** The burst must have no other request. */
  async create(): Promise<void> {
    const { log, requests } = this;
    log.history.push('create');
    const outcome = await requests.send('CREATE_LOG', {
      log: log.name,
      durability: 1,
      segment_bytes: BigInt(MIB),
    });
    if (outcome === 'refused') return;
    const entry = outcome === 'unknown' ? outcome : await requests.send('DESCRIBE_LOG', { log: log.name });
    if (typeof entry !== 'string') return log.storeCreation(entry);
    this.#resolvers.push(async () => {
      const { status, fields } = await log.server.client.call('DESCRIBE_LOG', { log: log.name });
      if (status === 'LOG_NOT_FOUND' && outcome === 'unknown') return;
      log.t.equal(status, 'OK', 'DESCRIBE_LOG of a log that was created before the crash');
      log.storeCreation(fields);
    });
  }

  #settle(outcome: object | 'refused' | 'unknown', apply: () => unknown, resolver: Resolver): void {
    if (outcome === 'unknown') this.#resolvers.push(resolver);
    else if (outcome === 'refused') this.log.history.push('(refused)');
    else apply();
  }
}
