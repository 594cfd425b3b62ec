// The ops of the scripted server for compacted logs. A case chooses what is compacted, and appends copies itself.
import type { Answer, MockLog, MockStore } from '../../mock/store.ts';
import { tlv, u64 } from '../../wire/codec.ts';
import { FEATURE_BITS } from '../../wire/layouts.ts';
import type { Request } from './request.ts';

const COMPACTED = 1;
const TABLE_START = 1;
const KEYLESS_RETAINED = 2;

export class Tables {
  /** The table start of each compacted log. */
  readonly starts = new Map<MockLog, bigint>();
  readonly #store: MockStore;

  constructor(store: MockStore) {
    this.#store = store;
  }

  describeBudget({ fields }: Request): Answer {
    const log = this.#store.log(String(fields['log']));
    const isCompacted = this.starts.has(log);
    const ext = isCompacted ? [tlv(COMPACTED, Buffer.alloc(0))] : [];
    return { fields: { key_index: Number(isCompacted), log_uid: log.uid, ext } };
  }

  describeCompaction({ fields, connection }: Request): Answer {
    const start = this.starts.get(this.#store.log(String(fields['log'])));
    if (start === undefined) return { fields: {} };
    const hasTlvs = (connection.features & FEATURE_BITS['table-start']) !== 0n;
    const ext = hasTlvs ? [tlv(TABLE_START, u64(start)), tlv(KEYLESS_RETAINED, u64(0n))] : [];
    return { fields: { enabled: 1, ext } };
  }
}
