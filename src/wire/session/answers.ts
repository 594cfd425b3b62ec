// Writes frames into a connection's output queue. An ack of PRODUCE goes straight into the current chunk,
// everything else through one scratch writer that all connections share: it is empty between calls,
// because every call is synchronous. This file keeps no state of requests and checks no ids.
import { assert } from '../assert.ts';
import { setU64, viewOf, Writer } from '../bytes.ts';
import { goAway, writeErrorBody } from '../error-body.ts';
import type { GoAway } from '../error-body.ts';
import { sentenceFor } from '../error-sentences.ts';
import { errorName } from '../errors.ts';
import type { ErrorOptions } from '../errors.ts';
import { beginFrame, endFrame } from '../frame.ts';
import { writeExt } from '../layout.ts';
import { FLAG_MORE, FLAG_RESPONSE, Op } from '../ops.ts';
import type { OutputQueue } from './output.ts';

const ACK_SIZE = 50;
const LOG_UID_TLV_SIZE = 20;
/** Op, flags and status of an OK answer to PRODUCE. */
const ACK_HEAD = (Op.PRODUCE << 24) | (FLAG_RESPONSE << 16);
/** A scratch writer that grew beyond this for one large answer is replaced by a small one. */
const SCRATCH_KEEP_SIZE = 256 * 1024;

let scratch = new Writer(4 * 1024);
let isWriting = false;

/** 50 bytes, or 70 with the log's uid (docs/protocol.md §9.1). */
export function writeProduceAck(
  out: OutputQueue, id: number, baseOffset: number, nextOffset: number, appendTime: number,
  term: number, durability: number, copies: number, flags: number, logUid: Uint8Array | null,
): void {
  const size = logUid === null ? ACK_SIZE : ACK_SIZE + LOG_UID_TLV_SIZE;
  const at = out.reserve(size);
  const view = viewOf(out.chunk);
  view.setUint32(at, size - 4);
  view.setUint32(at + 4, ACK_HEAD);
  view.setUint32(at + 8, id);
  setU64(view, at + 12, baseOffset);
  setU64(view, at + 20, nextOffset);
  setU64(view, at + 28, appendTime);
  setU64(view, at + 36, term);
  view.setUint32(at + 44, (durability << 24) | (copies << 16) | (flags << 8));
  view.setUint16(at + 48, size - ACK_SIZE);
  if (logUid === null) return;
  assert(logUid.length === 16, 'a log uid has 16 bytes');
  view.setUint32(at + 50, 0x0002_0010);
  out.chunk.set(logUid, at + 54);
}

/**
 * OK answer; `write` null = an empty ext, `grease` a TLV type to add (0 = none). Returns the frame's length field.
 * A frame above `lengthMax` is not queued.
 */
export function writeOk(
  out: OutputQueue, op: number, id: number, write: ((w: Writer) => void) | null, more: boolean, extraSize = 0, grease = 0,
  lengthMax = Infinity,
): number {
  const flags = more ? FLAG_RESPONSE | FLAG_MORE : FLAG_RESPONSE;
  return writeFrame(out, op, flags, 0, id, write ?? writeEmptyExt, extraSize, grease, lengthMax);
}

export function writeError(out: OutputQueue, op: number, id: number, code: number, options: ErrorOptions): void {
  const body = options.message ? options : { ...options, message: plainMessage(code) };
  writeFrame(out, op, FLAG_RESPONSE, code, id, (w) => writeErrorBody(w, code, body));
}

export function writeGoAway(out: OutputQueue, value: GoAway): void {
  const message = value.message || plainMessage(value.code);
  writeFrame(out, Op.GOAWAY, 0, 0, 0, (w) => goAway.write(w, { ...value, message }));
}

/** The server's own PING, without bytes to echo. */
export function writePing(out: OutputQueue, id: number): void {
  writeFrame(out, Op.PING, 0, 0, id, (w) => {
    w.u32(0);
    w.u16(0);
  });
}

/** The message of an error that has no other. */
function plainMessage(code: number): string {
  return sentenceFor(errorName(code));
}

function writeEmptyExt(w: Writer): void {
  writeExt(w, [], {});
}

/** `extraSize` bytes of payload follow from elsewhere. Returns the frame's length field. */
function writeFrame(
  out: OutputQueue, op: number, flags: number, status: number, id: number,
  write: (w: Writer) => void, extraSize = 0, grease = 0, lengthMax = Infinity,
): number {
  assert(!isWriting, 'no answer is written inside the writing of another');
  isWriting = true;
  try {
    scratch.clear();
    scratch.grease = grease;
    const at = beginFrame(scratch, op, flags, status, id);
    write(scratch);
    endFrame(scratch, at, extraSize);
    const length = scratch.length - 4 + extraSize;
    if (length <= lengthMax) out.append(scratch.buffer, 0, scratch.length);
    return length;
  } finally {
    isWriting = false;
    if (scratch.buffer.length > SCRATCH_KEEP_SIZE) scratch = new Writer(4 * 1024);
  }
}
