// `sidelog backup` and `restore` on the built file: under load with trims, and against slips and damage.
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { copyLog } from '../../src/node/backup/log-copy.ts';
import { connect } from '../../src/client/client.ts';
import { LogFiles } from '../../src/node/logs/files.ts';
import type { LogDescriptor } from '../../src/replica/settings.ts';
import { sized, World } from '../replica/support.ts';
import { TestCluster } from '../support/cluster.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../support/sidecar.ts';
import { SimDisk } from '../support/sim-disk.ts';

const test = suite('cli/backup');
test.after.each(endAll);

const fresh = (): string => join(temporaryFolder(), 'new');
const valueAt = (offset: number): string => String(offset).padEnd(20_000, '.');
const segmentsOf = (folder: string): string[] => readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((path) => path.endsWith('.seg')).sort().map((path) => join(folder, path));

test('a backup amid appends and trims has all that was acked before, and the state of the same moment', async () => {
  const server = await serve({ args: ['--segment-bytes', '1MiB'] });
  const client = await connect(server.address);
  const producer = client.producer('default', { name: 'app' });
  let acked = 0;
  let isOver = false;
  const load = (async () => {
    while (!isOver) {
      await producer.send({ value: valueAt(acked) });
      await client.positions.put('default', 'reader', ++acked);
      if (acked % 100 === 0) await client.logs.trim('default', acked - 80);
    }
  })();
  await until(() => acked > 250, 90_000);
  const [before, folder, dataDir] = [acked, fresh(), fresh()];
  const made = await run(['backup', folder, '--data-dir', server.dataDir]);
  isOver = true;
  await load;
  const original = await client.logs.describe('default');
  await client.close();
  assert.is(made.code, 0, made.stderr);
  assert.is((await run(['restore', folder, '--data-dir', dataDir])).code, 0);

  const { address } = await serve({ dataDir });
  await using restored = await connect(address);
  const { logUid, logStart, committedEnd, segmentBytes } = await restored.logs.describe('default');
  assert.ok(committedEnd >= before && logStart > 0 && logUid !== original.logUid && segmentBytes === original.segmentBytes);
  assert.ok([0, 1].includes(committedEnd - (await restored.positions.get('default', 'reader'))!));
  const again = restored.producer('default', { name: 'app' });
  assert.is((await again.ready())!.nextSeq, committedEnd);
  await again.send({ value: valueAt(committedEnd) });
  const lines = (await run(['consume', 'default', '--to', address])).stdout.trimEnd().split('\n');
  assert.ok(lines.length === committedEnd + 1 - logStart && lines.every((line, i) => line === valueAt(logStart + i)));
});

test('wherever a trim meets a copy, the copy is whole or says that it is not', async () => {
  const outcomes = new Set<string>();
  for (let step = 1, isMet = true; isMet; step++) {
    const world = await World.start();
    const client = await world.connect();
    for (let i = 0; i < 3; i++) await client.produce('default', sized(600_000));
    const descriptor = (await new LogFiles(world.disk).look())[0]!.descriptor as LogDescriptor;
    const target = new SimDisk();
    await new LogFiles(target).prepare();
    let calls = 0;
    const meeting = (disk: SimDisk): SimDisk => new Proxy(disk, {
      get: (_, name: 'open') => (typeof disk[name] !== 'function' ? disk[name] : async (...args: Parameters<SimDisk['open']>) => {
        if (name === 'open' && args[0].endsWith('.seg') && (disk === world.disk || args[1] === 'create') && ++calls === step) {
          await client.produce('default', sized(600_000));
          await client.trim('default', 2);
          await world.advance(3000);
        }
        return disk[name](...args);
      }),
    });
    const copy = await copyLog(meeting(world.disk), meeting(target), descriptor, yieldTurn).catch(() => null);
    isMet = calls >= step;
    if (isMet) outcomes.add(`${step <= 3 ? 'opening' : 'copying'}: ${copy?.fault === '' ? `${copy.state.logStart} to ${copy.state.nextOffset}` : 'failed'}`);
  }
  assert.equal([...outcomes], ['opening: failed', 'opening: 0 to 3', 'copying: 0 to 3']);
});

test('a slip overwrites nothing, and a backup that is damaged, short or unfinished is refused', async () => {
  const { dataDir, address } = await serve({ args: ['--segment-bytes', '1MiB'] });
  await run(['produce', 'default', '--to', address], { input: `${valueAt(0)}\n`.repeat(80) });
  const [folder, target] = [fresh(), fresh()];
  const refuses = async (message: RegExp, ...args: string[]): Promise<void> => {
    const { code, stderr } = await run(args);
    assert.match(stderr, message);
    assert.ok(code !== 0 && /^((EFFECT|Not complete:) .*\n)*.*\n$/.test(stderr), stderr);
  };
  assert.is((await run(['backup', folder, '--data-dir', dataDir])).code, 0);
  assert.equal(readdirSync(folder).sort(), ['backup.json', 'logs', 'node.json.copy']);
  await refuses(/is not empty/, 'backup', folder, '--data-dir', dataDir);
  await refuses(/lies in/, 'backup', join(dataDir, 'logs', 'b'), '--data-dir', dataDir);
  await refuses(/is not empty/, 'restore', folder, '--data-dir', dataDir);
  await refuses(/no finished backup/, 'restore', dataDir, '--data-dir', target);

  const short = fresh();
  cpSync(folder, short, { recursive: true });
  const manifest = join(short, 'backup.json');
  writeFileSync(manifest, readFileSync(manifest, 'utf8').replace(/"lastIndex": ?/, '$&1'));
  await refuses(/does not end where/, 'restore', short, '--data-dir', target);
  rmSync(segmentsOf(short).at(-1)!);
  for (const path of readdirSync(short, { recursive: true, encoding: 'utf8' })) if (path.includes('snapshot-')) rmSync(join(short, path));
  await refuses(/\.seg, is missing/, 'restore', short, '--data-dir', target);
  await refuses(/is a backup/, 'serve', '--data-dir', short, '--listen', '127.0.0.1:0');

  for (const place of [folder, dataDir]) {
    const path = segmentsOf(place).find((segment) => readFileSync(segment).includes(valueAt(0)))!;
    writeFileSync(path, readFileSync(path).fill('!', 10_000, 10_001));
  }
  await refuses(/backup is not whole: log "default".*offsets/, 'backup', fresh(), '--data-dir', dataDir);
  await refuses(/nothing was restored.*--accept-loss/, 'restore', folder, '--data-dir', target);
  assert.match((await run(['restore', folder, '--data-dir', target, '--accept-loss'])).stdout, /"restored":\["default"\]/);
});

test('a backup names the logs that lie only on other nodes', async () => {
  const { nodes } = await TestCluster.start(3);
  const { replicas } = await nodes[0]!.ask(async (client) => {
    await client.logs.create('single', { replication: 1 });
    return client.logs.describe('single');
  });
  const { dataDir } = nodes.find(({ name }) => name !== replicas[0]!.node)!;
  await until(async () => /not whole: log "single" is stored only on other nodes/.test((await run(['backup', fresh(), '--data-dir', dataDir])).stderr), 60_000);
});

test.run();
