// A minimal sidelog client for bench/keys.mjs. Like the other minimal clients, it counts records but decodes none.
import { crc32 } from 'node:zlib';
import { BATCH_HEADER_SIZE, frame, produceFrame } from '../frames.mjs';
import { NO_EXT, names, openRequests, u16, u64 } from '../sidelog-requests.mjs';
import { VALUE } from './data.mjs';

const APPEND_IF = 0x2a;
const FETCH_KEY = 0x39;
const FEATURE_KEYS = 32;
const RECORD_HAS_KEY = 1;
/** The size of a record's length, flags and client time. */
const RECORD_HEAD_SIZE = 13;
/** The fields of FETCH_KEY that follow the key: flags, the start, two default limits and an empty ext. */
const LATEST = Buffer.from(`02${'ff'.repeat(8)}${'00'.repeat(8)}`, 'hex');
const HISTORY = Buffer.alloc(LATEST.length);
const RECORD_COUNT_AT = 24;

function sizedKey(key) {
  return Buffer.concat([u16(0), names(key)]);
}

function batchOf(key) {
  const batch = Buffer.concat([
    Buffer.alloc(BATCH_HEADER_SIZE + RECORD_HEAD_SIZE),
    names(key),
    Buffer.from(VALUE),
  ]);
  const bodySize = batch.length - BATCH_HEADER_SIZE;
  batch.write('SLB1', 'latin1');
  batch.writeUInt32BE(bodySize, 44);
  batch.writeUInt32BE(1, 48);
  batch.writeUInt32BE(bodySize - 4, BATCH_HEADER_SIZE);
  batch[BATCH_HEADER_SIZE + 4] = RECORD_HAS_KEY;
  batch.writeUInt32BE(crc32(batch.subarray(44)), 40);
  batch.writeUInt32BE(crc32(batch.subarray(8, BATCH_HEADER_SIZE)), 4);
  return batch;
}

export function minimalSidelog(port, log) {
  const { request, close } = openRequests(port, FEATURE_KEYS);
  const logName = names(log);
  // The append id and the fence are 0, and there is one condition.
  const appendHead = Buffer.concat([logName, u64(0), u64(0), u16(1)]);
  const send = (op, ...fields) => request(frame(op, 0, 0, Buffer.concat(fields)));
  const read = async (key, range) =>
    (await send(FETCH_KEY, logName, sizedKey(key), range)).readUInt16BE(RECORD_COUNT_AT);
  return {
    async appendIf(key, position) {
      const response = await send(APPEND_IF, appendHead, sizedKey(key), u64(position), NO_EXT, batchOf(key));
      return Number(response.readBigUInt64BE(8));
    },
    append: (key) => request(produceFrame(log, batchOf(key))),
    readLatest: (key) => read(key, LATEST),
    readHistory: (key) => read(key, HISTORY),
    close,
  };
}
