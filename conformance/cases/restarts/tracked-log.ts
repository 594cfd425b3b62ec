// The operations on one log name. Each sends its request, checks the response, and updates the model.
//
// An operation that the server does not offer does nothing, so that every sequence runs on every server.
import type { Context } from '../../engine/context.ts';
import type { Prng } from '../../engine/prng.ts';
import { tlv } from '../../wire/codec.ts';
import { CRITICAL, type InputOf, type LogEntry, NONE, type ResponseOf } from '../../wire/layouts.ts';
import { describe, fetch, listLogs } from '../help.ts';
import { smallBatch, withProducer } from './contents.ts';
import { LogModel, type StoredBatch } from './model.ts';
import type { RestartedServer } from './server.ts';

export type Ack = Pick<
  ResponseOf<'PRODUCE'>,
  'base_offset' | 'next_offset' | 'append_time' | 'term' | 'durability'
>;

export const MIB = 1 << 20;
const FSYNC = 1;
const TRASH_TLV = CRITICAL | 3;

export class TrackedLog {
  readonly server: RestartedServer;
  readonly t: Context;
  readonly name: string;
  random: Prng;
  /** The steps so far, for the message of a failure. */
  readonly history: string[] = [];
  /** The last deleted log of this name, unless it was restored. */
  deleted: LogModel | null = null;
  #model: LogModel | null = null;

  constructor(server: RestartedServer, name: string, random: Prng) {
    this.server = server;
    this.t = server.t;
    this.name = name;
    this.random = random;
  }

  get exists(): boolean {
    return this.#model !== null;
  }

