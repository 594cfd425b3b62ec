// The state module in which a mirror describes its source's positions, groups, forwards and crons. The description has no
// effect on clients until a promotion creates them (serve/promotion/). features/mirrors/readers/ keeps it current.
//
// Invariant: the offset of a pending row is inside this log, and drop-read keeps the records from that offset on.
import { type Reader, readList, type Writer, writeList } from '../../wire/bytes.ts';
import {
  bool,
  keptBytes,
  name,
  oneOf,
  str,
  struct,
  u32,
  u64,
  type Values,
  variants,
} from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import { NEEDS_DESCRIPTION, ReaderKind, readerKind } from '../../wire/operations/mirror-readers.ts';
import { MirrorRole, SOURCE_READERS } from '../../wire/operations/mirrors.ts';
import type { LogReplica } from '../replica.ts';
import { roleOf } from './mirror.ts';
import type { ModuleState, StateModule } from './module.ts';
import { cronRowCodec } from './schedules/crons.ts';
import type { ModuleStates } from './states.ts';

/** The source sends these with its own offsets, and the mirror stores them with local ones. */
export const describedReader = variants('kind', {
  [ReaderKind.SUMMARY]: struct({
    name: str,
    /** False if the source is a mirror that has no complete description itself. */
    isComplete: bool,
    /** The number of positions that other mirrors have at the source. */
    mirrorPositions: u32,
    /** A FIFO queue of SQS depends on this setting, and producers that retry do too. */
    idempotencyWindowMs: u32,
    /** The setting of the mirror that has stored the row. */
    copiesPositions: bool,
  }),
  [ReaderKind.POSITION]: struct({ name, offset: u64, isKafkaGroup: bool }),
  [ReaderKind.MIRROR_POSITION]: struct({ name, offset: u64 }),
  [ReaderKind.GROUP]: struct({
    name,
    /** The lowest unfinished offset. */
    offset: u64,
    deadJobs: u64,
    /** The jobs after `offset` that are done, dead or canceled. */
    finishedJobs: u64,
    /** The payload of a DEFINE_GROUP request with the group's settings. */
    definition: keptBytes,
  }),
  [ReaderKind.FORWARD]: struct({ name: str, offset: u64 }),
  [ReaderKind.CRON]: cronRowCodec,
});
export type DescribedReader = Values<typeof describedReader>;
export type ReaderOf<Kind extends ReaderKind> = Extract<DescribedReader, { kind: Kind }>;

/** What the promotion has done with a row. These numbers are stored. */
export const Outcome = {
  PENDING: 0,
  CREATED: 1,
  /** The log had its own reader of that name. */
  KEPT: 2,
  /** A forward for which the position `source-readers` keeps records. */
  AWAITED: 3,
  /** A forward that the log lacks, and keeps no records for. */
  MISSING: 4,
} as const;
export type Outcome = (typeof Outcome)[keyof typeof Outcome];

const rowCodec = struct({
  reader: describedReader,
  /** This log's append time when the mirror stored the reader's offset. */
  changedMs: u64,
  outcome: oneOf(...Object.values(Outcome)),
});
export type DescribedRow<Kind extends ReaderKind = ReaderKind> = Kind extends unknown
  ? Readonly<Omit<Values<typeof rowCodec>, 'reader'> & { reader: ReaderOf<Kind> }>
  : never;
type AnyRow = Readonly<Values<typeof rowCodec>>;

export const DescribedChange = { PUT: 1, DELETE: 2 } as const;
const changeCodec = variants('type', {
  [DescribedChange.PUT]: struct({ row: rowCodec }),
  [DescribedChange.DELETE]: struct({ kind: readerKind, name: str }),
});
type Change = Values<typeof changeCodec>;

export type ReaderId = Pick<DescribedReader, 'kind' | 'name'>;
export const keyOf = ({ kind, name }: ReaderId): string => `${kind} ${name}`;

