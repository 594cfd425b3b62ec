// A forward to Kafka stores nothing that a release cannot read until the upgrade is finalized.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { kafkaFlags } from '../features/forwards/kafka/flags.ts';
import {
  checksum,
  createLog,
  drained,
  produce,
  readAll,
  series,
  statusWhen,
} from '../features/forwards/processes.ts';
import { endAll, serve, temporaryFolder } from '../support/sidecar.ts';
import { current, testEachRelease } from './release.ts';

const test = suite('releases/kafka-forward');
test.after.each(endAll);

testEachRelease(
  test,
  'the forward is held until "upgrade finalize", and a rollback keeps its backlog',
  async ({ program }) => {
    const hub = await serve({ args: ['--kafka'] });
    await createLog({ address: hub.address });
    const dataDir = temporaryFolder();
    const args = kafkaFlags(hub.address, { keepTimes: true });
    const records = series('a', 0, 20);
    await (await serve({ dataDir, program })).end();

    const upgraded = await serve({ dataDir, args });
    await produce({ address: upgraded.address }, records);
    const { lastError } = await statusWhen(upgraded.address, ({ state }) => state === 'held');
    assert.match(lastError, /a forward to Kafka needs active version 10.*"sidelog upgrade finalize"/);
    await upgraded.end();

    const rolledBack = await serve({ dataDir, program });
    assert.is(checksum(await readAll({ address: rolledBack.address })), checksum(records));
    await rolledBack.end();

    const { address } = await serve({ dataDir, args });
    await current.command(['upgrade', 'finalize', '--yes', '--to', address]);
    await drained(address);
    assert.is(checksum(await readAll({ address: hub.address })), checksum(records));
  },
);

test.run();
