// `sidelog position seek`, and the warnings of `position put`.
import { setTimeout as sleep } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { POSITIONS_MAX } from '../../src/wire/limits.ts';
import { compactedFor, fetchCompacted, recordsOf, TOPIC, textOf } from '../kafka/compaction/support.ts';
import { commit, committed, joinGroup, nonMember } from '../kafka/support/groups.ts';
import { connectTo, createTopic } from '../kafka/support/server.ts';
import { TopicUser } from '../serve/topics/support.ts';
import { withClient } from '../support/clients.ts';
import { serve } from '../support/in-process.ts';
import { endAll, type Server, until } from '../support/sidecar.ts';

const test = suite('cli/position-seek');
let server: Server;
let user: TopicUser;

test.before(async () => {
  server = await serve({ args: ['--kafka'] });
  user = new TopicUser(server);
});
test.after(endAll);

/** Each row is `previous>offset result`. */
async function seek(line: string, expectedCode = 0): Promise<{ rows: string[]; stderr: string }> {
  const { code, stdout, stderr } = await user.run(`position seek ${line}`);
  assert.is(code, expectedCode, stderr);
  const rows = (stdout.match(/.+/g) ?? []).map((text) => JSON.parse(text));
  return { rows: rows.map(({ previous, offset, result }) => `${previous}>${offset} ${result}`), stderr };
}

const undoOf = (stderr: string): string => /run: sidelog position seek (.*)/.exec(stderr)![1]!;

async function offsets(log: string, name: string): Promise<unknown[]> {
  return (await user.json(`position list ${log} ${name}`)).map(({ offset }) => offset);
}

/** Returns a time after all records so far, and not after any later one. */
async function nextTime(): Promise<number> {
  const now = async (): Promise<number> =>
    Number((await fetch(`http://${server.address}/livez`)).headers.get('sidelog-time'));
  const timeMs = (await now()) + 1;
  await until(async () => (await now()) >= timeMs);
  return timeMs;
}

test('a topic moves to a time, the start or the end, and the printed command undoes that', async () => {
  await user.fill('orders', 3);
  const timeMs = await nextTime();
  await user.lines('produce orders.p1 new');
  await user.lines('position put orders.p1 billing 2');
  const preview = await seek(`orders billing ${timeMs} --dry-run`);
  assert.equal(preview.rows, ['null>1 dry run', '2>1 dry run', 'null>1 dry run']);
  assert.match(preview.stderr, 'earlier records in orders.p0, orders.p2, and skips them');
  assert.equal(await offsets('orders', 'billing'), [2]);

  const moved = await seek(`orders billing ${new Date(timeMs).toISOString()}`);
  assert.equal(await user.lines('consume orders --position billing'), ['new']);
  await seek(undoOf(moved.stderr));
  assert.equal(await offsets('orders', 'billing'), [2]);
  assert.equal((await seek('orders billing end')).rows, ['null>1 moved', '2>2 unchanged', 'null>1 moved']);
  assert.equal((await seek('orders.p1 billing 1')).rows, ['2>1 moved']);
  await seek('orders billing start');
  assert.equal(await offsets('orders', 'billing'), [0, 0, 0]);
  await seek('orders billing none');
  assert.equal(await offsets('orders', 'billing'), []);
});

test('a time outside the log means its start or its end, with a warning', async () => {
  await user.grow('trimmed', 2);
  await user.lines('log trim trimmed.p0 end');
  const early = await seek('trimmed reader 1h');
  assert.equal(early.rows, ['null>1 moved', 'null>0 moved']);
  assert.match(early.stderr, 'may have been deleted from trimmed.p0, so');
  const late = await seek('trimmed reader 2999-01-01');
  assert.equal(late.rows, ['1>1 unchanged', '0>1 moved']);
  assert.match(late.stderr, 'is in the future');
  assert.match((await seek('trimmed reader 0=0')).stderr, 'below the start of trimmed.p0');
  assert.is((await user.http('GET', 'logs/trimmed/kafka-offsets')).status, 400);
  assert.is((await user.http('PUT', 'logs/trimmed/kafka-offsets/reader', { offset: 0 })).status, 400);
  assert.is((await user.http('PUT', 'logs/trimmed.p1/kafka-offsets/reader', { offset: 2 })).status, 409);
});

test('an invalid target moves no partition', async () => {
  await user.fill('strict', 2);
  assert.match((await seek('strict reader 1', 2)).stderr, 'has its own offsets');
  assert.match((await seek('strict reader soon', 2)).stderr, 'WHERE must be start, end');
  assert.match((await seek('strict reader 0=1,0=0', 2)).stderr, 'partition 0 only once');
  assert.match((await seek('strict reader 0=1,2=0', 1)).stderr, 'has no partition 2');
  assert.match(
    (await seek('strict reader 0=1,1=2', 1)).stderr,
    'nothing was moved: offset 2 is beyond the end',
  );
  assert.equal(await offsets('strict', 'reader'), []);
});

