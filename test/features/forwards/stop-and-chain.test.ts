// A server that drains at its stop, and one that is restored in the middle of a chain.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../../support/in-process.ts';
import { endAll, freeAddress, temporaryFolder, until } from '../../support/sidecar.ts';
import { ask, checksum, createLog, forwardFlags, LOG } from './processes.ts';
import { produce, readAll, series, statusWhen } from './processes.ts';

const test = suite('stops and chains of forwards');
test.after.each(endAll);

const newFolder = () => join(temporaryFolder(), 'data');

test('serve --drain sends the backlog after a signal, and gives up after its time', async () => {
  const hubAddress = await freeAddress();
  const args = (time) => [...forwardFlags(hubAddress), '--drain', time];
  const hasty = await serve({ args: args('200ms') });
  await produce(hasty.address, series('a', 0, 3));
  await hasty.end();
  assert.match(hasty.output.stderr, /"forward has unsent records".*"records":3/);

  const patient = await serve({ dataDir: hasty.dataDir, args: args('2m') });
  const ended = patient.end();
  await until(() => patient.output.stderr.includes('"stopping"'));
  await createLog((await serve({ listen: hubAddress })).address);
  await ended;
  assert.not.match(patient.output.stderr, 'unsent');
  assert.is(checksum(await readAll(hubAddress)), checksum(series('a', 0, 3)));
});

test('a stop names the dead letters that were still to be sent again', async () => {
  let status = 400;
  const endpoint = createServer((request, response) => {
    request.resume().on('end', () => response.writeHead(status).end());
  });
  await once(endpoint.listen(0, '127.0.0.1'), 'listening');
  try {
    const url = `http://127.0.0.1:${endpoint.address().port}`;
    const edge = await serve({ args: ['--forward', `${LOG}=${url}`, '--drain', '200ms'] });
    await produce(edge.address, series('a', 0, 3));
    await statusWhen(edge.address, ({ dead }) => dead === 3);
    status = 503;
    assert.is((await run(['forward', 'retry-dead', LOG, '--to', edge.address])).code, 0);
    await edge.end();
    assert.match(edge.output.stderr, /"forward has unsent records".*"records":0,"deadLetters":3/);
    assert.not.match(edge.output.stderr, 'the position or origin');
  } finally {
    endpoint.close();
  }
});

test('a restore in the middle of a chain says how many records may arrive twice', async () => {
  const last = await serve();
  await createLog(last.address);
  const options = { listen: await freeAddress(), args: forwardFlags(last.address) };
  const middle = await serve(options);
  const first = await serve({ args: forwardFlags(middle.address) });
  assert.is((await run(['log', 'buffer', LOG, '--keep-read', '--to', first.address])).code, 0);
  const passOn = async (records) => {
    await produce(first.address, records);
    for (const address of [first.address, options.listen]) {
      assert.is((await ask(address, '/wait?timeout=1m')).status, 200);
    }
  };
  const [backup, dataDir] = [newFolder(), newFolder()];
  await passOn(series('a', 0, 2));
  assert.is((await run(['backup', backup, '--data-dir', middle.dataDir])).code, 0);
  await passOn(series('a', 2, 5));
  await middle.end();
  assert.is((await run(['restore', backup, '--data-dir', dataDir])).code, 0);
  const restored = await serve({ ...options, dataDir });
  await statusWhen(restored.address, ({ lastError }) =>
    lastError.includes('3 records from after the backup'),
  );
  assert.match(restored.output.stderr, 'records may arrive twice after a restore in a chain');
  await passOn(series('a', 5, 6));
  assert.is(checksum(await readAll(last.address)), checksum([...series('a', 0, 5), ...series('a', 2, 6)]));
});

test.run();
