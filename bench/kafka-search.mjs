// Searches by timestamp on sidelog, beside Apache Kafka. It needs Linux, kcat, Java, and the jars that
// `.ci/long kafka-broker` fetches.
//
//   node bench/kafka-search.mjs [--mebibytes 10240] [--record-size 1000]
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { startBroker } from '../test/external/kafka/broker.mjs';
import { startNode } from './support/nodes.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';

const MIB = 1024 * 1024;
const TOPIC = 'events';
const SEARCHES = 200;
const HIGHEST_TIME = 2 ** 52;

const { values, processes, rounds } = begin('kafka-search', ['search'], [], {
  mebibytes: 10_240,
  'record-size': 1_000,
});
const mebibytes = values.quick ? 16 : Number(values.mebibytes);
const kafka = await startBroker({ folder: processes.newFolder(), jvmOptions: ['-Xmx1G'] });
const node = await startNode(processes, { flags: ['--kafka'] });
const sides = [
  { label: 'sidelog', address: node.address, end: node.end },
  { label: 'Kafka', address: kafka.address, end: kafka.stop },
];
for (const side of sides) {
  side.fromMs = Date.now();
  await fill(side.address);
  side.toMs = Date.now();
}
for (const side of sides) {
  const [host, port] = side.address.split(':');
  side.socket = connect({ host, port: Number(port), noDelay: true });
  const startMs = performance.now();
  // sidelog asks for a retry while it reads a large log for the first time.
  while ((await search(side.socket, HIGHEST_TIME)) !== 0);
  console.log(
    `${side.label}: the first search of ${mebibytes} MiB took ${rounded(performance.now() - startMs)} ms`,
  );
}
const before = bytesReadBy(node);
report('A later search', await inTurns(sides, { rounds }, measure), 'ms', 'ms');
console.log(
  `sidelog read ${rounded((bytesReadBy(node) - before) / MIB / SEARCHES / (rounds + 1))} MiB for each`,
);
for (const { socket } of sides) socket.destroy();
await Promise.all(sides.map((side) => side.end()));

async function fill(address) {
  const line = `${'x'.repeat(Number(values['record-size']))}\n`;
  const block = Buffer.from(line.repeat(Math.ceil(MIB / line.length)));
  const kcat = spawn('kcat', ['-b', address, '-P', '-t', TOPIC], { stdio: ['pipe', 'inherit', 'inherit'] });
  const [[code]] = await Promise.all([
    once(kcat, 'exit'),
    pipeline(Array(mebibytes).fill(block), kcat.stdin),
  ]);
  if (code !== 0) throw new Error(`kcat exited with ${code}`);
}

async function measure({ socket, fromMs, toMs }) {
  const startMs = performance.now();
  for (let i = 0; i < SEARCHES; i++) {
    const error = await search(socket, Math.floor(fromMs + Math.random() * (toMs - fromMs)));
    if (error !== 0) throw new Error(`a search got error ${error}`);
  }
  return { ms: (performance.now() - startMs) / SEARCHES };
}

/** Sends ListOffsets in version 1 for partition 0, and resolves with its error code. */
async function search(socket, timeMs) {
  const request = Buffer.alloc(40 + TOPIC.length);
  request.writeInt32BE(request.length - 4);
  request.writeInt16BE(2, 4);
  request.writeInt16BE(1, 6);
  request.writeInt32BE(-1, 14);
  request.writeInt32BE(1, 18);
  request.writeInt16BE(TOPIC.length, 22);
  request.writeInt32BE(1, 24 + request.write(TOPIC, 24));
  request.writeBigInt64BE(BigInt(timeMs), request.length - 8);
  socket.write(request);
  const [response] = await once(socket, 'data');
  return response.readInt16BE(response.length - 18);
}

function bytesReadBy({ child }) {
  return Number(readFileSync(`/proc/${child.pid}/io`, 'latin1').match(/rchar: (\d+)/)[1]);
}