export class DescribedReaders implements ModuleState<Change> {
  readonly #rows = new Map<string, AnyRow>();
  /** Null after a change. */
  #lowestOffset: number | null = null;

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  get lowestOffset(): number {
    if (this.#lowestOffset !== null) return this.#lowestOffset;
    let lowest = Infinity;
    for (const { reader, outcome } of this.#rows.values())
      if (outcome === Outcome.PENDING && 'offset' in reader) lowest = Math.min(lowest, reader.offset);
    this.#lowestOffset = lowest === Infinity ? NONE : lowest;
    return this.#lowestOffset;
  }

  get<Kind extends ReaderKind>(kind: Kind, name: string): DescribedRow<Kind> | undefined {
    return this.#rows.get(keyOf({ kind, name })) as DescribedRow<Kind> | undefined;
  }

  /** Returns the rows of these kinds, or all rows, by kind and name. */
  list<Kind extends ReaderKind>(...kinds: Kind[]): DescribedRow<Kind>[] {
    const wanted = [...this.#rows].filter(
      ([, { reader }]) => kinds.length === 0 || kinds.includes(reader.kind as Kind),
    );
    return wanted.sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row as DescribedRow<Kind>);
  }

  pending<Kind extends ReaderKind>(...kinds: Kind[]): DescribedRow<Kind>[] {
    return this.list(...kinds).filter(({ outcome }) => outcome === Outcome.PENDING);
  }

  apply(change: Change): void {
    this.#lowestOffset = null;
    if (change.type === DescribedChange.PUT) this.#rows.set(keyOf(change.row.reader), change.row);
    else this.#rows.delete(keyOf(change));
  }

  trimmed(logStart: number): void {
    if (this.lowestOffset !== NONE && this.lowestOffset < logStart) this.fitInto(logStart, Infinity);
  }

  /** Without the position, the log no longer keeps records for the source's forwards. */
  positionsUpdated(updates: readonly { readonly name: string; readonly offset: number }[]): void {
    if (!updates.some(({ name, offset }) => name === SOURCE_READERS && offset === NONE)) return;
    for (const row of this.#rows.values())
      if (row.outcome === Outcome.AWAITED)
        this.apply({ type: DescribedChange.PUT, row: { ...row, outcome: Outcome.MISSING } });
  }

  /** Moves the offsets of the readers that are not created yet into this range. */
  fitInto(start: number, end: number): void {
    for (const row of this.#rows.values()) {
      if (!isUncreated(row) || !('offset' in row.reader)) continue;
      const reader = { ...row.reader, offset: Math.max(start, Math.min(end, row.reader.offset)) };
      this.apply({ type: DescribedChange.PUT, row: { ...row, reader } });
    }
  }

  write(w: Writer): void {
    writeList(w, this.list(), rowCodec.write);
  }

  read(r: Reader): void {
    for (const row of readList(r, 'readers', rowCodec.read)) this.apply({ type: DescribedChange.PUT, row });
  }
}

export const DESCRIBED_READERS: StateModule<DescribedReaders, Change> = {
  id: 46,
  activeVersion: NEEDS_DESCRIPTION.version,
  codec: changeCodec,
  create: (): DescribedReaders => new DescribedReaders(),
};

/** Returns undefined unless the log has a description. The mirror stores this row last. */
export function summaryOf(modules: ModuleStates): ReaderOf<typeof ReaderKind.SUMMARY> | undefined {
  return modules.has(DESCRIBED_READERS)
    ? modules.of(DESCRIBED_READERS).get(ReaderKind.SUMMARY, '')?.reader
    : undefined;
}

/** For a leader: returns the row of a reader that a promoted log has yet to create. */
export function uncreated<Kind extends ReaderKind>(
  { overlay: { modules } }: LogReplica,
  kind: Kind,
  name: string,
): DescribedRow<Kind> | undefined {
  if (!modules.has(DESCRIBED_READERS) || roleOf(modules) !== MirrorRole.PROMOTED) return undefined;
  const row = modules.of(DESCRIBED_READERS).get(kind, name);
  return row !== undefined && isUncreated(row) ? row : undefined;
}

/** A forward starts at its row's offset even if the log has kept no records for it. */
function isUncreated({ reader, outcome }: AnyRow): boolean {
  if (outcome === Outcome.MISSING) return reader.kind === ReaderKind.FORWARD;
  return outcome === Outcome.PENDING || outcome === Outcome.AWAITED;
}

/** Records the outcome of a row, which then keeps no records. The row remains for the report, without its large fields. */
export function settle({ modules }: LogReplica, row: AnyRow, outcome: Outcome): void {
  const reader = { ...row.reader };
  if (reader.kind === ReaderKind.GROUP) reader.definition = Buffer.alloc(0);
  if (reader.kind === ReaderKind.CRON) reader.record = Buffer.alloc(0);
  modules.stage(DESCRIBED_READERS, { type: DescribedChange.PUT, row: { ...row, reader, outcome } });
}
