// The bare loop that sidelog is measured against: length-prefixed frames over TCP or TLS, group
// commit (one write and one fdatasync in flight), an ack per request. Nothing is parsed but the
// length and the id, nothing is checked, nothing can be read back. With the ports of followers it sends
// them all it writes, and acks what most copies have synced. For reads: a sender of the same bytes.
// Prints {"port":N} when it listens.
//
//   node bare.mjs produce DIR [FOLLOWER_PORT...] [--tls CERT KEY]
//   node bare.mjs follow DIR
//   node bare.mjs send FILE... [--tls CERT KEY]     frames of whole batches, cut before the start
import { closeSync, fdatasync, openSync, readFileSync, readSync, read, statSync, write } from 'node:fs';
import { connect, createServer as createTcpServer } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';

const HEADER_SIZE = 12;
const SEGMENT_HEAD_SIZE = 4096;
const BATCH_HEADER_SIZE = 72;
const SEND_SIZE_MAX = 256 * 1024;

const args = process.argv.slice(2);
const tlsAt = args.indexOf('--tls');
const tls = tlsAt < 0 ? null : { cert: readFileSync(args[tlsAt + 1]), key: readFileSync(args[tlsAt + 2]) };
if (tlsAt >= 0) args.splice(tlsAt, 3);
const [mode, ...operands] = args;

const server = tls === null ? createTcpServer({ noDelay: true }) : createTlsServer({ ...tls, noDelay: true });
server.on(tls === null ? 'connection' : 'secureConnection', mode === 'produce' ? produceLoop(...operands) : mode === 'follow' ? followLoop(operands[0]) : sendLoop(operands));
server.listen(0, '127.0.0.1', () => console.log(JSON.stringify({ port: server.address().port })));
process.on('SIGTERM', () => process.exit(0));

function produceLoop(directory, ...followers) {
  const file = openSync(`${directory}/bare.log`, 'w');
  let slab = Buffer.allocUnsafeSlow(4 << 20);
  let spare = Buffer.allocUnsafeSlow(4 << 20);
  let used = 0;
  let position = 0;
  let busy = false;
  let scheduled = false;
  /** Acks owed for what lies in the slab: one growing buffer per connection. */
  let waiting = new Set();
  /** Who waits for each flush that is not acked yet; how many were begun and acked, and how many each copy has synced. */
  const unacked = [];
  let begun = 0;
  let acked = 0;
  const synced = [0, ...followers.map(() => 0)];
  const links = followers.map((port, i) => {
    const link = connect({ port: Number(port), host: '127.0.0.1', noDelay: true });
    link.on('data', (answers) => note(i + 1, answers.readUInt32BE(answers.length - 4)));
    return link;
  });

  function note(copy, flushes) {
    synced[copy] = flushes;
    const committed = [...synced].sort((a, b) => b - a)[Math.floor(synced.length / 2)];
    for (; acked < committed; acked++) for (const connection of unacked.shift()) connection.send();
  }

  function flush() {
    scheduled = false;
    if (busy || used === 0) return;
    busy = true;
    const size = used;
    const owed = waiting;
    const data = slab;
    slab = spare;
    spare = data;
    used = 0;
    waiting = new Set();
    for (const connection of owed) connection.seal();
    unacked.push(owed);
    const number = ++begun;
    if (links.length > 0) {
      const copy = Buffer.allocUnsafe(4 + size);
      copy.writeUInt32BE(size, 0);
      data.copy(copy, 4, 0, size);
      for (const link of links) link.write(copy);
    }
    write(file, data, 0, size, position, (error, written) => {
      if (error !== null || written !== size) throw error ?? new Error('short write');
      position += size;
      fdatasync(file, (failure) => {
        if (failure !== null) throw failure;
        busy = false;
        note(0, number);
        flush();
      });
    });
  }

  return (socket) => {
    let rest = null;
    let acks = Buffer.allocUnsafe(64 * 1024);
    let acksUsed = 0;
    let sealed = [];
    const connection = {
      seal() {
        sealed.push(acks.subarray(0, acksUsed));
        acks = Buffer.allocUnsafe(Math.max(64 * 1024, acksUsed));
        acksUsed = 0;
      },
      send() {
        const buffer = sealed.shift();
        if (!socket.destroyed) socket.write(buffer);
      },
    };
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk) => {
      let buffer = chunk;
      if (rest !== null) buffer = Buffer.concat([rest, chunk]);
      let at = 0;
      while (buffer.length - at >= HEADER_SIZE) {
        const size = buffer.readUInt32BE(at) + 4;
        if (buffer.length - at < size) break;
        if (acks.length - acksUsed < HEADER_SIZE) {
          const grown = Buffer.allocUnsafe(acks.length * 2);
          acks.copy(grown, 0, 0, acksUsed);
          acks = grown;
        }
        acks.writeUInt32BE(8, acksUsed);
        acks.writeUInt32BE((buffer[at + 4] << 24) | 0x10000, acksUsed + 4);
        acks.writeUInt32BE(buffer.readUInt32BE(at + 8), acksUsed + 8);
        acksUsed += HEADER_SIZE;
        at += size;
      }
      if (at > 0) {
        if (slab.length - used < at) {
          const grown = Buffer.allocUnsafeSlow((used + at) * 2);
          slab.copy(grown, 0, 0, used);
          slab = grown;
        }
        buffer.copy(slab, used, 0, at);
        used += at;
        waiting.add(connection);
        if (!busy && !scheduled) {
          scheduled = true;
          setImmediate(flush);
        }
      }
      rest = at === buffer.length ? null : buffer.subarray(at);
    });
  };
}

