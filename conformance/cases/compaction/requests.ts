// Requests that tolerate a slow server and a change of leader, and the checks that all compaction cases share.
import { area } from '../../engine/case.ts';
import type { Context } from '../../engine/context.ts';
import type { Answer, Client } from '../../net/client.ts';
import { OUTCOME_UNKNOWN, RETRIABLE } from '../../wire/errors.ts';
import type { InputOf, OpName, ResponseOf, Tlv } from '../../wire/layouts.ts';

export const define = area('compaction', 'compaction');

/** No record expires during a case with this retention time. */
export const LONG_RETENTION_MS = 3_600_000n;

/** A server has 30 s to respond (SL-PROD-16). */
const RESPONSE_MS = 35_000;
const RETRY_PAUSE_MS = 100;
const COMPACTED_TLV = 1;

export class Requests {
  readonly client: Client;
  readonly #t: Context;

  constructor(t: Context, client: Client) {
    this.#t = t;
    this.client = client;
  }

  /** Repeats the request after retriable errors. If it is not safe to repeat, an unknown outcome skips the case. */
  async call<Op extends OpName>(op: Op, input: InputOf<Op>, isSafeToRepeat = true): Promise<Answer<Op>> {
    const t = this.#t;
    const deadlineMs = performance.now() + t.ms(RESPONSE_MS);
    for (;;) {
      const answer = await this.response(op, this.client.request(op, input));
      const errorClass = answer.error?.class ?? 0;
      if ((errorClass & RETRIABLE) === 0 || performance.now() > deadlineMs) return answer;
      if (!isSafeToRepeat && (errorClass & OUTCOME_UNKNOWN) !== 0)
        t.skip('timing', `the outcome of ${op} is unknown after ${answer.status}`);
      await t.pause(RETRY_PAUSE_MS);
    }
  }

  response<Op extends OpName>(op: Op, id: number): Promise<Answer<Op>> {
    return this.client.answer(op, id, this.#t.ms(RESPONSE_MS));
  }

  async ok<Op extends OpName>(op: Op, input: InputOf<Op>, isSafeToRepeat = true): Promise<ResponseOf<Op>> {
    return this.fieldsOf(op, await this.call(op, input, isSafeToRepeat));
  }

  /** Fails the case unless the response is OK. */
  fieldsOf<Op extends OpName>(op: Op, { error, fields }: Answer<Op>): ResponseOf<Op> {
    if (error !== null) this.#t.fail(`the response to ${op}`, 'OK', `${error.name}: ${error.message}`);
    return fields;
  }

  /** Expects INVALID_ARGUMENT, with any `field` unless one is given. */
  async invalid<Op extends OpName>(op: Op, input: InputOf<Op>, what: string, field?: string): Promise<void> {
    const { status, error } = await this.call(op, input);
    this.#t.equal(status, 'INVALID_ARGUMENT', `the response to ${op} ${what}`);
    if (field !== undefined) this.#t.equal(error!.tlvs.field, field, `the field that ${op} names`);
  }

  /** Checks every response that shows whether the log is compacted. */
  async expectCompacted(log: string, isCompacted: boolean, when: string): Promise<void> {
    const t = this.#t;
    const flag = Number(isCompacted);
    t.equal((await this.ok('DESCRIBE_COMPACTION', { log })).enabled, flag, `enabled ${when}`);
    t.equal((await this.ok('DESCRIBE_KEY_INDEX', { log })).enabled, flag, `the key index ${when}`);
    if (!t.has('budget')) return;
    const { ext } = await this.ok('DESCRIBE_BUDGET', { log });
    t.equal(hasMarker(t, ext, COMPACTED_TLV), isCompacted, `the presence of the TLV compacted ${when}`);
  }
}

/** Whether the response has this TLV, which must be empty. */
export function hasMarker(t: Context, ext: readonly Tlv[], type: number): boolean {
  const marker = ext.find((tlv) => tlv.type === type);
  t.equal(marker?.value.length ?? 0, 0, `the length of the TLV ${type}`);
  return marker !== undefined;
}
