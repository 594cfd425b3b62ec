// The state module that has what a mirror remembers besides its progress: where the records of other logs are in this
// one, how it last followed a replaced source, and what its source was like at the first contact.
//
// Invariant: a span never claims a record that the log did not get from the span's log, directly or through mirrors.
import { bool, hexId, list, orNull, struct, u32, u64, type Values } from '../../wire/layout.ts';
import { type Span, spanCodec } from '../../wire/operations/mirrors.ts';
import type { Progress } from './mirror.ts';
import { type WholeModule, wholeModule } from './whole-state.ts';

/** Each takeover or restore adds one span, and the oldest are dropped. */
const SPANS_MAX = 16;

const limitsCodec = struct({ retainMs: u64, retainBytes: u64, budgetBytes: u64, dropRead: bool });
export type Limits = Readonly<Values<typeof limitsCodec>>;

const replacementCodec = struct({
  /** In Unix time. */
  atMs: u64,
  /**
   * False if the mirror chose its offset by append time, so that it may have missed or repeated records. For a table,
   * it is false until the load from the new source has ended.
   */
  isExact: bool,
  /**
   * If it is exact, the mirror's records that the new source lacks. Otherwise the records that it passed over. For a
   * table, it is the number of keys that the load has deleted.
   */
  records: u64,
});
export type Replacement = Readonly<Values<typeof replacementCodec>>;

const historyCodec = struct({
  /** The uid under which this state was written. */
  logUid: hexId,
  /** The log's spans before the mirror's last jump. */
  former: list(spanCodec),
  /** The spans of the current source, in the source's offsets. */
  ofSource: list(spanCodec),
  replacement: orNull(replacementCodec),
  /** The limits that the log has inherited. A limit that differs from them is the operator's choice. */
  inherited: orNull(limitsCodec),
  firstPartitions: u32,
});
export type MirrorHistory = Readonly<Values<typeof historyCodec>>;

export const NO_HISTORY: Omit<MirrorHistory, 'logUid'> = {
  former: [],
  ofSource: [],
  replacement: null,
  inherited: null,
  firstPartitions: 0,
};

export const MIRROR_HISTORY: WholeModule<MirrorHistory> = {
  ...wholeModule<MirrorHistory>(37, 9, historyCodec),
  /** A restore gives the log a new uid. Mirrors of the former uid have the same records up to the restored end. */
  onLead({ current }, { logUid, nextOffset }): MirrorHistory | null {
    if (current === null || current.logUid === logUid.toString('hex')) return null;
    const kept = current.former.flatMap((span) => through(span, 0, nextOffset, 0));
    const own = { uid: current.logUid, start: 0, end: nextOffset, local: 0 };
    return { ...current, logUid: logUid.toString('hex'), former: merged([...kept, own]) };
  },
};

/** Returns at most one span for each uid. The span of the current source is last. */
export function spansOf(progress: Progress, history: Omit<MirrorHistory, 'logUid'> | null): Span[] {
  const { sourceUid, sourceBase, next, localBase, isTable } = progress;
  if (isTable || sourceUid === '') return [];
  const { former, ofSource } = history ?? NO_HISTORY;
  const indirect = ofSource.flatMap((span) => through(span, sourceBase, next, localBase));
  return merged([...former, ...indirect, { uid: sourceUid, start: sourceBase, end: next, local: localBase }]);
}

/** Returns the part of a log's span that another log has, which copied the offsets `from` to `to` to its `local`. */
function through(span: Span, from: number, to: number, local: number): Span[] {
  const first = Math.max(span.local, from);
  const end = Math.min(span.local + span.end - span.start, to);
  const shift = span.start - span.local;
  return first > end
    ? []
    : [{ uid: span.uid, start: first + shift, end: end + shift, local: local + first - from }];
}

/** Joins the spans of a uid that continue each other. Otherwise the one that reaches furthest remains. */
function merged(spans: readonly Span[]): Span[] {
  const byUid = new Map<string, Span>();
  for (const span of spans) {
    const earlier = byUid.get(span.uid);
    byUid.delete(span.uid);
    byUid.set(span.uid, earlier === undefined ? span : joined(earlier, span));
  }
  return [...byUid.values()].slice(-SPANS_MAX);
}

function joined(earlier: Span, later: Span): Span {
  const hasSameShift = earlier.local - earlier.start === later.local - later.start;
  if (!hasSameShift || later.start > earlier.end || earlier.start > later.end)
    return earlier.end > later.end ? earlier : later;
  return { ...(earlier.start < later.start ? earlier : later), end: Math.max(earlier.end, later.end) };
}