/** Writes and syncs what a leader sends, and answers with the number of flushes that are safe; answers are 4 bytes, so none is cut. */
function followLoop(directory) {
  const file = openSync(`${directory}/bare.log`, 'w');
  return (socket) => {
    let chunks = [];
    let position = 0;
    let busy = false;
    /** Bytes that are still missing of the present flush, and of its length. */
    let left = 0;
    let head = Buffer.alloc(0);
    let flushes = 0;
    const store = () => {
      if (busy || chunks.length === 0) return;
      busy = true;
      const data = Buffer.concat(chunks);
      chunks = [];
      const whole = flushes;
      write(file, data, 0, data.length, position, (error) => {
        if (error !== null) throw error;
        position += data.length;
        fdatasync(file, (failure) => {
          if (failure !== null) throw failure;
          busy = false;
          const answer = Buffer.alloc(4);
          answer.writeUInt32BE(whole, 0);
          socket.write(answer);
          store();
        });
      });
    };
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk) => {
      for (let at = 0; at < chunk.length; ) {
        if (left === 0) {
          const taken = chunk.subarray(at, at + 4 - head.length);
          head = Buffer.concat([head, taken]);
          at += taken.length;
          if (head.length < 4) break;
          left = head.readUInt32BE(0);
          head = Buffer.alloc(0);
        }
        const part = chunk.subarray(at, at + left);
        chunks.push(part);
        at += part.length;
        left -= part.length;
        if (left === 0) flushes++;
      }
      store();
    });
  };
}

/** Streams the batches of the segment files, in frames of whole batches, as fast as the socket takes them. */
function sendLoop(files) {
  const cuts = files.flatMap(frameCuts);
  return (socket) => {
    socket.on('error', () => socket.destroy());
    socket.resume();
    let next = 0;
    const step = () => {
      if (next === cuts.length) return socket.end();
      const { descriptor, position, size } = cuts[next++];
      const buffer = Buffer.allocUnsafe(HEADER_SIZE + 10 + size);
      buffer.fill(0, 0, HEADER_SIZE + 10);
      buffer.writeUInt32BE(8 + 10 + size, 0);
      buffer[4] = 0x33;
      buffer[5] = 3;
      buffer.writeUInt32BE(1, 8);
      read(descriptor, buffer, HEADER_SIZE + 10, size, position, (error) => {
        if (error !== null) throw error;
        if (socket.write(buffer)) step();
        else socket.once('drain', step);
      });
    };
    socket.once('data', step);
  };
}

function frameCuts(path) {
  const descriptor = openSync(path, 'r');
  const end = statSync(path).size;
  const head = Buffer.alloc(BATCH_HEADER_SIZE);
  const cuts = [];
  let start = SEGMENT_HEAD_SIZE;
  let position = start;
  while (position + BATCH_HEADER_SIZE <= end) {
    readSync(descriptor, head, 0, BATCH_HEADER_SIZE, position);
    if (head.readUInt32BE(0) !== 0x534c4231) break;
    const size = BATCH_HEADER_SIZE + head.readUInt32BE(44);
    const control = (head.readUInt16BE(52) & 0x10) !== 0;
    if (control || position + size - start > SEND_SIZE_MAX) {
      if (position > start) cuts.push({ descriptor, position: start, size: position - start });
      start = control ? position + size : position;
    }
    position += size;
  }
  if (position > start) cuts.push({ descriptor, position: start, size: position - start });
  if (cuts.length === 0) closeSync(descriptor);
  return cuts;
}
