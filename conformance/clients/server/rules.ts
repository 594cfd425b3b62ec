// What holds for every request of a client, in whichever case it comes.
import type { Batch } from '../../wire/batch.ts';
import { BatchError, parseBatches } from '../../wire/batch.ts';
import { decodeError, decodeResponse } from '../../wire/codec.ts';
import { OUTCOME_UNKNOWN, RETRIABLE, TLV_NUMBER } from '../../wire/errors.ts';
import { FRAME_HEADER_SIZE } from '../../wire/frame.ts';
import type { ResponseOf } from '../../wire/layouts.ts';
import { IN_REQUESTS } from '../../wire/tlvs.ts';
import { FEATURE_BITS, featureBitOf, GREASE_TLVS, layoutOf } from '../../wire/layouts.ts';
import { TLV_PREV_TERM } from './history.ts';
import type { Request } from './request.ts';

const AT_BODY_CRC = 40;
/** From this type on, the TLVs of requests belong to the feature `jobs`. */
const JOBS_TLVS_FROM = 16;
const SNOOZE = 5;

export const isGrease = (type: number): boolean => (GREASE_TLVS as readonly number[]).includes(type);

/** The rule that a request breaks, if any. It is not among the server's requests yet. */
export function breachOf(request: Request): string | null {
  const { op, connection, fields } = request;
  if ((featureBitOf(op) & ~connection.features) !== 0n)
    return `SL-HELLO-22: ${op}, whose feature is not active`;
  const hasJobs = (connection.features & FEATURE_BITS.jobs) !== 0n;
  const settlements = (fields['settlements'] ?? []) as { action: number }[];
  if (!hasJobs && settlements.some(({ action }) => action === SNOOZE))
    return 'SL-HELLO-22: SNOOZE, whose feature is not active';
  const isActive = (type: number): boolean => (type < JOBS_TLVS_FROM ? type in layoutOf(op).tlvs : hasJobs);
  const wasOffered = (type: number): boolean =>
    op === 'PUT_POSITION' && type === TLV_PREV_TERM && connection.server.historyOf(fields['log']).canRollBack;
  const needsNoBit = (type: number): boolean =>
    IN_REQUESTS.some(([to, added, , feature]) => to === op && added === type && feature === null);
  const isAllowed = (type: number): boolean =>
    isActive(type) || isGrease(type) || wasOffered(type) || needsNoBit(type);
  const unknown = request.tlvTypes.find((type) => !isAllowed(type));
  if (unknown !== undefined && op !== 'GOAWAY') return `SL-HELLO-22: ${op} has the TLV ${unknown}`;
  if (fields['batch'] === undefined) return null;
  try {
    const batches = parseBatches(fields['batch'] as Buffer);
    if (batches.length !== 1) return `${op} has ${batches.length} batches`;
    return op === 'PRODUCE' && batches[0]!.producer.id !== 0n ? producersBreach(request, batches[0]!) : null;
  } catch (error) {
    if (!(error instanceof BatchError)) throw error;
    return `${op}: ${error.message}`;
  }
}

function producersBreach(request: Request, batch: Batch): string | null {
  const { server } = request.connection;
  const { id, epoch, seq } = batch.producer;
  if (request.tlv(TLV_NUMBER.log_uid) === undefined) return "SL-LOG-11: a producer's batch without log_uid";
  const grant = server
    .requestsOf(['INIT_PRODUCER'])
    .map(grantOf)
    .find((one) => one?.producer_id === id && one.epoch === epoch);
  if (grant === undefined) return `SL-IDEM-26: producer ${id} was not given the epoch ${epoch}`;
  const earlier = server
    .requestsOf(['PRODUCE'])
    .map((one) => ({ request: one, ...batchOf(one) }))
    .filter(({ producer }) => producer.id === id && producer.epoch === epoch);
  if (seq !== grant.next_seq && !earlier.some(({ producer }) => producer.seq === seq - 1n)) {
    return `SL-IDEM-26: seq ${seq} is not next_seq ${grant.next_seq}, and follows no batch`;
  }
  const before = earlier.findLast(({ producer }) => producer.seq === seq);
  const isSame = before?.bytes.subarray(AT_BODY_CRC).equals(batch.bytes.subarray(AT_BODY_CRC));
  if (before !== undefined && !isSame && !wasRefusedPermanently(before.request)) {
    return `SL-IDEM-25: seq ${seq} comes again with other bytes`;
  }
  const open = new Set([seq, ...earlier.filter((one) => one.request.isOpen).map((one) => one.producer.seq)]);
  // A batch can be open on an old connection, and acknowledged on a new one.
  for (const one of earlier) if (one.request.answer?.readUInt16BE(6) === 0) open.delete(one.producer.seq);
  return open.size > grant.window ? `SL-IDEM-24: ${open.size} batches in a window of ${grant.window}` : null;
}

const parsedBatches = new WeakMap<Request, Batch>();

function batchOf(request: Request): Batch {
  if (!parsedBatches.has(request))
    parsedBatches.set(request, parseBatches(request.fields['batch'] as Buffer)[0]!);
  return parsedBatches.get(request)!;
}

function grantOf({ answer }: Request): ResponseOf<'INIT_PRODUCER'> | undefined {
  if (answer?.readUInt16BE(6) !== 0) return undefined;
  return decodeResponse('INIT_PRODUCER', answer.subarray(FRAME_HEADER_SIZE));
}

/** Then its seq is free for another batch. */
function wasRefusedPermanently({ answer }: Request): boolean {
  if (answer === null || answer.readUInt16BE(6) === 0) return false;
  return (decodeError(answer.subarray(FRAME_HEADER_SIZE)).class & (RETRIABLE | OUTCOME_UNKNOWN)) === 0;
}
