// A group on a log of its own, and short words for what the cases about groups do with it.
import type { Context } from '../engine/context.ts';
import type { Client } from '../net/client.ts';
import { buildBatch } from '../wire/batch.ts';
import type { ClaimedEntry, GroupEntry, InputOf } from '../wire/layouts.ts';
import { NONE } from '../wire/layouts.ts';
import { featured } from './featured.ts';
import { FROM } from './help.ts';

export const ACTION = { done: 1, again: 2, release: 3, dead: 4 } as const;
export const OUTCOME = { ok: 0, alreadySettled: 1, takenOver: 2, expired: 3, unknownToken: 4 } as const;
export const BY_KEY = 1;
export const ALONE = 1;
export const RETRIED = 2;

/** Longer than any case, so that nothing comes back by itself. */
export const HOUR_MS = 3_600_000;
const LOOK_MS = 20;
const PATIENCE_MS = 4_000;

export class Worker {
  readonly client: Client;
  readonly named: { readonly log: string; readonly group: string };
  readonly #t: Context;

  constructor(t: Context, client: Client, log: string, group: string) {
    this.#t = t;
    this.client = client;
    this.named = { log, group };
  }

  /** Makes a log with these records, and a group that starts at its first one. */
  static async begin(
    t: Context,
    texts: readonly string[],
    settings: InputOf<'CREATE_GROUP'> = {},
  ): Promise<Worker> {
    const client = await featured(t);
    const worker = new Worker(t, client, await t.log(client), 'g');
    if (texts.length > 0) await worker.produce(...texts);
    await worker.create(settings);
    return worker;
  }

  get deadLog(): string {
    return `${this.named.log}.${this.named.group}.dead`;
  }

  /** The same group on another connection. */
  async colleague(): Promise<Worker> {
    return new Worker(this.#t, await featured(this.#t), this.named.log, this.named.group);
  }

  /** Another group of the same log. */
  async sibling(group: string, settings: InputOf<'CREATE_GROUP'> = {}): Promise<Worker> {
    const sibling = new Worker(this.#t, this.client, this.named.log, group);
    await sibling.create(settings);
    return sibling;
  }

  async create(settings: InputOf<'CREATE_GROUP'> = {}): Promise<number> {
    this.#t.logs.push(this.deadLog);
    const request = { ...this.named, from: FROM.earliest, lease_ms: HOUR_MS, ...settings };
    return (await this.client.ok('CREATE_GROUP', request)).created;
  }

  /** `a:1` is a record with the key `a`. */
  async produce(...texts: string[]): Promise<void> {
    const records = texts.map((value) =>
      value.includes(':') ? { key: value.split(':')[0]!, value } : { value },
    );
    await this.client.ok('PRODUCE', { log: this.named.log, batch: buildBatch({ records }) });
  }

  /** Claims, and demands these offsets. It waits only if it expects any. */
  async gets(offsets: readonly number[], input: InputOf<'CLAIM'> = {}): Promise<ClaimedEntry[]> {
    const wait_ms = offsets.length === 0 ? 0 : this.#t.ms(PATIENCE_MS);
    const { records } = await this.client.ok('CLAIM', { ...this.named, max_records: 100, wait_ms, ...input });
    this.#t.equal(
      records.map(({ offset }) => Number(offset)),
      offsets,
      'the offsets of the claim',
    );
    return records;
  }

  async getsOne(offset: number, attempt: number, input: InputOf<'CLAIM'> = {}): Promise<ClaimedEntry> {
    const [record] = await this.gets([offset], input);
    this.#t.equal(record!.attempt, attempt, `the attempt of offset ${offset}`);
    return record!;
  }

  async settles(
    { token }: { token: Buffer },
    action: number,
    wanted: number = OUTCOME.ok,
    delay_ms = NONE,
  ): Promise<void> {
    const settlements = [{ token, action, delay_ms, error: 'it failed' }];
    const { outcomes } = await this.client.ok('SETTLE', { ...this.named, settlements });
    this.#t.equal(outcomes, [wanted], `the outcome of the action ${action}`);
  }

  async extends({ token }: { token: Buffer }, wanted: number): Promise<void> {
    const { outcomes } = await this.client.ok('EXTEND', { ...this.named, tokens: [token] });
    this.#t.equal(outcomes, [wanted], 'the outcome of EXTEND');
  }

  async describe(): Promise<GroupEntry> {
    const { groups } = await this.client.ok('DESCRIBE_GROUPS', this.named);
    this.#t.equal(
      groups.map(({ group }) => group),
      [this.named.group],
      'the groups of the answer',
    );
    return groups[0]!;
  }

  /** Demands these figures now. */
  async shows(wanted: Partial<GroupEntry>): Promise<void> {
    const entry = await this.describe();
    for (const name of Object.keys(wanted) as (keyof GroupEntry)[]) {
      this.#t.equal(entry[name], wanted[name], `${name} of the group`);
    }
  }

  /** Waits for a figure that changes by itself. */
  async reaches(name: 'dead' | 'expired_leases', wanted: bigint): Promise<void> {
    const deadlineMs = performance.now() + this.#t.ms(PATIENCE_MS);
    while ((await this.describe())[name] < wanted && performance.now() < deadlineMs)
      await this.#t.pause(LOOK_MS);
    await this.shows({ [name]: wanted });
  }
}
