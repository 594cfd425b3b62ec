// A worker that can also inspect and change the jobs of its group.
import type { Context } from '../../engine/context.ts';
import type { Client } from '../../net/client.ts';
import { tlv, u32 } from '../../wire/codec.ts';
import { CRITICAL, type InputOf, NONE, type ResponseOf, type Tlv } from '../../wire/layouts.ts';
import { JOB_ACTION, JOB_OUTCOME, JOB_STATE, RESULT_KIND } from '../../wire/names.ts';
import { poll } from '../observe.ts';
import { ACTION, HOUR_MS, OUTCOME, Worker } from '../worker.ts';

/** Allows several empty pages for each job of the largest case. */
export const PAGES_MAX = 5000;

type Token = { readonly token: Buffer };
type StateName = keyof typeof JOB_STATE;
type ActionName = keyof typeof JOB_ACTION;
type KindName = keyof typeof RESULT_KIND;
type Status = ResponseOf<'JOB_STATUS'>;

export function resultsTlv(ms: number): Tlv {
  return tlv(CRITICAL | 16, u32(ms));
}

export function tlvValue({ ext }: { readonly ext: readonly Tlv[] }, type: number): Buffer | null {
  return ext.find((one) => (one.type & ~CRITICAL) === type)?.value ?? null;
}

export class Operator extends Worker {
  readonly #t: Context;

  constructor(t: Context, client: Client, log: string, group = 'g') {
    super(t, client, log, group);
    this.#t = t;
  }

  static override async begin(
    t: Context,
    texts: readonly string[],
    settings: InputOf<'CREATE_GROUP'> = {},
  ): Promise<Operator> {
    const { client, named } = await Worker.begin(t, texts, settings);
    return new Operator(t, client, named.log, named.group);
  }

  /** Creates a group whose jobs have all died, the last one first. */
  static async withDead(t: Context, texts: readonly string[]): Promise<Operator> {
    const operator = await Operator.begin(t, texts);
    for (const job of (await operator.gets([...texts.keys()])).reverse()) await operator.deadLetter(job);
    return operator;
  }

  get resultsLog(): string {
    return `${this.named.log}.${this.named.group}.results`;
  }

  /** Settles a job, and returns the outcome without checking it. */
  async trySettle({ token }: Token, action: number, error = '', delay_ms = 0n): Promise<number | undefined> {
    const settlements = [{ token, action, delay_ms, error }];
    return (await this.client.ok('SETTLE', { ...this.named, settlements })).outcomes[0];
  }

