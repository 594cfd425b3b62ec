// Streams under a key, over HTTP.
//
// cpu:     the server's CPU time for a stream that is created, gets 20 appends from an idempotent producer and is
//          closed, compared with 20 plain keyed appends. The aim is a ratio of at most 1.3.
// million: peak memory with a million streams and 2,000 live readers, and the restart time after a kill. The aims
//          are 256 MiB and 2 s.
//
//   node bench/key-streams.mjs [--quick] [--case cpu,million] [--streams N] [--readers N]
import { once } from 'node:events';
import { get } from 'node:http';
import { connect } from 'node:net';
import { cpuMicroseconds, residentMiB } from './support/processes.mjs';
import { startNode } from './support/nodes.mjs';
import { begin, inTurns, report, rounded } from './support/rounds.mjs';

const CASES = { cpu: cpuCase, million: millionCase };
const WRITERS = 128;
const APPENDS = 20;
const VALUE = 'v'.repeat(100);
const TEXT = 'Content-Type: text/plain\r\n';

/** A minimal HTTP client, so that the load generator leaves the processor to the server. */
class Connection {
  #socket;
  #received = '';
  #resolve = null;

  constructor(port) {
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
    this.#socket.on('data', (text) => this.#receive(text));
  }

  send(method, path, headers, body = '') {
    this.#socket.write(
      `${method} ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`,
    );
    return new Promise((resolve) => {
      this.#resolve = resolve;
    });
  }

  #receive(text) {
    this.#received += text;
    const response = this.#received;
    const headEnd = response.indexOf('\r\n\r\n');
    const size = Number(/Content-Length: (\d+)/.exec(response)?.[1] ?? 0);
    if (headEnd < 0 || response.length < headEnd + 4 + size) return;
    if (response.includes('chunked') && !response.endsWith('\r\n0\r\n\r\n')) return;
    if (!response.startsWith('HTTP/1.1 2')) throw new Error(response);
    this.#received = '';
    this.#resolve();
  }

  close() {
    this.#socket.destroy();
  }
}

const sizes = { streams: 1_000_000, readers: 2_000 };
const { values, wanted, processes, rounds } = begin('key-streams', Object.keys(CASES), [], sizes);
for (const name of wanted) await CASES[name]();

async function startWithLog(flags = []) {
  const node = await startNode(processes, { flags });
  await forEach(node, 1, (http) =>
    http.send('PUT', '/v1/logs/chat', 'Content-Type: application/json\r\n', '{"keyIndex":true}'),
  );
  return node;
}

/** Calls `work` with each number below `count`, on up to WRITERS connections. */
async function forEach({ port }, count, work) {
  let next = 0;
  const writer = async () => {
    const http = new Connection(port);
    while (next < count) await work(http, next++);
    http.close();
  };
  await Promise.all(Array.from({ length: Math.min(WRITERS, count) }, writer));
}

async function writeStream(http, key) {
  const path = `/v1/stream/chat/${key}`;
  await http.send('PUT', path, TEXT);
  for (let seq = 0; seq < APPENDS; seq++) {
    await http.send(
      'POST',
      path,
      `${TEXT}Producer-Id: app\r\nProducer-Epoch: 0\r\nProducer-Seq: ${seq}\r\n`,
      VALUE,
    );
  }
  await http.send('POST', path, 'Stream-Closed: true\r\n');
}

async function writePlainRecords(http, key) {
  const body = JSON.stringify({ key, value: VALUE });
  for (let seq = 0; seq < APPENDS; seq++) {
    await http.send('POST', '/v1/logs/chat/records', 'Content-Type: application/json\r\n', body);
  }
}

async function cpuCase() {
  const count = values.quick ? 256 : 2_048;
  const sides = [
    { label: 'stream under a key (22 requests)', write: writeStream, node: await startWithLog() },
    { label: 'plain keyed appends (20 requests)', write: writePlainRecords, node: await startWithLog() },
  ];
  let keys = 0;
  const results = await inTurns(sides, { rounds }, async ({ node, write }) => {
    const before = cpuMicroseconds(node);
    await forEach(node, count, (http) => write(http, `room-${keys++}`));
    return { cpu: (cpuMicroseconds(node) - before) / count };
  });
  report(`server CPU time per stream, ${WRITERS} writers`, results, 'cpu', 'µs');
  for (const { node } of sides) await node.end();
}

async function millionCase() {
  const streams = Math.ceil(values.streams / (values.quick ? 50 : 1));
  const readers = Math.min(streams, values.readers);
  const flags = ['--memory-budget', '256MiB'];
  const node = await startWithLog(flags);
  const pathOf = (number) => `/v1/stream/chat/room-${number}`;
  await forEach(node, streams, (http, number) => http.send('PUT', pathOf(number), TEXT, VALUE));
  const paths = Array.from({ length: readers }, (_, number) =>
    pathOf(Math.floor((number * streams) / readers)),
  );
  const cpu = await followAll(node, paths);
  console.log(`${rounded(streams)} streams and ${rounded(readers)} live readers, with ${flags.join(' ')}`);
  console.log(`  peak memory: ${rounded(residentMiB(node, 'VmHWM'))} MiB`);
  console.log(`  server CPU time per append and its delivery: ${rounded(cpu)} µs`);

  node.child.kill('SIGKILL');
  await once(node.child, 'exit');
  const killedMs = performance.now();
  const restarted = await startNode(processes, { flags, data: node.data });
  const text = await (await fetch(`http://${restarted.address}${paths[0]}`)).text();
  if (text !== VALUE.repeat(1 + APPENDS)) throw new Error(`unexpected stream after the restart: ${text}`);
  console.log(
    `  after a kill: ready in ${restarted.readyMs} ms, first read in ${rounded(performance.now() - killedMs)} ms`,
  );
  await restarted.end();
}

/** Follows each stream while it is appended to and closed. Resolves with the server's CPU time per append. */
async function followAll(node, paths) {
  const readers = [];
  await forEach(node, paths.length, async (_, number) => {
    const url = `http://${node.address}${paths[number]}?live=sse`;
    readers.push(checkEvents(url, await openEvents(url, '-1')));
  });
  const before = cpuMicroseconds(node);
  for (let left = APPENDS; left > 0; left--) {
    const headers = left === 1 ? `${TEXT}Stream-Closed: true\r\n` : TEXT;
    await forEach(node, paths.length, (http, number) => http.send('POST', paths[number], headers, VALUE));
  }
  await Promise.all(readers);
  return (cpuMicroseconds(node) - before) / (APPENDS * paths.length);
}

async function openEvents(url, offset) {
  const [response] = await once(get(`${url}&offset=${offset}`), 'response');
  if (response.statusCode !== 200) throw new Error(`a reader got the status ${response.statusCode}`);
  return response;
}

async function checkEvents(url, response) {
  let text = '';
  for await (const chunk of response) text += chunk;
  // The server ends each response after a minute.
  while (!text.includes('streamClosed')) {
    const offset = [...text.matchAll(/^id: (.*)$/gm)].at(-1)[1];
    for await (const chunk of await openEvents(url, offset)) text += chunk;
  }
  const count = text.split(VALUE).length - 1;
  if (count !== 1 + APPENDS) throw new Error(`a reader got ${count} records: ${text.slice(-200)}`);
}
