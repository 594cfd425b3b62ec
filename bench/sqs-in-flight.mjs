// The cost of a receive with many messages in flight, beside its cost with ten. Each server has a 64 MiB heap.
//
//   node bench/sqs-in-flight.mjs [--quick]        --quick holds 12,000 messages instead of 120,000
//
// The environment variable HEAP_MIB sets another heap size. The servers also get the flags in NODE_OPTIONS.
import { cpuMicroseconds } from './support/processes.mjs';
import { startNode } from './support/nodes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';

const HEAP_MIB = Number(process.env.HEAP_MIB ?? 64);
const CLAIM_RECORDS = 1_000;
const BODY = 'x'.repeat(200);

const { values, processes, rounds } = begin('sqs-in-flight', ['receive']);
// The servers inherit this variable.
process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=${HEAP_MIB}`;
const MANY = values.quick ? 12_000 : 120_000;
const RECEIVES = values.quick ? 200 : 2_000;

async function post(url, input, headers = { 'content-type': 'application/json' }) {
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(input) });
  if (!response.ok) throw new Error(`${url} returned ${response.status}: ${await response.text()}`);
  return response.json();
}

/** Starts a server that has `inFlight` messages in flight during each measured receive. */
async function open(inFlight) {
  const data = processes.newFolder();
  const start = () => startNode(processes, { data });
  const side = { label: `${inFlight.toLocaleString('en')} in flight`, node: await start() };
  side.call = (action, input) => {
    const headers = { 'content-type': 'application/x-amz-json-1.0', 'x-amz-target': `AmazonSQS.${action}` };
    return post(`http://${side.node.address}/`, { QueueUrl: 'bench', ...input }, headers);
  };
  side.fill = (count) =>
    post(`http://${side.node.address}/v1/logs/bench/records`, Array(count).fill({ value: BODY }));
  await side.call('CreateQueue', { QueueName: 'bench', Attributes: { VisibilityTimeout: '43200' } });
  for (let left = inFlight - 1; left > 0;) {
    const limit = Math.min(left, CLAIM_RECORDS);
    await side.fill(limit);
    const url = `http://${side.node.address}/v1/logs/bench/groups/sqs/claim?limit=${limit}`;
    left -= (await post(url)).records.length;
  }
  // The messages in flight must also fit the heap while they are loaded.
  await processes.stop(side.node);
  side.node = await start();
  return side;
}

async function measure({ call, fill, node }) {
  await fill(RECEIVES);
  const waits = [];
  const cpuBefore = cpuMicroseconds(node);
  while (waits.length < RECEIVES) {
    const beganMs = performance.now();
    const [{ ReceiptHandle }] = (await call('ReceiveMessage', {})).Messages;
    waits.push(performance.now() - beganMs);
    await call('DeleteMessage', { ReceiptHandle });
  }
  const cpuUs = (cpuMicroseconds(node) - cpuBefore) / RECEIVES;
  waits.sort((a, b) => a - b);
  return { cpuUs, p50ms: waits[RECEIVES >> 1], p99ms: waits[Math.floor(RECEIVES * 0.99)] };
}

const results = await inTurns([await open(MANY), await open(10)], { rounds }, measure);
report('server CPU time per receive and deletion', results, 'cpuUs', 'µs');
report('latency of a receive, median', results, 'p50ms', 'ms');
report('latency of a receive, 99th percentile', results, 'p99ms', 'ms');
process.exit(0);
