// A minimal sidelog client for any op. The caller builds each frame by hand.
import { FRAME_HEADER_SIZE, opening } from './frames.mjs';
import { dial, lineOn } from './queues/line.mjs';

const PREFACE_SIZE = 8;
/** The client answers no pings, and is idle while the other systems have their turns. */
const IDLE_NEVER = 0xffffffff;

export const NO_EXT = Buffer.alloc(2);

export function u16(value) {
  return Buffer.from([value >> 8, value & 255]);
}

export function u64(value) {
  const bytes = Buffer.alloc(8);
  bytes.writeUInt32BE(Math.floor(value / 2 ** 32), 0);
  bytes.writeUInt32BE(value >>> 0, 4);
  return bytes;
}

export function names(...list) {
  return Buffer.concat(list.flatMap((name) => [u16(name.length), Buffer.from(name)]));
}

/** `request` sends a frame and resolves with the payload of its response. `features` is a mask of feature bits. */
export function openRequests(port, features) {
  const socket = dial(port);
  const waiting = new Map();
  let lastId = 1;
  let isGreeted = false;
  const send = lineOn(socket, (buffer, at) => {
    if (!isGreeted) {
      isGreeted = true;
      return PREFACE_SIZE;
    }
    if (buffer.length - at < FRAME_HEADER_SIZE) return -1;
    const end = at + 4 + buffer.readUInt32BE(at);
    if (end > buffer.length) return -1;
    const payload = buffer.subarray(at + FRAME_HEADER_SIZE, end);
    if (buffer.readUInt16BE(at + 6) !== 0) throw new Error(`op ${buffer[at + 4]} was refused: ${payload}`);
    const id = buffer.readUInt32BE(at + 8);
    waiting.get(id)?.(payload);
    waiting.delete(id);
    return end;
  });
  const hello = opening();
  hello.writeUInt16BE(1, PREFACE_SIZE + FRAME_HEADER_SIZE);
  hello.writeUInt32BE(IDLE_NEVER, PREFACE_SIZE + FRAME_HEADER_SIZE + 6);
  hello.writeUInt32BE(features, PREFACE_SIZE + FRAME_HEADER_SIZE + 14);
  send(hello);
  const request = (bytes) => {
    if (socket.destroyed) throw new Error('the connection of the minimal client is closed');
    bytes.writeUInt32BE(++lastId, 8);
    send(bytes);
    return new Promise((resolve) => waiting.set(lastId, resolve));
  };
  return { request, close: () => socket.destroy() };
}