  get model(): LogModel {
    if (this.#model === null) throw new Error(`the log ${this.name} must exist for this step`);
    return this.#model;
  }

  /** Whether a crash may remove acked records, and with them positions and producers (§9.6). */
  get isVolatile(): boolean {
    return this.server.crashes && this.model.settings.durability !== FSYNC;
  }

  async create(settings: InputOf<'CREATE_LOG'> = {}): Promise<void> {
    this.history.push(`create${listFields(settings)}`);
    const { client } = this.server;
    await client.ok('CREATE_LOG', {
      durability: FSYNC,
      segment_bytes: BigInt(MIB),
      ...settings,
      log: this.name,
    });
    if (!this.t.logs.includes(this.name)) this.t.logs.push(this.name);
    this.storeCreation(await describe(client, this.name));
  }

  storeCreation(entry: LogEntry): void {
    this.#model = new LogModel(entry);
    this.server.expectNewId('log_uid', this.model.settings.log_uid.toString('hex'));
  }

  async delete(): Promise<void> {
    this.history.push('delete');
    await this.server.client.ok('DELETE_LOG', { log: this.name });
    this.storeDeletion();
  }

  storeDeletion(): void {
    [this.deleted, this.#model] = [this.model, null];
  }

  /** Restores the last deleted log if the trash still lists it. */
  async restore(): Promise<void> {
    const { deleted, server } = this;
    if (deleted === null || !(await this.isInTrash(deleted.settings.log_uid))) return;
    this.history.push('restore');
    const ext = [tlv(TRASH_TLV, deleted.settings.log_uid)];
    await server.client.ok('CREATE_LOG', { log: this.name, durability: FSYNC, ext });
    const { log_uid, created, term } = await describe(server.client, this.name);
    deleted.settings = { ...deleted.settings, log_uid, created };
    [deleted.term, deleted.staleTerm] = [term, 0n];
    [this.deleted, this.#model] = [null, deleted];
  }

  async isInTrash(uid: Buffer): Promise<boolean> {
    if (!this.t.has('trash')) return false;
    const { logs } = await listLogs(this.server.client, this.name, [tlv(TRASH_TLV, Buffer.alloc(0))]);
    return logs.some(({ log_uid }) => log_uid.equals(uid));
  }

  async alter(change: { retain_bytes?: bigint; retain_ms?: bigint; compressions?: number }): Promise<void> {
    this.history.push(`alter${listFields(change)}`);
    await this.server.ok('ALTER_LOG', { log: this.name, retain_bytes: NONE, retain_ms: NONE, ...change });
    this.model.settings = { ...this.model.settings, ...change };
  }

  async append(bytes = smallBatch(this.random)): Promise<void> {
    this.history.push('append');
    const input = this.#produceInput(bytes);
    const ack = (await this.server.attempt('PRODUCE', input)) ?? (await this.#findOrRetry(input));
    this.store(bytes, ack);
  }

  /** Appends the next batch of a producer. A known producer continues without INIT_PRODUCER. */
  async appendAs(name: string, content = smallBatch(this.random)): Promise<void> {
    if (!this.model.producers.has(name)) await this.initProducer(name);
    const producer = this.model.producers.get(name);
    if (producer === undefined) return this.append(content);
    this.history.push(`append as ${shorten(name)}`);
    const bytes = withProducer(content, producer.id, producer.epoch, producer.batches.length);
    const input = this.#produceInput(bytes);
    const ack = await this.server.attempt('PRODUCE', input);
    if (ack !== null) this.t.equal(ack.flags, 0, 'the flags of the ack of a new batch');
    producer.batches.push(this.store(bytes, ack ?? (await this.#findOrRetry(input))));
  }

  async initProducer(name: string): Promise<void> {
    if (!this.t.has('idempotence') || this.isVolatile) return;
    this.history.push(`init producer ${shorten(name)}`);
    this.storeProducer(name, await this.server.client.ok('INIT_PRODUCER', { log: this.name, name }));
  }

  /** `maySkipEpoch`: the outcome of the previous INIT_PRODUCER is unknown. */
  storeProducer(name: string, response: ResponseOf<'INIT_PRODUCER'>, maySkipEpoch = false): void {
    const { producer_id: id, epoch, next_seq, window } = response;
    const known = this.model.producers.get(name);
    if (known === undefined) this.server.expectNewId('producer_id', String(id));
    const producer = known ?? { id, window, epoch: -1, firstSeq: 0, batches: [] };
    producer.epoch += maySkipEpoch && epoch === producer.epoch + 2 ? 2 : 1;
    producer.firstSeq = producer.batches.length;
    this.model.producers.set(name, producer);
    this.t.equal(
      { id, epoch, next_seq, window },
      {
        id: producer.id,
        epoch: producer.epoch,
        next_seq: BigInt(producer.firstSeq),
        window: producer.window,
      },
      'the response to INIT_PRODUCER',
    );
  }

  async trim(offset: bigint): Promise<void> {
    this.history.push(`trim to ${offset} of ${this.model.end}`);
    const { log_start } = await this.server.ok('TRIM', { log: this.name, offset });
    this.t.equal(log_start, this.model.startAfterTrim(offset), 'log_start in the response to TRIM');
    this.model.start = log_start;
  }

  /** The offset NONE deletes the position. */
  async putPosition(name: string, offset: bigint): Promise<void> {
    if (!this.t.has('conditional') || this.isVolatile) return;
    this.history.push(
      offset === NONE ? `delete position ${shorten(name)}` : `position ${shorten(name)} = ${offset}`,
    );
    await this.server.ok('PUT_POSITION', { log: this.name, name, offset, expected: NONE });
    if (offset === NONE) this.model.positions.delete(name);
    else this.model.positions.set(name, { offset, updated: null });
  }

  async raiseFence(by: bigint): Promise<void> {
    if (!this.t.has('conditional')) return;
    const token = this.model.fence + by;
    this.history.push(`fence ${token}`);
    await this.server.ok('FENCE', { log: this.name, token });
    this.model.fence = token;
  }

  #produceInput(batch: Buffer): InputOf<'PRODUCE'> {
    const isConditional = this.t.has('conditional') && this.random.below(3) === 0;
    return {
      log: this.name,
      batch,
      fence: this.model.fence,
      expected_offset: isConditional ? this.model.end : NONE,
    };
  }

  /** A batch whose PRODUCE was interrupted is either the last of the log, or absent. */
  async #findOrRetry(input: InputOf<'PRODUCE'>): Promise<Ack> {
    const { client } = this.server;
    const [found] = (await fetch(client, { log: this.name, value: this.model.end })).batches;
    if (found === undefined) return client.ok('PRODUCE', input);
    const { baseOffset, nextOffset, appendTime, term } = found;
    const { durability } = this.model.settings;
    return { base_offset: baseOffset, next_offset: nextOffset, append_time: appendTime, term, durability };
  }

  /** Checks an ack, and adds its batch to the model. */
  store(bytes: Buffer, { base_offset, next_offset, append_time, term, durability }: Ack): StoredBatch {
    const { model, t } = this;
    const count = BigInt(bytes.readUInt32BE(48));
    t.equal(
      [base_offset, next_offset],
      [model.end, model.end + count],
      'base_offset and next_offset of an append',
    );
    const lastTime = model.batches.at(-1)?.appendTime ?? 0n;
    t.ok(append_time >= lastTime, `an append_time of at least ${lastTime}`, append_time);
    t.ok(term >= model.term, `a term of at least ${model.term}`, term);
    t.equal(durability, model.settings.durability, 'the durability in an ack');
    model.term = term;
    const stamp = { baseOffset: base_offset, nextOffset: next_offset, appendTime: append_time, term };
    const batch: StoredBatch = { bytes, ...stamp, index: null };
    model.batches.push(batch);
    return batch;
  }
}

function listFields(fields: object): string {
  return Object.entries(fields)
    .map(([name, value]) => ` ${name}=${String(value)}`)
    .join('');
}

export function shorten(name: string): string {
  return name.length > 20 ? `${name.slice(0, 8)}…` : name;
}
