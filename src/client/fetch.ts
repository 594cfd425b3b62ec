// FETCH as a function: one answer, whose batches are checked and opened.
import type { Reader } from '../wire/bytes.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { fetchRequest, fetchResponse } from '../wire/messages.ts';
import { FETCH_LINEARIZABLE, From, Op } from '../wire/ops.ts';
import { walkBatches } from './batches.ts';
import type { BatchSpan } from './batches.ts';
import { exchange, uidFor } from './call.ts';
import type { ClientContext } from './call.ts';
import { checkName, checkOptions, FETCH, readStart, wantsCurrent } from './options.ts';
import type { FetchOptions, FetchResult, LogRecord } from './types.ts';

const MAX_BYTES_DEFAULT = 1024 * 1024;
/**
 * `maxBytes` counts compressed bytes, and a megabyte of them can hold a gigabyte. So no further batch is
 * decompressed once this much is; the next fetch goes on there.
 */
export const UNPACKED_SIZE_MAX = 16 * 1024 * 1024;
export const UNPACKED_RECORDS_MAX = 65_535;

/** Reads from a log; see Client.fetch. */
export async function fetchRecords(context: ClientContext, log: string, given: FetchOptions | undefined): Promise<FetchResult> {
  const options = checkOptions('options', given, FETCH);
  const { maxWaitMs = 0 } = options;
  const uid = uidFor(context, log, options.logUid);
  const answer = {
    read: (r: Reader) => {
      const value = fetchResponse.read(r);
      // A copy, because the records outlive the frame.
      return { ...value, batches: Buffer.from(value.batches) };
    },
  };
  const how = { op: Op.FETCH, request: fetchRequest, answer, retry: 'always' as const, extraMs: maxWaitMs };
  const ownEnd = context.pins.endOf(log, uid);
  const start = readStart(options.from);
  const prevTerm = options.prevTerm ?? context.pins.termAtStart(log, uid, start);
  const got = await exchange(context, how, {
    log: checkName('log', log),
    ...start,
    flags: options.linearizable === true ? FETCH_LINEARIZABLE : 0,
    minBytes: options.minBytes ?? 1,
    maxBytes: options.maxBytes ?? MAX_BYTES_DEFAULT,
    maxWaitMs,
    after: options.after ?? ownEnd,
    logUid: uid,
    prevTerm,
    current: maxWaitMs === 0 ? wantsCurrent(options) : undefined,
  }).catch((error: ProtocolError) => {
    // What was acked is gone, by an operator's hand. This is told once.
    if (error.status === ErrorCode.BEHIND) context.pins.forgetEnd(log);
    if (error.status === ErrorCode.LOG_CHANGED) context.pins.readLost(log);
    throw error;
  });
  context.pins.learn(log, got.logUid);
  if (got.prevTerm !== undefined) context.pins.noteCanRollBack(log);
  const opened = await open(got.batches, got.startOffset, options);
  const { nextOffset } = opened;
  const lastTerm = opened.lastTerm ?? (got.prevTerm === undefined ? undefined : got.prevTerm || prevTerm);
  // An empty read at `next` only asks for the log's end, and must not displace what a reader has reached.
  const isProbe = start.from === From.NEXT && nextOffset === got.startOffset && context.pins.hasRead(log);
  if (lastTerm !== undefined && !isProbe) {
    const first = opened.records.find(({ term }) => term === lastTerm)?.offset ?? nextOffset - 1;
    context.pins.read(log, got.logUid ?? uid, first, nextOffset, lastTerm);
  }
  return {
    ...opened,
    lastTerm,
    startOffset: got.startOffset,
    logStart: got.logStart,
    committedEnd: got.committedEnd,
    logUid: (got.logUid ?? uid)!.toString('hex'),
  };
}

type Opened = Pick<FetchResult, 'records' | 'nextOffset' | 'lastTerm'>;

/** Opens the batches up to the first bad one, whose error is thrown if nothing came before it. */
async function open(batches: Buffer, startOffset: number, options: FetchOptions): Promise<Opened> {
  const walk = walkBatches(batches, 0, batches.length, startOffset);
  const parts: LogRecord[][] = [];
  let nextOffset = startOffset;
  let lastTerm: number | undefined;
  let unpackedSize = 0;
  let unpackedRecords = 0;
  for (const span of walk.spans) {
    if (unpackedSize >= UNPACKED_SIZE_MAX || unpackedRecords >= UNPACKED_RECORDS_MAX) break;
    const records = await openSpan(span, options);
    if (records instanceof ProtocolError) {
      if (parts.length === 0) throw records;
      return { records: parts.flat(), nextOffset, lastTerm };
    }
    unpackedSize += span.rawSize;
    if (span.rawSize > 0) unpackedRecords += records.length;
    parts.push(records);
    nextOffset = span.nextOffset;
    lastTerm = span.term;
  }
  if (walk.error !== null && parts.length === 0) throw walk.error;
  return { records: parts.length === 1 ? parts[0]! : parts.flat(), nextOffset, lastTerm };
}

async function openSpan(span: BatchSpan, { onBadBatch }: FetchOptions): Promise<LogRecord[] | ProtocolError> {
  try {
    return await span.records();
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    if (onBadBatch === undefined) return error;
    onBadBatch(error, span.baseOffset, span.nextOffset);
    return [];
  }
}
