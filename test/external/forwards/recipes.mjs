// Runs the recipes of docs/reference/spool.md with the real programs. The settings come from the page, and
// only their addresses are replaced.
//
//   test/external/forwards/fetch-recipes.sh FOLDER
//   node test/external/forwards/recipes.mjs --programs FOLDER
//
// Everything listens on loopback. Ends with `N passed, N failed`.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { readOptions } from '../../support/run-options.mjs';
import { fileWith, home, judge, kill, Sidecar, start } from './harness.mjs';

const TIME_MS_MAX = 300_000;
const PAGE = readFileSync(new URL('../../../docs/reference/spool.md', import.meta.url), 'utf8');

const folder = resolve(
  readOptions({
    name: 'recipes',
    usage: 'usage: node test/external/forwards/recipes.mjs --programs FOLDER',
    options: { programs: { type: 'string', default: '' } },
    isValid: (values) => existsSync(join(values.programs, 'node_modules', 'stripe')),
  }).programs,
);
const foreign = createRequire(join(folder, 'index.js'));
const run = (program, ...args) =>
  start(join(folder, program), args, { stdio: 'ignore', env: { HOME: home, PATH: process.env.PATH } });

/** Starts sidelog with the first block of a section. Resolves with it, and with the second block. */
async function follow(heading, target) {
  const section = PAGE.split(/^### /m).find((part) => part.startsWith(heading));
  const [settings, app = ''] = [...section.matchAll(/^```\w+\n(.*?)^```/gms)].map((match) => match[1]);
  const aimed = settings.replace(/(?<=url: )https?:\/\/[^/\s]+/g, `http://${target}`);
  const sidecar = new Sidecar(heading.replaceAll(' ', '-'), aimed);
  await sidecar.restart();
  const [, port] = sidecar.address.split(':');
  return { sidecar, app: app.replaceAll('localhost', '127.0.0.1').replaceAll('8400', port) };
}

async function listen(handle, address = '127.0.0.1:0') {
  const server = createServer(async (request, response) => handle(request, await buffer(request), response));
  await once(server.listen(Number(address.split(':')[1]), '127.0.0.1'), 'listening');
  return server;
}

async function freeAddress() {
  const server = await listen(() => undefined);
  const { port } = server.address();
  await once(server.close(), 'close');
  return `127.0.0.1:${port}`;
}

async function until(what, holds) {
  const endMs = performance.now() + 60_000;
  while (!(await holds().catch(() => false))) {
    assert.ok(performance.now() < endMs, `out of time: ${what}`);
    await sleep(100);
  }
}

const answers = (url) => until(url, async () => (await fetch(url)).ok);

async function prometheus() {
  const [receiver, agentAddress] = [await freeAddress(), await freeAddress()];
  const { sidecar, app } = await follow('Prometheus', receiver);
  let scrapes = 0;
  const scraped = await listen((_request, _body, response) => response.end(`scrape_number ${++scrapes}\n`));
  const targets = `[{targets: ["127.0.0.1:${scraped.address().port}"]}]`;
  const job = `scrape_configs: [{job_name: app, scrape_interval: 1s, static_configs: ${targets}}]\n`;
  const startWith = (name, config, address, ...flags) =>
    run(
      'usr/bin/prometheus',
      `--config.file=${fileWith(name, config)}`,
      `--web.listen-address=${address}`,
      ...flags,
    );
  const agent = startWith(
    'agent.yml',
    job + app,
    agentAddress,
    '--enable-feature=agent',
    '--storage.agent.path=agent',
  );
  await until('two writes wait', async () => (await sidecar.status('metrics')).behind >= 2);
  await sidecar.restart();
  const wanted = scrapes + 2;
  const server = startWith(
    'server.yml',
    '',
    receiver,
    '--web.enable-remote-write-receiver',
    '--storage.tsdb.path=tsdb',
  );
  await answers(`http://${receiver}/-/ready`);
  let numbers = [];
  await until('the samples arrive', async () => {
    await sidecar.drained('metrics');
    const { data } = await (await fetch(`http://${receiver}/api/v1/query?query=scrape_number[10m]`)).json();
    numbers = data.result[0].values.map(([, value]) => Number(value));
    return numbers.at(-1) >= wanted;
  });
  assert.deepEqual(
    numbers,
    Array.from(numbers, (_, i) => i + 1),
  );
  await Promise.all([agent, server].map(kill));
}

async function openTelemetry() {
  const { BasicTracerProvider, BatchSpanProcessor } = foreign('@opentelemetry/sdk-trace-base');
  const { ExportTraceServiceRequest: Request, ExportTraceServiceResponse: Response } = foreign(
    '@opentelemetry/otlp-transformer/build/src/generated/root.js',
  ).opentelemetry.proto.collector.trace.v1;
  const target = await freeAddress();
  const { sidecar, app } = await follow('OpenTelemetry', target);
  const [variable, value] = app.trim().split('=');
  process.env[variable] = value;
  const exported = [];
  const exportSpans = (encoding, count, size) => {
    const exporter = new (foreign(`@opentelemetry/exporter-trace-otlp-${encoding}`).OTLPTraceExporter)();
    const provider = new BasicTracerProvider({ spanProcessors: [new BatchSpanProcessor(exporter)] });
    for (let i = 0; i < count; i++) {
      exported.push(`span ${exported.length}`);
      provider
        .getTracer('recipe')
        .startSpan(exported.at(-1), { attributes: { text: 'x'.repeat(size) } })
        .end();
    }
    // A full batch is on its way already, and the exporter waits for it.
    return provider.shutdown();
  };
  for (const encoding of ['proto', 'http']) {
    for (const size of [2200, 10, 10, 10]) await exportSpans(encoding, 512, size);
  }
  await sidecar.restart();
  const arrived = [];
  let partialSuccess = { errorMessage: 'only a warning' };
  await listen(({ headers: { 'content-type': type } }, body, response) => {
    const isJson = type === 'application/json';
    const { resourceSpans } = isJson ? JSON.parse(body) : Request.decode(body);
    arrived.push(resourceSpans.flatMap(({ scopeSpans }) => scopeSpans).flatMap(({ spans }) => spans));
    const answer = Response.fromObject({ partialSuccess });
    response.writeHead(200, { 'content-type': type });
    response.end(isJson ? JSON.stringify(answer) : Response.encode(answer).finish());
  }, target);
  await sidecar.drained('otel');
  assert.deepEqual(
    arrived.flat().map(({ name }) => name),
    exported,
  );
  assert.deepEqual(
    arrived.map(({ length }) => length),
    [512, 3 * 512, 512, 512, 512, 512],
  );
  partialSuccess = { rejectedSpans: 300, errorMessage: 'too old' };
  for (const encoding of ['proto', 'http']) await exportSpans(encoding, 1, 1);
  await sidecar.drained('otel', 2);
  const letters = await (await fetch(`http://${sidecar.address}/v1/logs/otel.dead/records`)).json();
  for (const { headers } of letters.records) assert.match(JSON.stringify(headers), /too old/);
}

/** For each vendor the headers that its library signs a body with, and its check, which throws. */
async function vendors() {
  const github = await import(
    pathToFileURL(join(folder, 'node_modules/@octokit/webhooks-methods/dist-node/index.js'))
  );
  const { webhooks: stripe } = foreign('stripe');
  const secret = `whsec_${randomBytes(32).toString('base64')}`;
  const standard = new (foreign('standardwebhooks').Webhook)(secret);
  const seconds = Math.floor(Date.now() / 1000);
  return {
    github: {
      sign: async (body) => ({
        'x-github-event': 'push',
        'x-hub-signature-256': await github.sign(secret, body),
      }),
      verify: async (body, headers) => {
        assert.equal(headers['x-github-event'], 'push');
        assert.ok(await github.verify(secret, body, headers['x-hub-signature-256']));
      },
    },
    // As if it had waited for an hour.
    stripe: {
      sign: (payload) => ({
        'stripe-signature': stripe.generateTestHeaderString({ payload, secret, timestamp: seconds - 3600 }),
      }),
      verify: (body, { 'stripe-signature': signature }) => {
        assert.throws(() => stripe.constructEvent(body, signature, secret), /tolerance/);
        stripe.constructEvent(body, signature, secret, 86_400);
      },
    },
    standard: {
      sign: (body) => ({
        'webhook-id': 'msg_1',
        'webhook-timestamp': String(seconds - 10),
        'webhook-signature': standard.sign('msg_1', new Date((seconds - 10) * 1000), body),
      }),
      verify: (body, headers) => standard.verify(body, headers),
    },
  };
}

async function webhooks() {
  const target = await freeAddress();
  const { sidecar } = await follow('Webhooks', target);
  const all = await vendors();
  const event = '{ "object": "event",\n  "name": "Zoë 日本" }';
  for (const [name, { sign }] of Object.entries(all)) {
    const headers = { 'content-type': 'application/json', ...(await sign(event)) };
    for (const body of [event.replace('Zoë', 'forged'), event]) {
      const answer = await fetch(`http://${sidecar.address}/v1/spool/${name}`, {
        method: 'POST',
        headers,
        body,
      });
      assert.equal(answer.status, 200);
    }
  }
  await sidecar.restart();
  const verified = {};
  await listen(async ({ url, headers }, body, response) => {
    try {
      await all[url.slice(1)].verify(String(body), headers);
      verified[url] = String(body);
    } catch {
      response.statusCode = 400;
    }
    response.end();
  }, target);
  for (const name of Object.keys(all)) await sidecar.drained(name, 1);
  assert.deepEqual(verified, { '/github': event, '/stripe': event, '/standard': event });
}

async function influx() {
  const [target, rpc] = [await freeAddress(), await freeAddress()];
  const { sidecar, app } = await follow('A client that wants 204', target);
  const write = async (program) => (await once(run('python/bin/python', '-c', program), 'exit'))[0];
  assert.equal(await write(app), 0);
  assert.equal(await write(app.replace('/spool/influx', '/spool/default')), 1, 'a 200 is a failure to it');
  await sidecar.restart();
  const config = `reporting-disabled = true
bind-address = "${rpc}"
[meta]
dir = "influx/meta"
[data]
dir = "influx/data"
wal-dir = "influx/wal"
[http]
bind-address = "${target}"
`;
  const server = run('usr/bin/influxd', '-config', fileWith('influxdb.conf', config));
  await answers(`http://${target}/ping`);
  const query = async (text) =>
    (await fetch(`http://${target}/query?db=plant&epoch=s&q=${text}`, { method: 'POST' })).json();
  await query('CREATE DATABASE plant');
  await sidecar.drained('influx');
  assert.deepEqual((await query('SELECT value FROM heat')).results[0].series[0].values, [
    [1_700_000_000, 21],
  ]);
  assert.equal((await sidecar.status('influx')).sent, 1);
  await kill(server);
}

await judge(
  {
    'Prometheus: every sample of an agent reaches the receiver': prometheus,
    'OpenTelemetry: full batches arrive in both encodings, and a rejection makes a dead letter':
      openTelemetry,
    "webhooks: the vendors' libraries accept what they signed, and nothing else": webhooks,
    'InfluxDB: a client that wants 204 writes its point once': influx,
  },
  TIME_MS_MAX,
);
