// The live readers of bench/memory.mjs: every kind of live read, with clients that arrive together or that stall.
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { Agent, get } from 'node:http';
import { createRequire } from 'node:module';
import { connect as connectSocket, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { buildSync } from 'esbuild';
import { here, product } from './processes.mjs';

const sidelog = createRequire(import.meta.url)(product);
export const LINK_SECRET = 'b'.repeat(32);
const LOG = 'readers';
const JOURNAL = `${LOG}-jobs.tasks.steps`;
const BATCH_SIZE = 100_000;
const VALUE = JSON.stringify('x'.repeat(998));
const times = (count, task) => Promise.all(Array.from({ length: count }, (_, i) => task(i)));

/** Each reader has its own link, so that the limit for one link does not apply. */
function link(mode, log, key, reader) {
  const text = `/v1/link/${mode}/${log}/${Buffer.from(key).toString('base64url')}/${4_000_000_000 + reader}`;
  return `${text}/${createHmac('sha256', LINK_SECRET).update(text).digest('base64url')}`;
}

const records = (query) => () => `/v1/logs/${LOG}/records?${query}`;
const streamLink = (live) => (i) => `${link('stream', LOG, 'text', i)}?offset=-1&live=${live}`;

/** `data` names what the kind reads. A kind has either a `path` for HTTP or a library call. */
export const KINDS = {
  'events of a log': { data: 'key', path: () => `/v1/stream/${LOG}?offset=-1&live=sse` },
  'long polls of a log': { data: 'key', path: () => `/v1/stream/${LOG}?offset=-1&live=long-poll` },
  'long polls of records': { data: 'key', path: records('wait=30s') },
  'long polls of a key': { data: 'key', path: records('key=k&wait=30s') },
  'events of a key link': { data: 'key', path: (i) => `${link('records', LOG, 'k', i)}?live=sse` },
  'events of a stream link': { data: 'stream', path: streamLink('sse') },
  'long polls of a stream link': { data: 'stream', path: streamLink('long-poll') },
  'events of a job link': { data: 'job', path: (i, jobId) => link('job', `${LOG}-jobs`, jobId, i) },
  subscriptions: { data: 'key', follow: (client) => client.subscribe(LOG, { from: 'earliest' }) },
  'followers of a key': { data: 'key', follow: (client) => client.followKey(LOG, 'k', { from: 'earliest' }) },
};

/** Stores about `size` bytes for a kind of reader. Resolves with the id of the job, if it has one. */
export async function storeData({ address }, { data }, size) {
  const client = await sidelog.connect(address);
  let jobId = null;
  let append = () => client.produce(LOG, Array(100).fill({ key: 'k', value: VALUE }));
  await client.logs.create(LOG, { keyIndex: true });
  if (data === 'stream') {
    const [url, headers] = [`http://${address}/v1/stream/${LOG}/text`, { 'content-type': 'text/plain' }];
    await fetch(url, { method: 'PUT', headers });
    append = () => fetch(url, { method: 'POST', headers, body: 'x'.repeat(BATCH_SIZE) });
  } else if (data === 'job') {
    const job = await createJob(client);
    jobId = job.id;
    append = () => client.produce(JOURNAL, Array(100).fill(job.output('value', VALUE)));
  }
  for (let stored = 0; stored < size; stored += BATCH_SIZE) await append();
  await client.close();
  return jobId;
}

async function createJob(client) {
  const log = `${LOG}-jobs`;
  await client.logs.create(log);
  await client.groups.create(log, 'tasks');
  await client.logs.create(JOURNAL, { keyIndex: true });
  await client.produce(log, { value: '0' });
  const { logUid } = await client.logs.describe(log);
  const output = (type, value) => ({ key: `output/${logUid}/0`, headers: [['type', type]], value });
  await client.produce(JOURNAL, output('reset', 'null'));
  return { id: (await loadJobIds()).encodeJobId({ kind: 'appended', logUid, offset: 0 }), output };
}

/** The library does not export the codec of job ids. */
function loadJobIds() {
  const outfile = join(here, '..', 'build', 'bench-job-id.mjs');
  const entryPoints = [join(here, '..', 'src', 'wire', 'groups', 'job-id.ts')];
  buildSync({ entryPoints, outfile, bundle: true, format: 'esm', platform: 'node' });
  return import(outfile);
}

function request(node, path, agent) {
  const isLink = path.startsWith('/v1/link/');
  const target = isLink ? { host: '127.0.0.1', port: node.linkPort } : { socketPath: node.socketPath };
  return new Promise((resolve, reject) => get({ ...target, path, agent }, resolve).on('error', reject));
}

/** Reads `size` bytes of a response. Status 503 is backpressure, and is retried. */
async function readHttp(node, path, size, agent) {
  for (;;) {
    const response = await request(node, path, agent);
    let received = 0;
    for await (const { length } of response) {
      received += length;
      if (received >= size) return;
    }
    if (response.statusCode !== 503) throw new Error(`${response.statusCode} after ${received} bytes`);
    await delay(1000);
  }
}

async function readRecords(follower, size) {
  let received = 0;
  for await (const item of follower) {
    for (const { value } of item.records ?? [item]) received += value.length;
    if (received >= size) return;
  }
}

/** The readers connect first, and then all ask for `size` bytes at the same time. */
export async function arriveTogether(node, { path, follow }, { count, size, jobId }) {
  if (follow !== undefined) {
    const clients = await times(count, () => sidelog.connect(node.address));
    await times(count, (i) => readRecords(follow(clients[i]), size));
    return () => times(count, (i) => clients[i].close());
  }
  const agent = new Agent({ keepAlive: true, maxFreeSockets: count });
  const first = path(0, jobId).startsWith('/v1/link/') ? link('records', LOG, 'none', 0) : '/livez';
  const opened = await times(count, () => request(node, first, agent));
  await times(count, (i) => opened[i].toArray());
  await times(count, (i) => readHttp(node, path(i, jobId), size, agent));
  return () => agent.destroy();
}

/**
 * The readers send their requests and read nothing. Those of the main port use its Unix socket, whose kernel buffers
 * are small, like those of a slow network. Resolves with a function that disconnects them.
 */
export async function stall(node, { path, follow }, { count, jobId }) {
  if (follow !== undefined) return stallClients(node, follow, count);
  const agent = new Agent();
  for (let i = 0; i < count; i++) request(node, path(i, jobId), agent).catch(() => {});
  return () => agent.destroy();
}

/** The library always reads its socket, so a proxy stops reading for it. */
async function stallClients({ socketPath }, follow, count) {
  const sockets = [];
  const proxy = createServer((client) => {
    const upstream = connectSocket(socketPath).on('error', () => {});
    client.on('error', () => {});
    client.pipe(upstream).pipe(client);
    sockets.push({ client, upstream });
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const clients = await times(count, () => sidelog.connect(`127.0.0.1:${proxy.address().port}`));
  for (const { upstream } of sockets) upstream.unpipe().pause();
  for (const client of clients) readRecords(follow(client), Infinity).catch(() => {});
  return async () => {
    await times(count, (i) => clients[i].close({ timeoutMs: 0 }).catch(() => {}));
    for (const { client, upstream } of sockets) for (const socket of [client, upstream]) socket.destroy();
    proxy.close();
  };
}
