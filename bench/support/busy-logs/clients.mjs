// Minimal clients that append one record to a named log. Each has `append(log, done)` and `close()`. It calls `done`
// with null, or with the text of an error. The clients cache their requests, and use no promises.
import { buildBatch, FRAME_HEADER_SIZE, opening, produceFrame } from '../frames.mjs';
import { greeting, publication } from '../nats.mjs';
import { dial, lineOn, VALUE } from '../queues/line.mjs';
import { command } from '../queues/redis.mjs';

const PREFACE_SIZE = 8;
const HELLO_ID = 1;
/** The position of the low half of the term in a response to PRODUCE. */
const TERM_AT = FRAME_HEADER_SIZE + 28;
const LINE_FEED = 10;
const REDIS_ERROR = '-'.charCodeAt(0);

function cached(build) {
  const requests = new Map();
  return (log) => requests.get(log) ?? requests.set(log, build(log)).get(log);
}

/** The callbacks of the requests in flight, by reusable ids that are above that of HELLO. */
class Pending {
  #callbacks = [];
  #freeIds = [];
  #lastId = HELLO_ID;

  add(done) {
    const id = this.#freeIds.pop() ?? ++this.#lastId;
    this.#callbacks[id] = done;
    return id;
  }

  take(id) {
    this.#freeIds.push(id);
    return this.#callbacks[id];
  }
}

/** `done` also receives the leader's term. */
export async function sidelogClient(port) {
  const socket = dial(port);
  const pending = new Pending();
  const frameFor = cached((log) => produceFrame(log, buildBatch(1, VALUE.length)));
  let hasPreface = false;
  let onHello;
  const send = lineOn(socket, (buffer, at) => {
    if (buffer.length - at < FRAME_HEADER_SIZE) return -1;
    if (!hasPreface) {
      hasPreface = true;
      return at + PREFACE_SIZE;
    }
    const end = at + 4 + buffer.readUInt32BE(at);
    if (end > buffer.length) return -1;
    const status = buffer.readUInt16BE(at + 6);
    const id = buffer.readUInt32BE(at + 8);
    if (id === HELLO_ID && status === 0) onHello();
    else if (id <= HELLO_ID) throw new Error(`the server ended the connection with status ${status}`);
    else if (status === 0) pending.take(id)(null, buffer.readUInt32BE(at + TERM_AT));
    else pending.take(id)(`status ${status}`);
    return end;
  });
  await new Promise((resolve) => {
    onHello = resolve;
    send(opening());
  });
  const append = (log, done) => {
    const frame = Buffer.from(frameFor(log));
    frame.writeUInt32BE(pending.add(done), 8);
    send(frame);
  };
  return { append, close: () => socket.destroy() };
}

export function redisClient(port) {
  const socket = dial(port);
  const pending = [];
  const requestFor = cached((log) => Buffer.from(command('XADD', log, '*', 'v', VALUE)));
  // A response has two lines: the length of the new id, and the id.
  const send = lineOn(socket, (buffer, at) => {
    if (buffer[at] === REDIS_ERROR) throw new Error(buffer.latin1Slice(at));
    const second = buffer.indexOf(LINE_FEED, at) + 1;
    const end = second === 0 ? 0 : buffer.indexOf(LINE_FEED, second) + 1;
    if (end === 0) return -1;
    pending.shift()(null);
    return end;
  });
  const append = (log, done) => {
    pending.push(done);
    send(requestFor(log));
  };
  return { append, close: () => socket.destroy() };
}

let inboxCount = 0;

export function jetStreamClient(port) {
  const socket = dial(port);
  const pending = new Pending();
  const inbox = `w${++inboxCount}.`;
  const send = lineOn(socket, (buffer, at) => {
    const bodyAt = buffer.indexOf(LINE_FEED, at) + 1;
    if (bodyAt === 0) return -1;
    const words = buffer.latin1Slice(at, bodyAt - 2).split(' ');
    if (words[0] === '-ERR') throw new Error(words.join(' '));
    if (words[0] === 'PING') send('PONG\r\n');
    if (words[0] !== 'MSG' && words[0] !== 'HMSG') return bodyAt;
    const end = bodyAt + Number(words.at(-1)) + 2;
    if (end > buffer.length) return -1;
    const body = buffer.latin1Slice(bodyAt, end);
    const hasFailed = words[0] === 'HMSG' || body.includes('"error"');
    pending.take(Number(words[1].slice(inbox.length)))(hasFailed ? body.trim() : null);
    return end;
  });
  send(greeting(`${inbox}*`));
  const append = (log, done) => send(publication(log, inbox + pending.add(done), VALUE));
  return { append, close: () => socket.destroy() };
}
