// How `sidelog run` starts and stops its application, and how long it waits for groups afterward.
import { once } from 'node:events';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { appEnvironment } from '../../../src/cli/run/environment.ts';
import { BUILT, exitOf, freePort, run, spawnSidelog, temporaryFolder, until } from '../../support/sidecar.ts';
import { App, cleanUp, pushing } from './app.ts';

const test = suite('push/run');
test.after.each(cleanUp);

const PRELUDE = `const logs = 'http://' + process.env.SIDELOG_TO + '/v1/logs/default';
  const enqueue = () => fetch(logs + '/records', { method: 'POST', body: 'x' });`;

/** Resolves with the number of readers that were behind. The drain is longer than a test's command may take. */
async function runApp(script: string, ...flags: string[]): Promise<number> {
  const server = ['--data-dir', join(temporaryFolder(), 'data'), '--listen', '127.0.0.1:0', '--drain', '10m'];
  const app = [process.execPath, '--input-type=module', '-e', PRELUDE + script];
  const { code, stderr } = await run(['run', ...server, ...flags, '--', ...app]);
  assert.is(code, 0, stderr);
  return JSON.parse(stderr.trim().split('\n').at(-1)!).behind.length;
}

test('it does not wait for a group without a worker', async () => {
  assert.is(await runApp(`await fetch(logs + '/groups/g', { method: 'PUT' }); await enqueue();`), 1);
});

test('it does not wait for a retry of a push whose endpoint was the application', async () => {
  const port = await freePort();
  const script = `const { createServer } = await import('node:http');
    await fetch(logs + '/groups/g', { method: 'PATCH', body: '{"delayMs":300000}' });
    createServer((_, response) => response.writeHead(500).end(() => process.exit())).listen(${port}, '127.0.0.1');
    await enqueue();`;
  assert.is(await runApp(script, '--push', `default/g=http://127.0.0.1:${port}`), 1);
});

test('it waits for a push to another process', async () => {
  const app = await App.start((_, response) => setTimeout(() => response.end(), 400));
  const flags = ['--push', `default/g=${app.url}`, '--push-option', 'default/g.parallel=1'];
  assert.is(await runApp('for (let i = 0; i < 3; i++) await enqueue();', ...flags), 0);
  assert.is(app.received.length, 3);
});

const serverFlags = (dataDir = temporaryFolder()) => ['--data-dir', dataDir, '--listen', '127.0.0.1:0'];

test('after SIGKILL, no process of the application remains, even one that ignores SIGTERM', async () => {
  const script =
    "process.on('SIGTERM', () => console.log('term')); console.log('up'); setTimeout(() => {}, 40_000)";
  const app = ['sh', '-c', '"$0" -e "$1"; true', process.execPath, script];
  const child = spawnSidelog(['run', ...serverFlags(), '--', ...app]);
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  await once(child.stdout, 'data');
  child.kill('SIGKILL');
  await until(() => child.stdout.closed, 20_000);
  assert.is(output, 'up\nterm\n');
});

test('after SIGTERM the application gets no further job, and a job that it drops uses no attempt', async () => {
  const [port, dataDir] = [await freePort(), temporaryFolder()];
  const script = `${PRELUDE.replace('default', 'jobs')}
    require('node:http').createServer(() => console.log('job')).listen(${port}, '127.0.0.1', enqueue);
    process.on('SIGTERM', () => enqueue().then(() => setTimeout(process.exit, 300)));`;
  const flags = [...serverFlags(dataDir), '--drain', '100ms', '--push', `jobs/mail=http://127.0.0.1:${port}`];
  const child = spawnSidelog(['run', ...flags, '--', process.execPath, '-e', script]);
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  await once(child.stdout, 'data');
  child.kill('SIGTERM');
  assert.equal([await exitOf(child), output], [0, 'job\n']);
  const app = await App.start();
  await pushing(app.url, [], [], dataDir);
  assert.is((await app.waitFor(2)).map(({ headers }) => headers['sidelog-attempt']).join(), '1,1');
});

test("the application inherits a client's TLS settings, but not the server's identity", async () => {
  const certs = join(temporaryFolder(), 'certs');
  await run(['certs', 'init', '--dir', certs]);
  const env = { SIDELOG_TLS_DIR: certs };
  assert.not.match((await run(['run', ...serverFlags(), '--', 'env'], { env })).stdout, 'SIDELOG_TLS');

  const inherit = (variables, server, address = '127.0.0.1:1') => {
    const settings = { tlsDir: certs, tlsCert: null, tlsKey: null, ...server };
    const { SIDELOG_TO, ...rest } = appEnvironment(variables, settings, address);
    return rest;
  };
  const ca = { SIDELOG_TLS_CA: join(certs, 'ca.pem') };
  const pair = { SIDELOG_TLS_CERT: 'a.pem', SIDELOG_TLS_KEY: 'a-key.pem' };
  assert.equal(inherit({ ...env, SIDELOG_TLS: 'true' }), { ...ca, SIDELOG_TLS: 'true' });
  assert.equal(inherit(env, {}, 'node-a:1'), ca);
  assert.equal(inherit({ SIDELOG_TLS_DIR: 'app-certs' }), { SIDELOG_TLS_DIR: 'app-certs' });
  assert.equal(inherit({ ...pair, ...ca }, { tlsCert: 'a.pem', tlsKey: 'a-key.pem' }), ca);
  assert.equal(inherit({ ...pair, ...ca }, { tlsCert: 'b.pem', tlsKey: 'b-key.pem' }), { ...pair, ...ca });
});

test('run says what to do if the application has no identity, and that advice works', async () => {
  const cwd = temporaryFolder();
  await run(['certs', 'init'], { cwd });
  const options = { cwd, env: { SIDELOG_TLS_DIR: 'certs' } };
  const start = (flags, ...command) => run(['run', ...serverFlags(), ...flags, '--', ...command], options);
  const { stderr } = await start(['--no-local-identity'], 'true');
  assert.match(stderr, /app has no identity.*SIDELOG_TLS_DIR=certs\/app/);
  await run(/sidelog (certs [\w -]+)/.exec(stderr)[1].split(' '), { cwd });
  const app = ['env', 'SIDELOG_TLS_DIR=certs/app', process.execPath, BUILT, 'log', 'list'];
  const advised = await start(['--no-local-identity'], ...app);
  assert.is(advised.code, 0, advised.stderr);
  for (const quiet of [advised, await start([], 'true')]) assert.not.match(quiet.stderr, 'no identity');
});

test.run();
