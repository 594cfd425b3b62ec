// What load.mjs does, for NATS JetStream: publishes with a fixed number in flight, and counts the acks. Makes a stream of three
// copies if there is none, and talks to its leader. The servers are named n0, n1, n2. Prints one JSON object {rps, p50ms}.
//
//   node jetstream.mjs '{"ports":[4222,4223,4224],"connections":1,"window":256,"valueSize":100,"warmMs":500,"runMs":3000}'
import { setTimeout as delay } from 'node:timers/promises';
import { createReplicated, greeting, publication } from './nats.mjs';
import { dial } from './queues/line.mjs';

const { ports, connections, window, valueSize, warmMs, runMs } = JSON.parse(process.argv[2]);
/** An ack is one JSON object without another in it. */
const ACK_END = '}'.charCodeAt(0);

const port = await createReplicated(ports, '$JS.API.STREAM.CREATE.s', { name: 's', num_replicas: 3, storage: 'file' });
const fromMs = performance.now() + warmMs;
const waits = [];
let acked = 0;
for (let i = 0; i < connections; i++) {
  const inbox = `${process.pid}-${i}`;
  const one = publication('s', inbox, 'x'.repeat(valueSize));
  const all = Buffer.from(one.repeat(window));
  const sentMs = new Float64Array(window);
  const socket = dial(port);
  socket.write(greeting(inbox));
  let [slot, isGreeted] = [0, false];
  socket.on('data', (chunk) => {
    const nowMs = performance.now();
    if (chunk.includes('"error"')) throw new Error(chunk.toString().slice(0, 200));
    if (nowMs >= fromMs) waits.push(nowMs - sentMs[slot]);
    let count = isGreeted ? 0 : window;
    if (isGreeted) for (let at = 0; at < chunk.length; at++) if (chunk[at] === ACK_END) count++;
    for (let k = 0; k < count; k++, slot = (slot + 1) % window) sentMs[slot] = nowMs;
    if (nowMs >= fromMs) acked += count;
    isGreeted = true;
    socket.write(all.subarray(0, count * one.length));
  });
}
await delay(warmMs + runMs);
console.log(JSON.stringify({ rps: Math.round((acked * 1000) / (performance.now() - fromMs)), p50ms: +waits.sort((a, b) => a - b)[waits.length >> 1].toFixed(3) }));
process.exit(0);
