// The state module in which a leader stores how old its log's records are, for nodes that have no ages of their own.
import { id16, listOf, struct, u64, type Values } from '../../wire/layout.ts';
import { type WholeModule, wholeModule } from './whole-state.ts';

/** The records below `end` had at least this age. */
const recordAge = struct({ end: u64, ageMs: u64 });
export type RecordAge = Readonly<Values<typeof recordAge>>;

const agesCodec = struct({
  logUid: id16,
  /** When the ages were stored, if the clock of a bucket confirmed that time. Otherwise 0. */
  confirmedMs: u64,
  /** Oldest first. */
  ages: listOf(recordAge),
});
export type StoredAges = Readonly<Values<typeof agesCodec>>;

export const RECORD_AGES: WholeModule<StoredAges> = wholeModule<StoredAges>(18, 7, agesCodec);
