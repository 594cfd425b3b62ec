// What people expect of a command line: a value as an argument, a range to read, a command that gets the
// records safely.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { refuseDropRead } from '../../src/cli/consume/pipe.ts';
import { type Client, connect } from '../../src/client/client.ts';
import { ErrorCode, ProtocolError } from '../../src/wire/errors.ts';
import { run, serve } from '../support/in-process.ts';
import { BUILT, endAll, freePort, type Server, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cli/habits');
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect({ address: server.address });
});
test.after(async () => {
  await client.close();
  await endAll();
});

const sidelog = (args, input) => run([...args, '--to', server.address], { input });

async function logWith(log, values) {
  await client.logs.create(log);
  await client.produce(
    log,
    values.map((value) => ({ value })),
  );
}

test('a value is given as an argument, and --key and --header apply to every record', async () => {
  await client.logs.create('given');
  const flags = ['--key', 'k', '--header', 'a=1=2', '--header', 'Link: http://x'];
  assert.is((await sidelog(['produce', 'given', 'two\nlines', ...flags], 'not read\n')).code, 0);
  const input = '{"value":"x","key":"own","headers":{"b":"3"}}\n';
  assert.is((await sidelog(['produce', 'given', '--input', 'json', ...flags], input)).code, 0);
  const { records } = await client.fetch('given', { from: 'earliest' });
  assert.equal(
    records.map(({ value, key, headers }) => [value, key, ...headers].map(String)),
    [
      ['two\nlines', 'k', 'a,1=2', 'Link,http://x'],
      ['x', 'own', 'a,1=2', 'Link,http://x', 'b,3'],
    ],
  );
});

test('--since and --until bound a read by time or offset', async () => {
  await logWith('range', ['a', 'b']);
  const [{ appendTime }] = (await client.fetch('range', { from: 'earliest' })).records;
  await until(() => Date.now() > appendTime + 50);
  await client.produce('range', { value: 'c' });
  const last = (await client.fetch('range', { from: { offset: 2 } })).records[0];
  const time = new Date(last.appendTime).toISOString();
  const read = async (...flags) => (await sidelog(['consume', 'range', ...flags])).stdout;
  assert.is(await read('--since', time), 'c\n');
  assert.is(await read('--since', '1h', '--until', time), 'a\nb\n');
  assert.is(await read('--since', '1ms'), '');
  assert.is(await read('--until', '1', '--follow'), 'a\n');
  assert.is((await sidelog(['consume', 'range', '--since', '5'])).code, 2);
});

test('--exec to a server that is away loses nothing, and delivers all when it is back', async () => {
  await logWith('readings', ['a', 'b', 'c']);
  const ship = (to) => {
    const command = `"${process.execPath}" "${BUILT}" produce default --to ${to}`;
    return sidelog(['consume', 'readings', '--position', 'shipper', '--exec', command]);
  };
  const failed = await ship(`127.0.0.1:${await freePort()}`);
  assert.is(failed.code, 1);
  assert.match(failed.stderr, 'exited with 3; the next run begins again at offset 0');
  assert.is(await client.positions.get('readings', 'shipper'), 0);
  assert.is((await ship(server.address)).code, 0);
  assert.is(await client.positions.get('readings', 'shipper'), 3);
  const { records } = await client.fetch('default', { from: 'earliest' });
  assert.equal(
    records.map(({ value }) => String(value)),
    ['a', 'b', 'c'],
  );
});

test('--exec keeps the portions that succeeded, and repeats the one that failed', async () => {
  await client.logs.create('portions');
  for (const letter of 'abc') await client.produce('portions', { value: letter.repeat(700_000) });
  const file = join(temporaryFolder(), 'taken');
  const exec = (command) => sidelog(['consume', 'portions', '--position', 'p', '--exec', command]);
  assert.is((await exec(`test ! -e "${file}" && cut -c1 > "${file}"`)).code, 1);
  assert.is(await client.positions.get('portions', 'p'), 1);
  assert.match((await exec('true')).stderr, 'did not read all of its input');
  assert.is((await exec(`cut -c1 >> "${file}"`)).code, 0);
  assert.is(readFileSync(file, 'utf8'), 'a\nb\nc\n');
});

test('a position into a pipe is refused where read records are deleted', async () => {
  await logWith('buffer', ['a']);
  const consume = (...more) => sidelog(['consume', 'buffer', '--position', 'p', ...more]);
  assert.equal([(await consume()).stdout, (await consume()).stderr], ['a\n', '']);
  await sidelog(['log', 'buffer', 'buffer', '--drop-read', '--yes']);
  await sidelog(['produce', 'buffer', 'b']);
  const { code, stdout, stderr } = await consume();
  assert.equal([code, stdout], [1, '']);
  assert.match(stderr, /deletes the records that were read.*--exec.*--accept-loss/);
  assert.is((await consume('--accept-loss')).stdout, 'b\n');
});

test('a position into a pipe is refused if the check fails', async () => {
  const settings = () =>
    Promise.reject(new ProtocolError(ErrorCode.NO_LEADER, { message: 'the log has no leader' }));
  const error = await refuseDropRead({ logs: { settings } }, 'buffer').catch((thrown) => thrown);
  assert.match(error?.message ?? '', /^cannot check whether log "buffer".*no leader.*--accept-loss$/);
});

test.run();
