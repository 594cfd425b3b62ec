// `sidelog serve --check` agrees with a real startup, and has no side effects.
import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll, freeAddress, temporaryFolder } from '../support/sidecar.ts';

const test = suite('cli/serve-check');
const VALID = '{"valid":true}\n';
/** Stands in for every upstream, handler and store, and counts its connections. */
const remote = createServer((socket) => {
  connections++;
  socket.destroy();
});
let connections = 0;
let url = '';
let env = {};

test.before(async () => {
  await new Promise((resolve) => remote.listen(0, '127.0.0.1', resolve));
  url = `http://127.0.0.1:${remote.address().port}`;
  env = {
    SIDELOG_LISTEN: '127.0.0.1:0',
    AWS_ENDPOINT_URL: url,
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: 'test',
    AWS_SECRET_ACCESS_KEY: 'test',
    AWS_EC2_METADATA_DISABLED: 'true',
  };
});

test.after(async () => {
  remote.close();
  await endAll();
});

const sidelog = (cwd, line) => run(line.split(' '), { cwd, env });

function filesIn(folder) {
  const paths = ['.', ...readdirSync(folder, { recursive: true })];
  return paths.map((path) => [path, statSync(join(folder, path)).mtimeMs]);
}

/** Runs the check and then a real startup, which must fail with the same exit code. Returns both outputs. */
async function assertBothFail(cwd, options, expected) {
  const before = filesIn(cwd);
  const checked = await sidelog(cwd, `serve --check ${options}`);
  assert.equal(filesIn(cwd), before, options);
  assert.match(checked.stderr, expected, `${options}: ${checked.stderr}`);
  const started = await sidelog(cwd, `serve --exit-when-idle-after 100ms ${options}`);
  assert.ok(started.code > 0, options);
  assert.equal([checked.code, checked.stdout], [started.code, ''], options);
  return [checked, started].map(({ stderr }) => stderr.slice(stderr.indexOf('sidelog: ')));
}

test('valid settings pass without creating a file or contacting anybody', async () => {
  const cwd = temporaryFolder();
  await sidelog(cwd, 'certs init');
  writeFileSync(join(cwd, 'links'), `${'0123456789abcdef'.repeat(4)} chat\n`);
  const before = filesIn(cwd);
  for (const options of [
    `--tls-dir certs --join ${url.slice('http://'.length)} --audit-log audit --unix-socket run/socket`,
    `--bucket s3://bucket/a --push jobs/mail=${url} --link-listen 127.0.0.1:0 --link-secret-file links`,
    `--bucket-pool s3://bucket/a --forward out=${url} --reserve 1MiB`,
  ]) {
    const { code, stdout, stderr } = await sidelog(cwd, `serve --check ${options}`);
    assert.equal([code, stdout], [0, VALID], stderr);
  }
  assert.equal(filesIn(cwd), before);
  assert.is(connections, 0);
});

test('invalid settings and files fail with the message of a real startup', async () => {
  const cwd = temporaryFolder();
  writeFileSync(join(cwd, 'bad'), 'nonsense\n');
  mkdirSync(join(cwd, 'orphan/logs'), { recursive: true });
  for (const [options, expected] of [
    ['--config bad', '--config'],
    ['--policy bad', '--policy'],
    ['--tokens missing', '--tokens'],
    ['--tls-cert bad --tls-key bad', '--tls-'],
    ['--cluster-secret-file bad', '--cluster-secret-file'],
    [`--forward out=${url} --forward-option out.headersFile=missing`, 'headersFile'],
    [`--push a/b=${url} --push-option a/b.parallel=0`, 'parallel'],
    ['--link-listen 127.0.0.1:0 --link-secret-file bad', '--link-secret-file'],
    ['--bucket s3://', 's3://'],
    ['--reserve 1000TiB', '--reserve'],
    ['--unix-socket bad', 'not a socket'],
    ['--data-dir orphan', 'no node.json'],
  ]) {
    assert.is(...(await assertBothFail(cwd, `--data-dir ${cwd}/data ${options}`, expected)));
  }
});

test('it predicts that a directory cannot be created, or that two settings have one port', async () => {
  const cwd = temporaryFolder();
  writeFileSync(join(cwd, 'file'), '');
  await assertBothFail(cwd, '--data-dir file/data', 'must be a directory');
  const address = await freeAddress();
  await assertBothFail(cwd, `--listen ${address} --metrics-listen ${address}`, 'must differ');
});

test('it works beside a running server, and compares the settings with its data', async () => {
  const cwd = temporaryFolder();
  const server = await serve({ dataDir: join(cwd, 'data'), args: ['--insecure-peers'] });
  const checked = await sidelog(cwd, `serve --check --insecure-peers --listen ${server.address}`);
  assert.is(checked.stdout, VALID, checked.stderr);
  assert.is((await sidelog(cwd, `log create fast --durability memory --to ${server.address}`)).code, 0);
  assert.is(await server.end(), 0);
  await assertBothFail(cwd, '--bucket s3://bucket/a', 'a bucket is for a single node');
  await assertBothFail(cwd, '--zone a', 'belongs to a cluster');
  await assertBothFail(cwd, `--insecure-peers --forward fast=${url}`, 'fsync');
  await assertBothFail(cwd, `--bucket-pool s3://bucket/a --forward out=${url}`, 'holds a node');
});

test('warnings do not fail the check', async () => {
  const { code, stderr } = await sidelog(temporaryFolder(), 'serve --check --http-origin localhost:3000');
  assert.is(code, 0);
  assert.match(stderr, 'matches no browser');
});

test('an audit log that cannot be written fails the check and the startup', async () => {
  await assertBothFail(temporaryFolder(), '--audit-log missing/audit', 'missing/audit cannot be written');
});

test('a startup warns of origins that no browser sends', async () => {
  const invalid = ['localhost:3000', 'https://app.example/', 'https://*.example', 'https://app.example:443'];
  const valid = ['*', 'null', 'http://localhost:3000', 'HTTPS://App.example', 'capacitor://localhost'];
  const origins = [...invalid, ...valid].map((origin) => `--http-origin ${origin}`).join(' ');
  const { stderr } = await sidelog(temporaryFolder(), `run ${origins} -- true`);
  assert.equal(stderr.match(/(?<=--http-origin )\S+(?= matches no)/g), invalid);
});

test('the commands that share the settings refuse --check instead of starting', async () => {
  for (const line of ['run --check -- true', 'bucket drain s3://bucket/a --check']) {
    assert.match((await sidelog(temporaryFolder(), line)).stderr, "Unknown option '--check'");
  }
});

test.run();
