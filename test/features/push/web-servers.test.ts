// Pushes to real gunicorn, uvicorn, Express and nginx, with their default settings.
import { spawn } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CACHE } from '../../../.ci/cache.mjs';
import { exitOf, freePort, skipUnless, temporaryFolder, until } from '../../support/sidecar.ts';
import { cleanUp, pushing } from './app.ts';

const test = suite('push/web-servers');
const TIMEOUT_MS = 150_000;
const [GUNICORN, UVICORN, NGINX] = ['gunicorn', 'uvicorn', 'nginx'].map((name) =>
  join(CACHE, 'web-servers/bin', name),
);
const NODE_PATH = join(CACHE, 'node-apps/node_modules');
const children = new Set();

function stopAll() {
  const exits = [...children].map(exitOf);
  for (const child of children) child.kill();
  children.clear();
  return Promise.all(exits);
}
process.prependListener('exit', stopAll);
test.after.each(() => cleanUp().then(stopAll));

const has = (...paths) =>
  skipUnless(paths.every(existsSync), 'the web servers are missing; .ci/long fetches them');

/** Runs a server, and restarts it when it exits, as a supervisor does. */
function start(program, args, output = { text: '' }) {
  const env = { ...process.env, NODE_PATH, PYTHONDONTWRITEBYTECODE: '1', HOME: temporaryFolder() };
  const child = spawn(program, args, { cwd: 'test/features/push/web-servers', env });
  children.add(child);
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output.text += chunk));
  child.once('exit', () => children.delete(child) && start(program, args, output));
  return output;
}

const startExpress = (port) => start(process.execPath, ['express-app.cjs', port]);

async function startNginx(appPort, directives = '') {
  const [folder, port] = [temporaryFolder(), await freePort()];
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  );
  const config = `daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${paths.join(' ')}
      server { listen 127.0.0.1:${port}; ${directives} location / { proxy_pass http://127.0.0.1:${appPort}; } }
    }`;
  writeFileSync(join(folder, 'nginx.conf'), config);
  start(NGINX, ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr']);
  return `http://127.0.0.1:${port}/send-invoice`;
}

async function pushJobs(url, settings, jobs) {
  const push = await pushing(url);
  await push.client.groups.alter('jobs', 'mail', settings);
  await push.enqueue(...jobs);
  const finished = () => push.group().then(({ backlog, done, dead }) => backlog === 0 && { done, dead });
  return { ...push, outcomes: () => until(finished, TIMEOUT_MS) };
}

test('gunicorn serves one request at a time, and loses none of 16 jobs to a timeout of 3 s', async () => {
  if (!has(GUNICORN)) return;
  const address = `127.0.0.1:${await freePort()}`;
  start(GUNICORN, ['--bind', address, 'wsgi_app:app']);
  const push = await pushJobs(`http://${address}`, { maxAttempts: 3, timeoutMs: 3000 }, Array(16).fill('a'));
  assert.equal(await push.outcomes(), { done: 16, dead: 0 });
});

test('none of 1,000 jobs dies while the application behind nginx is down, and the log has the cause', async () => {
  if (!has(NGINX, NODE_PATH)) return;
  const port = await freePort();
  const push = await pushJobs(await startNginx(port), { maxAttempts: 3 }, Array(1000).fill('quick'));
  // The second line comes after 10 s, which is longer than the delays between three attempts.
  const isLongOutage = () => push.server.output.stderr.split('pushed job failed').length > 2;
  await until(async () => isLongOutage() || (await push.group()).backlog === 0, TIMEOUT_MS);
  startExpress(port);
  assert.equal(await push.outcomes(), { done: 1000, dead: 0 });
  assert.match(push.server.output.stderr, /push is backing off.*502/);
});

test('an exception under uvicorn costs no other job an attempt', async () => {
  if (!has(UVICORN)) return;
  const port = await freePort();
  start(UVICORN, ['--port', port, 'asgi_app:app']);
  const jobs = Array.from({ length: 300 }, (_, i) => (i % 10 === 0 ? 'fail' : 'a'));
  const push = await pushJobs(`http://127.0.0.1:${port}`, { maxAttempts: 1 }, jobs);
  assert.equal(await push.outcomes(), { done: 270, dead: 30 });
});

test('a handler that streams under uvicorn is done only if it reaches its end', async () => {
  if (!has(UVICORN)) return;
  const port = await freePort();
  const output = start(UVICORN, ['--port', port, 'asgi_app:app']);
  const push = await pushJobs(`http://127.0.0.1:${port}`, { maxAttempts: 1 }, ['stream', 'stream-fail']);
  assert.equal(await push.outcomes(), { done: 1, dead: 1 });
  await until(() => output.text.includes('stream finished'));
});

test("a job that crashes Express takes no other job along, and an exception's text stays readable", async () => {
  if (!has(NODE_PATH)) return;
  const port = await freePort();
  startExpress(port);
  const jobs = ['fail', 'crash', ...'abcdef'];
  const push = await pushJobs(`http://127.0.0.1:${port}/send-invoice`, { maxAttempts: 1 }, jobs);
  assert.equal(await push.outcomes(), { done: 6, dead: 2 });
  assert.match((await push.client.groups.waitForJob('jobs', 'mail', 0)).error, 'invoice 42 is missing');
});

const AS_503 = 'error_page 502 = @down; location @down { return 503; }';
for (const [status, directives] of Object.entries({ 502: '', 503: AS_503 })) {
  test(`a job that crashes Express takes no other job along if nginx reports ${status}`, async () => {
    if (!has(NGINX, NODE_PATH)) return;
    const port = await freePort();
    startExpress(port);
    await until(() => fetch(`http://127.0.0.1:${port}`).catch(() => null), TIMEOUT_MS);
    const push = await pushJobs(await startNginx(port, directives), { maxAttempts: 3 }, [
      'crash',
      ...'abcdefg',
    ]);
    assert.equal(await push.outcomes(), { done: 7, dead: 1 });
  });
}

test.run();
