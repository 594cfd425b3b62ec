// The ops of the scripted server that take an idempotency key. Its window never ends, and nothing that is
// scheduled becomes due.
import type { Answer, MockStore } from '../../mock/store.ts';
import { BATCH_HEADER_SIZE, editBatch } from '../../wire/batch.ts';
import type { RequestOf } from '../../wire/layouts.ts';
import type { Fields, Request } from './request.ts';

const TLVS = { APPEND_ONCE: { fingerprint: 4 }, SCHEDULE: { key: 6, fingerprint: 8 } };
const DUPLICATE = 1;
const AT_PRODUCER_FIELDS = 54;

/** The log in which the scheduled records of `log` wait. */
export const pendingOf = (log: string): string => `${log}/pending`;

export class KeyedWrites {
  readonly #store: MockStore;
  readonly #known = new Map<string, { readonly fingerprint: Buffer; readonly fields: Fields }>();

  constructor(store: MockStore) {
    this.#store = store;
  }

  append(request: Request): Answer {
    const { log, idempotency_key: key } = request.fields as RequestOf<'APPEND_ONCE'>;
    return this.#once(request, log, key, request.tlv(TLVS.APPEND_ONCE.fingerprint));
  }

  schedule(request: Request): Answer {
    const { log, time } = request.fields as RequestOf<'SCHEDULE'>;
    const { key, fingerprint } = TLVS.SCHEDULE;
    const answer = this.#once(request, pendingOf(log), request.tlv(key), request.tlv(fingerprint));
    if ('error' in answer) return answer;
    const { flags, base_offset: base, next_offset: next } = answer.fields as Record<string, bigint>;
    const { uid } = this.#store.log(log);
    return { fields: { flags, first_id: base! + 1n, count: Number(next! - base!), due: time, log_uid: uid } };
  }

  #once(request: Request, log: string, key: Buffer | undefined, given: Buffer | undefined): Answer {
    const batch = request.fields['batch'] as Buffer;
    const name = `${log} ${key?.toString('hex')}`;
    const fingerprint = given ?? batch.subarray(BATCH_HEADER_SIZE);
    const first = this.#known.get(name);
    if (first !== undefined) {
      if (!first.fingerprint.equals(fingerprint)) return { error: 'IDEMPOTENCY_KEY_REUSED' };
      return { fields: { ...first.fields, flags: DUPLICATE } };
    }
    const plain = editBatch(batch, (copy) => copy.fill(0, AT_PRODUCER_FIELDS, BATCH_HEADER_SIZE));
    const answer = this.#store.answer('PRODUCE', { ...request.fields, log, batch: plain });
    if ('fields' in answer && key !== undefined)
      this.#known.set(name, { fingerprint, fields: answer.fields });
    return answer;
  }
}
