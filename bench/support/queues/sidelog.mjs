// A group of sidelog as a queue. The requests that are timed are built by hand, as those of the others are.
import { createRequire } from 'node:module';
import { buildBatch, frame, produceFrame } from '../frames.mjs';
import { product } from '../processes.mjs';
import { NO_EXT, names, openRequests, u16 } from '../sidelog-requests.mjs';
import { VALUE } from './line.mjs';

const CLAIM = 0x43;
const SETTLE = 0x44;
const FEATURE_GROUPS = 2;
const TOKEN_SIZE = 40;
/** Of a claimed record: token, offset, append time, term, attempt and flags; then the record's size. */
const CLAIMED_HEAD_SIZE = TOKEN_SIZE + 27;
/** What follows a token in a SETTLE: done, no delay, no error. */
const DONE = Buffer.from('01ffffffffffffffff0000', 'hex');
const WAIT_MS = 20_000;

function open(port) {
  return openRequests(port, FEATURE_GROUPS).request;
}

export async function openQueue({ ports: [port], log = 'default', group, build = product }) {
  const { connect } = createRequire(import.meta.url)(build);
  const admin = await connect(`127.0.0.1:${port}`);
  const head = names(log, group);
  const ask = open(port);
  const append = produceFrame(log, buildBatch(1, VALUE.length));
  return {
    append: () => ask(Buffer.from(append)),
    createGroup: (isFromStart) =>
      admin.groups.create(log, group, { from: isFromStart ? 'earliest' : 'next' }),
    deleteGroup: () => admin.groups.delete(log, group),
    worker: () => openWorker(open(port), head),
    work: (handler, options) => admin.work(log, group, handler, options),
  };
}

function openWorker(ask, head) {
  return {
    async claim(limit) {
      const fields = Buffer.alloc(16);
      fields.writeUInt16BE(limit, 0);
      fields.writeUInt32BE(WAIT_MS, 6);
      const answer = await ask(frame(CLAIM, 0, 0, Buffer.concat([head, fields])));
      const tokens = [];
      for (let left = answer.readUInt16BE(14), at = 16; left > 0; left--) {
        tokens.push(answer.subarray(at, at + TOKEN_SIZE));
        at += CLAIMED_HEAD_SIZE + 4 + answer.readUInt32BE(at + CLAIMED_HEAD_SIZE);
      }
      return tokens;
    },
    async settle(tokens) {
      const parts = [head, u16(tokens.length), ...tokens.flatMap((token) => [token, DONE]), NO_EXT];
      const answer = await ask(frame(SETTLE, 0, 0, Buffer.concat(parts)));
      if (answer.subarray(2, 2 + tokens.length).some(Boolean)) throw new Error('a settlement did not count');
    },
  };
}
