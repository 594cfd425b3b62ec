// PRODUCE as a client writes and reads it for every append. The layouts in messages.ts define both messages,
// but interpreting their tables took a fifth of a client's CPU time.
//
// Invariant: these functions produce the same bytes, values and errors as the layouts.
import { type Reader, readU16, readU64, type Writer } from './bytes.ts';
import { ID_SIZE, U64_MAX } from './limits.ts';
import { type ProduceRequest, type ProduceResponse, produceResponse } from './messages.ts';
import { Durability, PRODUCE_DUPLICATE } from './ops.ts';

const TLV_HEADER_SIZE = 4;
/** The type of the TLV `log_uid`, with the critical bit. */
const LOG_UID_BITS = 0x8002;
/** The size of a response whose ext is empty. */
const PLAIN_RESPONSE_SIZE = 38;

/** Writes a request up to its batch. A `grease` other than 0 adds an empty TLV of that type. */
export function writeProduceHead(w: Writer, request: Omit<ProduceRequest, 'batch'>, grease: number): void {
  const { logUid } = request;
  w.str(request.log);
  w.u8(request.flags);
  w.u8(0);
  w.u32(request.timeoutMs);
  w.u64(request.expectedOffset);
  w.u64(request.fence);
  w.u16((logUid === undefined ? 0 : TLV_HEADER_SIZE + ID_SIZE) + (grease === 0 ? 0 : TLV_HEADER_SIZE));
  if (logUid !== undefined) {
    w.u16(LOG_UID_BITS);
    w.u16(ID_SIZE);
    w.id16(logUid);
  }
  if (grease !== 0) {
    w.u16(grease);
    w.u16(0);
  }
}

/** @throws FieldError */
export function readProduceResponse(r: Reader): ProduceResponse {
  const response = r.remaining === PLAIN_RESPONSE_SIZE ? plainResponse(r.buffer, r.position) : null;
  if (response === null) return produceResponse.read(r);
  r.position = r.end;
  return response;
}

/** Returns null if a field is invalid, so that the layout reports it. */
function plainResponse(buffer: Buffer, at: number): ProduceResponse | null {
  const baseOffset = readU64(buffer, at);
  const nextOffset = readU64(buffer, at + 8);
  const appendTime = readU64(buffer, at + 16);
  const term = readU64(buffer, at + 24);
  const durability = buffer[at + 32];
  if (Math.max(baseOffset, nextOffset, appendTime, term) > U64_MAX || appendTime < 0 || term < 0) return null;
  if (!isDurability(durability) || buffer[at + 35] !== 0 || readU16(buffer, at + 36) !== 0) return null;
  const copies = buffer[at + 33] as number;
  const flags = (buffer[at + 34] as number) & PRODUCE_DUPLICATE;
  return { baseOffset, nextOffset, appendTime, term, durability, copies, flags };
}

function isDurability(code: number | undefined): code is Durability {
  return code === Durability.FSYNC || code === Durability.INTERVAL || code === Durability.MEMORY;
}
