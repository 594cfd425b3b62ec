// A backup is whole across logs: a record that moves from one to another while it runs is in one of the copies.
import { setImmediate as yieldTurn, setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../../src/client/client.ts';
import { CopyOrder } from '../../../src/node/backup/copy-order.ts';
import { linksOf, linkTo } from '../../../src/node/backup/feeds.ts';
import { ModuleStates } from '../../../src/replica/modules/states.ts';
import { NodeDisk } from '../../../src/segment/disk/node-disk.ts';
import { seriesPrefix } from '../../../src/wire/schedules/schedule-log.ts';
import { copyLogs } from '../../support/copy-logs.ts';
import { Prng } from '../../support/prng.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, temporaryFolder, until } from '../../support/sidecar.ts';

const test = suite('node/backup/order');
test.after.each(endAll);

const SEED = Number(process.env.SEED ?? 1);

/** `linksNow` is asked at each copy. Returns the names in the order of the copies, and those left unfinished. */
function play(names, linksNow) {
  const order = new CopyOrder();
  order.add(names.map((name) => ({ uid: name, name })));
  const copies = [];
  for (let log = order.next(); log !== null; log = order.next()) {
    copies.push(log.name);
    order.copied(log, linksNow(log.name));
  }
  return { copies, unfinished: order.unfinished().map(({ name }) => name) };
}

const feeding = (name, targets, progress) => ({
  incoming: [linkTo(name)],
  outgoing: targets.map(linkTo),
  progress,
});

test('with the usual names no log is copied twice', () => {
  const targets = { a: ['a.dead'], b: ['a.dead', 'b.dead'] };
  const { copies } = play(['b.dead', 'b', 'a.dead', 'a', 'c'], (name) =>
    feeding(name, targets[name] ?? [], name in targets ? 1 : 0),
  );
  assert.equal(copies, ['a', 'b', 'c', 'a.dead', 'b.dead']);
});

test('a schedule log is copied before its target, which waits for it', () => {
  const waiting = `${seriesPrefix('0123456789abcdef')}a`;
  const state = { modules: new ModuleStates(), appliedIndex: 5 };
  assert.equal(play(['a', 'b', waiting], (name) => linksOf(name, state)).copies, [waiting, 'b', 'a']);
});

test('two logs that feed each other end when they rest, and are given up when they never do', () => {
  const other = { a: ['b'], b: ['a'] };
  assert.equal(
    play(['a', 'b'], (name) => feeding(name, other[name], 7)),
    { copies: ['a', 'b', 'a'], unfinished: [] },
  );
  let progress = 0;
  const { copies, unfinished } = play(['a', 'b'], (name) => feeding(name, other[name], ++progress));
  assert.equal([copies.length, unfinished], [16, ['a']]);
});

test('records that keep moving down any chain of logs are all in some copy', () => {
  const prng = new Prng(SEED);
  for (let round = 0; round < 300; round++) {
    const names = prng.shuffle([...'abcdef']);
    const logs = names.map((name, i) => {
      const targets = names.slice(i + 1).filter(() => prng.chance(0.4));
      return {
        name,
        targets,
        progress: 0,
        records: Array.from({ length: 20 }, (_, n) => name + n),
        copy: [],
      };
    });
    const byName = (name) => logs.find((log) => log.name === name);
    const { unfinished } = play(names, (name) => {
      for (const log of logs.filter(({ targets, records }) => targets.length > 0 && records.length > 0)) {
        byName(prng.pick(log.targets)).records.push(log.records.pop());
        log.progress++;
      }
      const log = byName(name);
      log.copy = [...log.records];
      return feeding(name, log.targets, log.progress);
    });
    assert.equal(unfinished, [], `SEED=${SEED}, round ${round}`);
    assert.is(new Set(logs.flatMap(({ copy }) => copy)).size, 120, `SEED=${SEED}, round ${round}`);
  }
});

for (const [when, isEarly] of [
  ['was copied already', true],
  ['is younger than the backup', false],
]) {
  test(`a job that dies meanwhile is kept, though its dead-letter log ${when}`, async () => {
    const server = await serve();
    const client = await connect(server.address);
    const { logUid } = await client.logs.create('jobs');
    await client.produce('jobs', { value: 'pay' });
    const createGroup = () => client.groups.create('jobs', 'mail', { from: 'earliest', deadLog: 'failed' });
    if (isEarly) await createGroup();

    let dying = null;
    const die = async () => {
      await createGroup();
      const [{ token }] = await client.claim('jobs', 'mail');
      await client.settle('jobs', 'mail', { token, action: 'dead' });
      await until(async () => (await client.groups.describe('jobs', 'mail')).dead === 1);
    };
    class Source extends NodeDisk {
      async list(path) {
        if (path.includes(logUid)) dying ??= die();
        await dying;
        return super.list(path);
      }
    }
    const target = new NodeDisk(temporaryFolder(), 'heap');
    await target.makeDirectory('logs');
    const source = new Source(server.dataDir, 'heap');
    const { logs, faults } = await copyLogs({ source, target, yieldTurn, sleep }).finally(() =>
      client.close(),
    );
    assert.equal(faults, []);
    assert.equal(logs.map(({ log, nextOffset }) => `${log} ${nextOffset}`).sort(), [
      'default 0',
      'failed 1',
      'jobs 1',
    ]);
  });
}

test.run();
