// What an operator sees when records are deleted before a consumer, a group or a forward has reached them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { findingsOf } from '../../src/monitor/warnings.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, freePort, until } from '../support/sidecar.ts';

const test = suite('monitor/lost-records');
test.after(endAll);

test('a position below the start of its log is reported until it is moved', async () => {
  const { address } = await serve({ args: ['--forward', `out=http://127.0.0.1:${await freePort()}`] });
  const get = (path: string): Promise<string> => fetch(`http://${address}${path}`).then((got) => got.text());
  const status = async () => JSON.parse(await get('/status'));
  const client = await connect(address);
  try {
    await client.groups.create('out', 'idle');
    for (let i = 0; i < 8; i++) await client.produce('out', { value: String(i) });
    await client.positions.put('out', 'audit', 2);
    await client.positions.put('out', 'current', 5);
    // These fill the list of the positions that are furthest behind, but have lost nothing.
    await client.produce('default', Array(20).fill({ value: 'x' }));
    await Promise.all(Array.from({ length: 100 }, (_, i) => client.positions.put('default', `p${i}`, 0)));
    assert.equal((await status()).overtakenPositions, []);
    await client.logs.trim('out', 5);

    const after = await status();
    assert.equal(after.overtakenPositions, [
      { log: 'out', position: 'audit', offset: 2, logStart: 5, lost: 3, compact: false },
    ]);
    const messages = findingsOf({ ...after, status: after }).map(({ message }) => message);
    assert.match(messages.join(), /\(offsets 2 to 4\) → to skip them, run sidelog position put out audit 5/);
    assert.equal((await get('/metrics')).match(/^sidelog_position_lost_records.*/gm), [
      'sidelog_position_lost_records{log="out",position="audit"} 3',
    ]);
    const { stdout } = await run(['position', 'list', 'out', '--to', address]);
    assert.equal(String(stdout).match(/"lost":\d+/g), ['"lost":3', '"lost":0']);
    await until(async () => (await status()).groups[0].lost === 5);
    await until(async () => (await status()).forwards[0].lost === 5);

    await client.positions.put('out', 'audit', 5);
    assert.equal((await status()).overtakenPositions, []);
  } finally {
    await client.close();
  }
});

test.run();
