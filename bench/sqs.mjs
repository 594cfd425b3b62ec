// SQS beside ElasticMQ, in one run and with one client. sidelog syncs before it answers; ElasticMQ keeps its queues
// in memory. The client sends what an SDK sends, and signs nothing, so that it leaves the cores to the servers.
//
//   test/external/sqs/fetch.sh FOLDER elasticmq
//   node bench/sqs.mjs --elasticmq FOLDER/elasticmq [--case tens,single,wake]
import { writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { startNode } from './support/nodes.mjs';
import { freeAddress } from './support/processes.mjs';
import { begin, inTurns, report } from './support/rounds.mjs';

const CONNECTIONS = 16;
const BODY = 'x'.repeat(200);
const START_MS_MAX = 120_000;
const CASES = {
  // First, since it also warms the compilers of both servers for the others.
  tens: () => throughput('in tens', 10, 20),
  single: () => throughput('singly', 1, 10),
  wake: wakeCase,
};

const { values, wanted, processes, rounds, runMs } = begin('sqs', Object.keys(CASES), ['elasticmq']);
const agent = new Agent({ keepAlive: true });
const sides = [await open('sidelog', (await startNode(processes)).address)];
if (values.elasticmq !== undefined) sides.push(await open('ElasticMQ, in memory', await startElasticMq()));
for (const name of wanted) await CASES[name]();
process.exit(0);

async function startElasticMq() {
  const address = await freeAddress();
  const [host, port] = address.split(':');
  const settings = join(processes.newFolder(), 'elasticmq.conf');
  const lines = [
    'include classpath("application.conf")',
    `node-address { host = "${host}", port = ${port} }`,
    `rest-sqs { bind-hostname = "${host}", bind-port = ${port} }`,
    'rest-stats.enabled = false',
  ];
  writeFileSync(settings, lines.join('\n'));
  const classPath = join(values.elasticmq, '*');
  processes.start('java', [`-Dconfig.file=${settings}`, '-cp', classPath, 'org.elasticmq.server.Main']);
  return address;
}

function post(address, action, input) {
  const body = JSON.stringify(input);
  const headers = {
    'Content-Type': 'application/x-amz-json-1.0',
    'Content-Length': Buffer.byteLength(body),
    'X-Amz-Target': `AmazonSQS.${action}`,
  };
  return new Promise((resolve, reject) => {
    request(`http://${address}/`, { method: 'POST', agent, headers }, resolve).on('error', reject).end(body);
  });
}

/** Waits for the server, and makes a queue. Resolves with a side whose `call` throws unless all has succeeded. */
async function open(label, address) {
  const call = async (action, input) => {
    const response = await post(address, action, input);
    if (response.statusCode === 200 && response.headers['content-length'] === '0') return response.resume();
    const answer = await json(response);
    if (response.statusCode === 200 && !answer.Failed?.length) return answer;
    throw new Error(`${label} refused ${action}: ${JSON.stringify(answer)}`);
  };
  for (const endMs = performance.now() + START_MS_MAX; ; await delay(200)) {
    try {
      const { QueueUrl } = await call('CreateQueue', { QueueName: 'bench' });
      return { label, call: (action, input) => call(action, { QueueUrl, ...input }) };
    } catch (error) {
      if (error.code !== 'ECONNREFUSED' || performance.now() > endMs) throw error;
    }
  }
}

/** Runs `step` on each connection until it returns 0, and resolves with the sum of its results in a second. */
async function measure(step) {
  const beganMs = performance.now();
  let count = 0;
  const keepOn = async () => {
    for (let done = await step(); done > 0; done = await step()) count += done;
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, keepOn));
  return { count, rate: (count * 1000) / (performance.now() - beganMs) };
}

/** Each turn fills the queue for a while, and then empties it. */
async function throughput(title, size, warmRounds) {
  const Entries = Array.from({ length: size }, (_, i) => ({ Id: `m${i}`, MessageBody: BODY }));
  const turn = async ({ label, call }) => {
    const endMs = performance.now() + runMs / 2;
    const sent = await measure(async () => {
      if (performance.now() >= endMs) return 0;
      await (size === 1 ? call('SendMessage', { MessageBody: BODY }) : call('SendMessageBatch', { Entries }));
      return size;
    });
    const worked = await measure(async () => {
      const { Messages = [] } = await call('ReceiveMessage', { MaxNumberOfMessages: size });
      const handles = Messages.map(({ ReceiptHandle }, i) => ({ Id: `m${i}`, ReceiptHandle }));
      if (handles.length === 0) return 0;
      if (size === 1) await call('DeleteMessage', { ReceiptHandle: handles[0].ReceiptHandle });
      else await call('DeleteMessageBatch', { Entries: handles });
      return handles.length;
    });
    if (worked.count !== sent.count)
      throw new Error(`${label} gave ${worked.count} of ${sent.count} messages`);
    return { sent: sent.rate, worked: worked.rate };
  };
  const results = await inTurns(sides, { rounds, warmRounds: values.quick ? 0 : warmRounds }, turn);
  report(`sending ${title}, ${CONNECTIONS} connections`, results, 'sent', 'messages/s');
  report(`receiving and deleting ${title}, ${CONNECTIONS} connections`, results, 'worked', 'messages/s');
}

async function wakeCase() {
  const results = await inTurns(sides, { rounds }, async ({ call }) => {
    const waits = [];
    for (const endMs = performance.now() + runMs / 2; performance.now() < endMs;) {
      const receiving = call('ReceiveMessage', { WaitTimeSeconds: 20 });
      await delay(3);
      const beganMs = performance.now();
      const sending = call('SendMessage', { MessageBody: BODY });
      const [{ ReceiptHandle }] = (await receiving).Messages;
      waits.push(performance.now() - beganMs);
      await Promise.all([sending, call('DeleteMessage', { ReceiptHandle })]);
    }
    return { p50ms: waits.sort((a, b) => a - b)[waits.length >> 1] };
  });
  report('from a send to a waiting receiver, median', results, 'p50ms', 'ms');
}