  /** Waits for the dead letter, so that the order of deaths is known. */
  async deadLetter(job: Token, error = 'it failed'): Promise<void> {
    const { dead } = await this.describe();
    this.#t.equalNamed(
      OUTCOME,
      await this.trySettle(job, ACTION.dead, error),
      OUTCOME.ok,
      'the outcome of DEAD',
    );
    await this.reaches('dead', dead + 1n);
  }

  async change(offset: number, action: ActionName, letter_offset = NONE): Promise<void> {
    await this.client.ok('CHANGE_JOB', {
      ...this.named,
      offset: BigInt(offset),
      letter_offset,
      action: JOB_ACTION[action],
    });
  }

  async expectWrongState(offset: number, ...actions: ActionName[]): Promise<void> {
    for (const action of actions) {
      const { status } = await this.client.call('CHANGE_JOB', {
        ...this.named,
        offset: BigInt(offset),
        action: JOB_ACTION[action],
      });
      this.#t.equal(status, 'WRONG_STATE', `the response to ${action.toUpperCase()} for job ${offset}`);
    }
  }

  /** Repeats DISCARD_DEAD or RETRY_DEAD until no dead letter is left, and returns the total count. */
  async handleAllDead(op: 'DISCARD_DEAD' | 'RETRY_DEAD'): Promise<number> {
    let count = 0;
    const request = async (): Promise<bigint> => {
      const response: { left: bigint; retried?: number; discarded?: number } = await this.client.ok(
        op,
        this.named,
      );
      count += response.retried ?? response.discarded ?? 0;
      return response.left;
    };
    await poll(this.#t, `left 0 in ${op}`, request, (left) => left === 0n);
    return count;
  }

  async expectJob(
    offset: number,
    states: StateName | StateName[],
    letter_offset = NONE,
  ): Promise<ResponseOf<'DESCRIBE_JOB'>> {
    const job = await this.client.ok('DESCRIBE_JOB', {
      ...this.named,
      offset: BigInt(offset),
      letter_offset,
    });
    this.#t.oneOfNamed(
      JOB_STATE,
      job.state,
      [states].flat().map((name) => JOB_STATE[name]),
      `the state of job ${offset}`,
    );
    this.#t.equal(Number(job.offset), offset, 'offset of DESCRIBE_JOB');
    return job;
  }

  /** Reads all pages of LIST_JOBS. */
  async expectListed(
    state: StateName,
    offsets: readonly number[],
    { limit = 0, from = 0n } = {},
  ): Promise<ResponseOf<'LIST_JOBS'>['jobs']> {
    const t = this.#t;
    const all = [];
    for (let pages = 0; from !== NONE && all.length <= offsets.length; pages++) {
      t.ok(pages < PAGES_MAX, 'a last page of LIST_JOBS', `${pages} pages`);
      const { jobs, next } = await this.client.ok('LIST_JOBS', {
        ...this.named,
        state: JOB_STATE[state],
        from,
        limit,
      });
      t.ok(jobs.length <= (limit || 100), `at most ${limit || 100} jobs on a page`, jobs.length);
      all.push(...jobs);
      from = next;
    }
    t.equal(
      all.map(({ offset }) => Number(offset)),
      offsets,
      `the ${state} jobs`,
    );
    for (const job of all) t.equalNamed(JOB_STATE, job.state, JOB_STATE[state], 'the state of a listed job');
    return all;
  }

  async expectOutcome(offset: number, outcome: keyof typeof JOB_OUTCOME, wait_ms = 0): Promise<Status> {
    const status = await this.client.ok('JOB_STATUS', { ...this.named, offset: BigInt(offset), wait_ms });
    this.#t.equalNamed(JOB_OUTCOME, status.outcome, JOB_OUTCOME[outcome], `the outcome of job ${offset}`);
    if (outcome !== 'done') this.#checkResult(status, 'none', '');
    return status;
  }

  async keepResults(ms = HOUR_MS): Promise<void> {
    if (!this.#t.logs.includes(this.resultsLog)) this.#t.logs.push(this.resultsLog);
    await this.client.ok('ALTER_GROUP', { ...this.named, ext: [resultsTlv(ms)] });
  }

  async complete(
    { token }: Token,
    result: string | Buffer,
    outcome: keyof typeof OUTCOME = 'ok',
  ): Promise<void> {
    const completions = [{ token, result_kind: RESULT_KIND.bytes, result: Buffer.from(result) }];
    const { outcomes } = await this.client.ok('COMPLETE', { ...this.named, completions });
    this.#t.equalNamed(OUTCOME, outcomes, OUTCOME[outcome], 'the outcome of COMPLETE');
  }

  /** A `result` of null accepts any bytes. */
  async expectResult(offset: number, kind: KindName, result: string | Buffer | null = ''): Promise<Status> {
    const status = await this.expectOutcome(offset, 'done');
    this.#checkResult(status, kind, result);
    return status;
  }

  #checkResult(status: Status, kind: KindName, result: string | Buffer | null): void {
    this.#t.equalNamed(
      RESULT_KIND,
      status.result_kind,
      RESULT_KIND[kind],
      `result_kind of job ${status.offset}`,
    );
    if (result !== null)
      this.#t.equal(status.result, Buffer.from(result), `the result of job ${status.offset}`);
  }
}
