// Has schemathesis compare the built server with the OpenAPI document that it serves. schemathesis is no
// dependency of this project: `.ci/run` installs it from PyPI into a folder of its own.
//
//   node test/external/openapi/run.mjs --schemathesis PROGRAM [--seed N] [--examples N]
//
// The server listens on loopback, and its data goes with the run. Ends with `N passed, N failed`.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer } from 'node:http';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readOptions } from '../../support/run-options.mjs';
import { home, serve } from '../../support/script-processes.mjs';

const TIME_MS_MAX = 360_000;

const options = readOptions({
  name: 'openapi',
  usage: 'usage: node test/external/openapi/run.mjs --schemathesis PROGRAM [--seed N] [--examples N]',
  options: {
    schemathesis: { type: 'string', default: '' },
    seed: { type: 'string', default: '1' },
    examples: { type: 'string', default: '25' },
  },
  isValid: (values) => existsSync(values.schemathesis),
});

const beside = (path) => fileURLToPath(new URL(path, import.meta.url));
const flags = ['--listen', '127.0.0.1:0', '--data-dir', join(home, 'data')];
// The target of the forward that the document's examples name. It takes everything.
const target = createServer((request, response) => request.resume().on('end', () => response.end()));
await once(target.listen(0, '127.0.0.1'), 'listening');
flags.push('--forward', `hooks=http://127.0.0.1:${target.address().port}`);
const { child: server, address } = await serve(flags, 'ignore');
const base = `http://${address}`;

// Records and a position where the document's examples point, so that answers with content are judged too.
const records = [
  { key: 'k', value: 'text', headers: { a: 'b' }, clientTime: 1 },
  { value: { base64: '/w==' } },
  { value: null },
];
const headers = { 'content-type': 'application/json' };
await fetch(`${base}/v1/logs/default/records`, { method: 'POST', headers, body: JSON.stringify(records) });
await fetch(`${base}/v1/logs/default/records?after=1h`, {
  method: 'POST',
  headers,
  body: JSON.stringify(records),
});
await fetch(`${base}/v1/logs/default/positions/reader`, { method: 'PUT', body: '{"offset":1}' });
await fetch(`${base}/v1/logs/default/groups/workers`, { method: 'PUT' });

const judge = spawn(
  resolve(options.schemathesis),
  [
    ...['--config-file', beside('schemathesis.toml'), '--no-color', 'run', `${base}/v1/openapi.json`],
    ...['--url', base, '--seed', options.seed, '--max-examples', options.examples],
  ],
  {
    cwd: home,
    stdio: ['ignore', 'inherit', 'inherit'],
    env: { ...process.env, NO_PROXY: '127.0.0.1' },
    timeout: TIME_MS_MAX,
  },
);
const [code] = await once(judge, 'exit');
const isPassed = code === 0 && server.exitCode === null;
console.log(isPassed ? '1 passed, 0 failed' : '0 passed, 1 failed');
process.exit(isPassed ? 0 : 1);
