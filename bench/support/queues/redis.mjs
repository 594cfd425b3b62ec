// A consumer group of Redis Streams as a queue: XREADGROUP and XACK, in RESP2.
import { openLine, VALUE } from './line.mjs';

export const STREAM = 'jobs';
const CR = 13;

export function command(...words) {
  return `*${words.length}\r\n${words.map((word) => `$${String(word).length}\r\n${word}\r\n`).join('')}`;
}

/** Pushes the value at `at` to `into`. Returns its end, or -1 if it is incomplete. */
function readValue(buffer, at, into) {
  const lineEnd = buffer.indexOf(CR, at);
  if (lineEnd < 0 || lineEnd + 2 > buffer.length) return -1;
  const kind = String.fromCharCode(buffer[at]);
  const line = buffer.latin1Slice(at + 1, lineEnd);
  let end = lineEnd + 2;
  if (kind === '-') throw new Error(line);
  if (kind === '*') {
    const elements = [];
    for (let left = Number(line); left > 0 && end >= 0; left--) end = readValue(buffer, end, elements);
    into.push(elements);
  } else if (kind === '$') {
    const size = Number(line);
    if (end + size + 2 > buffer.length) return -1;
    into.push(buffer.latin1Slice(end, end + size));
    end += size + 2;
  } else {
    into.push(line);
  }
  return end;
}

/** Returns a function that sends a command and resolves with its reply. */
function open(port) {
  const waiting = [];
  const send = openLine(port, (buffer, at) => {
    const reply = [];
    const end = readValue(buffer, at, reply);
    if (end >= 0) waiting.shift()(reply[0]);
    return end;
  });
  return (...words) => {
    send(command(...words));
    return new Promise((resolve) => waiting.push(resolve));
  };
}

export async function openQueue({ ports: [port], group }) {
  const ask = open(port);
  let workers = 0;
  return {
    append: () => ask('XADD', STREAM, '*', 'v', VALUE),
    createGroup: (isFromStart) => ask('XGROUP', 'CREATE', STREAM, group, isFromStart ? '0' : '$', 'MKSTREAM'),
    // A blocked worker would get an error.
    deleteGroup: async () => undefined,
    worker: () => openWorker(open(port), group, `w${++workers}`),
  };
}

function openWorker(ask, group, name) {
  return {
    async claim(limit) {
      const from = ['STREAMS', STREAM, '>'];
      const [[, entries]] = await ask(
        'XREADGROUP',
        'GROUP',
        group,
        name,
        'COUNT',
        limit,
        'BLOCK',
        0,
        ...from,
      );
      return entries.map(([id]) => id);
    },
    async settle(ids) {
      const acked = Number(await ask('XACK', STREAM, group, ...ids));
      if (acked !== ids.length) throw new Error('an ack did not count');
    },
  };
}