test('seek asks about a running Kafka group, and put warns without changing its output', async () => {
  await user.fill('running', 2);
  const kafka = await connectTo(server);
  assert.is(await commit(kafka, await joinGroup(kafka, 'billing', ['running']), 'running', 1), 0);
  assert.match((await seek('running billing start', 1)).stderr, /1 running member.*add --yes/);
  assert.match((await seek('running billing start --dry-run')).stderr, '1 running member');
  assert.equal(await offsets('running', 'billing'), [1, null]);
  assert.match((await seek('running billing start --yes')).stderr, '1 running member');
  assert.is((await committed(kafka, 'billing', 'running')).offset, 0);

  const put = await user.run('position put running.p0 billing 1');
  assert.equal([put.code, put.stdout], [0, '{"log":"running.p0","name":"billing","offset":1}\n']);
  assert.match(put.stderr, '1 running member');
});

test('a new name gets a warning, and an existing one none', async () => {
  const stderrOf = async (line: string): Promise<string> =>
    (await user.run(`position put default ${line}`)).stderr;
  assert.is(await stderrOf('billing 0 --expected 0'), '');
  assert.is(await stderrOf('billing 0'), '');
  assert.match((await seek('default biling end --dry-run')).stderr, /new position.*did you mean billing\?/);
  assert.match(await stderrOf('biling 0'), /new position.*did you mean billing\?/);
});

test('a move that lets drop-read delete records needs --yes, and a rewind does not', async () => {
  await user.fill('buffer', 2);
  await seek('buffer shipper end');
  await seek('buffer slow start');
  await user.lines('log buffer buffer --drop-read --yes');
  for (const where of ['end', 'none'])
    assert.match((await seek(`buffer slow ${where}`, 1)).stderr, /permanently delete.*add --yes/);
  assert.equal(await offsets('buffer', 'slow'), [0, 0]);
  assert.equal((await seek('buffer shipper start')).rows, ['1>0 moved', '1>0 moved']);
  assert.equal((await seek('buffer slow end --yes')).rows, ['0>1 moved', '0>1 moved']);
});

test('after a failure in one partition, the output says what has moved and how to undo it', async () => {
  await user.fill('crowded', 3);
  await user.lines('position put crowded.p0 billing 1');
  await withClient(server.address, async ({ positions }) => {
    for (let at = 0; at < POSITIONS_MAX; at += 500)
      await Promise.all(Array.from({ length: 500 }, (_, i) => positions.put('crowded.p1', `r${at + i}`, 0)));
  });
  const { rows, stderr } = await seek('crowded billing start', 1);
  assert.equal(rows, ['1>0 moved', 'null>0 not moved', 'null>0 not moved']);
  assert.match(stderr, /moved in crowded\.p0\n.*the position in crowded\.p1 was not moved: /);
  assert.is(undoOf(stderr), 'crowded billing 0=1');
  assert.equal(await offsets('crowded', 'billing'), [0]);
});

test("in a compacted topic, a Kafka group gets Kafka's offsets, and another reader the log's", async () => {
  const kafka = await connectTo(server);
  assert.is((await createTopic(kafka, { name: TOPIC, configs: compactedFor(3_600_000) })).error, 0);
  await kafka.produce(TOPIC, recordsOf([...Array(8).fill('a=1'), 'b=1']));
  const timeMs = await nextTime();
  await kafka.produce(TOPIC, recordsOf(['a=2', 'c=1']));
  assert.is(await commit(kafka, nonMember('app'), TOPIC, 11), 0);
  // Both batches must expire together. After a pass over the first alone, no garbage would be left for a second pass.
  await sleep(1_200);
  await user.lines(`log alter ${TOPIC} --retain-time 1s --yes`);
  await until(async () => ((await user.http('GET', `logs/${TOPIC}`))['logStart'] as number) >= 11);

  assert.equal((await seek(`${TOPIC} app ${timeMs}`)).rows, ['11>9 moved']);
  assert.is(textOf((await fetchCompacted(kafka, 9)).records), '9:a=2 10:c=1');
  assert.equal((await seek(`${TOPIC} app start`)).rows, ['9>0 moved']);
  const [listed] = await user.json(`position list ${TOPIC}`);
  assert.equal([listed!['lag'], listed!['lost']], [11, 0], 'the position still belongs to a Kafka group');
  assert.equal((await seek(`${TOPIC} app now`)).rows, ['0>11 moved']);

  const other = await seek(`${TOPIC} other start --dry-run`);
  assert.not.equal(other.rows, ['null>0 dry run']);
  assert.match(other.stderr, 'add --kafka');
  assert.equal((await seek(`${TOPIC} other start --kafka`)).rows, ['null>0 moved']);
});

test.run();
