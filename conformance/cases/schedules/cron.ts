// One cron, and the assertions that the cases about crons share.
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { encodeRecord } from '../../wire/batch.ts';
import type { InputOf, ResponseOf } from '../../wire/layouts.ts';
import { featured } from '../featured.ts';
import { expectFields, poll } from '../observe.ts';
import { headerOf, type StoredRecord, storedRecords } from '../stored-records.ts';

export const SECOND = 1000n;
export const EVERY_SECOND = { every_ms: SECOND };
/** A schedule that is almost never due during a case. */
export const LEAP_DAY = { expression: '17 3 29 2 *' };
export const WITH_RECORDS = 1;
export const CRON_FLAGS = { created: 1, changed: 2 } as const;

const CONTENT = { value: 'v', key: 'k', headers: [['h', 'x']], time: 7n } as const;
export const CRON_RECORD = encodeRecord(CONTENT);

type Definition = InputOf<'SET_CRON'>;
type Description = ResponseOf<'LIST_CRONS'>['crons'][number];

function numberOf(run: StoredRecord, header: string): bigint {
  const text = headerOf(run, header) ?? '';
  return /^\d+$/.test(text) ? BigInt(text) : 0n;
}

export class Cron {
  readonly client: Client;
  readonly named: { readonly log: string; readonly name: string };
  readonly #t: Context;

  constructor(t: Context, client: Client, log: string, name = 'c') {
    this.#t = t;
    this.client = client;
    this.named = { log, name };
  }

  static async begin(t: Context): Promise<Cron> {
    const client = await featured(t);
    return new Cron(t, client, await t.log(client));
  }

  request(definition: Definition): Definition {
    return { ...this.named, record: CRON_RECORD, ...definition };
  }

  async set(definition: Definition, flags: number = CRON_FLAGS.created): Promise<ResponseOf<'SET_CRON'>> {
    const response = await this.client.ok('SET_CRON', this.request(definition));
    this.#t.equalFlags(CRON_FLAGS, response.flags, flags, 'the flags of SET_CRON');
    return response;
  }

  async run(): Promise<bigint> {
    return (await this.client.ok('RUN_CRON', this.named)).offset;
  }

  async describe(request: InputOf<'LIST_CRONS'> = {}): Promise<Description> {
    const { crons } = await this.client.ok('LIST_CRONS', { ...this.named, ...request });
    this.#t.equal(
      crons.map(({ name }) => name),
      [this.named.name],
      'the crons for one name',
    );
    return crons[0]!;
  }

  /** Waits until the server has handled one more due time of a cron that is due every second. */
  async nextTick(): Promise<Description> {
    const { next_due } = await this.describe();
    return poll(
      this.#t,
      `a next_due after ${next_due}`,
      () => this.describe(),
      (cron) => cron.next_due > next_due,
      1000,
    );
  }

  async records(): Promise<StoredRecord[]> {
    const all = await storedRecords(this.client, this.named.log);
    return all.filter((record) => headerOf(record, 'sidelog-cron') === this.named.name);
  }

  /** Checks the content of a run, and returns the numbers in its headers. */
  expectRun(run: StoredRecord | undefined, kind: 'scheduled' | 'manual'): { due: bigint; missed: bigint } {
    const t: Context = this.#t;
    if (run === undefined) t.fail('the log', `a ${kind} run with the header sidelog-cron`, 'no such record');
    const [due, missed] = [numberOf(run, 'sidelog-cron-due'), numberOf(run, 'sidelog-cron-missed')];
    const headers: (readonly [string, string])[] = [
      ...CONTENT.headers,
      ['sidelog-cron', this.named.name],
      ['sidelog-cron-due', `${due}`],
    ];
    if (kind === 'manual') headers.push(['sidelog-cron-manual', 'true']);
    else if (missed > 0n) headers.push(['sidelog-cron-missed', `${missed}`]);
    t.equal(
      run.headers.map(([name, value]) => [name, `${value}`]),
      headers,
      'the headers of a run',
    );
    t.equal(run.encoded, encodeRecord({ ...CONTENT, headers }), 'the key, value and client time of a run');
    // Append times and due times may come from separate readings of the clock.
    t.ok(run.appendTime >= due - 5n, `an append time from ${due} on`, run.appendTime);
    return { due, missed };
  }

  /** Checks that the counters and the records both account for each second from `firstDue` exactly once. */
  async expectAccounted(firstDue: bigint): Promise<Description> {
    const t = this.#t;
    const cron = await this.describe();
    t.equal(cron.runs + cron.missed, (cron.next_due - firstDue) / SECOND, 'runs + missed');
    const records = await poll(
      t,
      `${cron.runs} runs in the log`,
      () => this.records(),
      ({ length }) => length >= cron.runs,
    );
    const runs = records.map((record) => this.expectRun(record, 'scheduled'));
    let previous = firstDue - SECOND;
    for (const { due, missed } of runs) {
      t.equal(
        due,
        previous + SECOND * (1n + missed),
        `the due time after ${previous} and ${missed} missed ones`,
      );
      previous = due;
    }
    t.equal(runs[Number(cron.runs) - 1]?.due, cron.last_due, 'the due time of the last counted run');
    expectFields(t, cron, { last_due: cron.next_due - SECOND, skipped: 0n }, 'the cron');
    return cron;
  }
}
