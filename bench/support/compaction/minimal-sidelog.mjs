// A minimal reader of a compacted log. Like that of JetStream, it builds the table and verifies no checksums.
import { BATCH_HEADER_SIZE, FRAME_HEADER_SIZE, frame, opening } from '../frames.mjs';
import { dial } from '../queues/line.mjs';
import { NO_EXT, names, u64 } from '../sidelog-requests.mjs';

const SUBSCRIBE = 0x31;
const DELIVER = 0x33;
const PREFACE_SIZE = 8;
/** The flags of a SUBSCRIBE that starts at an offset. */
const FROM_OFFSET = Buffer.alloc(2);
/** 1 GiB, so that the reader never has to send CREDIT. */
const CREDIT = Buffer.from('40000000', 'hex');
/** The position of a record's key, which follows the record's length, flags and client time. */
const KEY_AT = 13;

/** Reads the offsets [start, end), whose records must have a key and no headers. Resolves with the number of keys. */
export async function readTable(port, log, start, end) {
  const socket = dial(port);
  const payload = Buffer.concat([names(log), FROM_OFFSET, u64(start), names(''), CREDIT, NO_EXT]);
  socket.write(Buffer.concat([opening(), frame(SUBSCRIBE, 0, 2, payload)]));
  const table = new Map();
  for await (const response of framesOf(socket)) {
    if (response.readUInt16BE(6) !== 0) throw new Error(`op ${response[4]} was refused: ${response}`);
    if (response[4] === DELIVER && addBatches(table, response) >= end) return table.size;
  }
  throw new Error('the server closed the connection before the end of the table');
}

/** Joins the chunks of a large frame only once, when all of them have arrived. */
async function* framesOf(socket) {
  let [chunks, size, at, wantedSize] = [[], 0, PREFACE_SIZE, PREFACE_SIZE + 4];
  for await (const chunk of socket) {
    chunks.push(chunk);
    size += chunk.length;
    if (size < wantedSize) continue;
    const buffer = Buffer.concat(chunks);
    for (; ; at += wantedSize) {
      wantedSize = size - at < 4 ? 4 : 4 + buffer.readUInt32BE(at);
      if (size - at < wantedSize) break;
      yield buffer.subarray(at, at + wantedSize);
    }
    [chunks, size, at] = [[buffer.subarray(at)], size - at, 0];
  }
}

/** Returns the offset after the last batch of a DELIVER frame. */
function addBatches(table, delivery) {
  const extAt = FRAME_HEADER_SIZE + 8;
  let nextOffset = 0;
  for (let at = extAt + 2 + delivery.readUInt16BE(extAt); at < delivery.length;) {
    const count = delivery.readUInt32BE(at + 48);
    nextOffset = Number(delivery.readBigUInt64BE(at + 24)) + count;
    at += BATCH_HEADER_SIZE;
    for (let record = 0; record < count; record++) {
      const keyEnd = at + KEY_AT + 2 + delivery.readUInt16BE(at + KEY_AT);
      const end = at + 4 + delivery.readUInt32BE(at);
      table.set(delivery.latin1Slice(at + KEY_AT + 2, keyEnd), delivery.subarray(keyEnd, end));
      at = end;
    }
  }
  return nextOffset;
}
