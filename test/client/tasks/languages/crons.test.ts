// The stored crons follow the code, in each library. The crons are never due, so the tests start their runs.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Queue } from '../../../../src/client/client.ts';
import { eventually } from '../../../libraries/support.ts';
import { buildRelease, hasHistory, NO_HISTORY, RELEASES } from '../../../releases/builds.mjs';
import { type ServeOptions, temporaryFolder } from '../../../support/sidecar.ts';
import { skipUnless } from '../../../support/skip.ts';
import { start, stopAll } from '../queues.ts';

const KINDS = ['typescript', 'python', 'async'] as const;
type Kind = (typeof KINDS)[number];
type Stop = () => Promise<unknown>;
const [LOG, GROUP, JOURNAL] = ['shared', 'tasks', 'shared.tasks.steps'];
const HOUR_MS = 3_600_000;

const running: Stop[] = [];
const test = suite('client/tasks/languages/crons');
test.after.each(async () => {
  await Promise.all(running.splice(0).map((stop) => stop()));
  await stopAll();
});

/** Starts a release that declares these crons. crons.py is its twin. */
function launch(address: string, kind: Kind, mode: 'work' | 'setup', names: string[], Class = Queue): Stop {
  if (kind !== 'typescript') {
    const env = { PATH: process.env.PATH, PYTHONPATH: resolve('clients/python'), SIDELOG_TO: address };
    const args = [String(Date.now()), kind === 'async' && mode === 'work' ? kind : mode, ...names];
    const child = spawn('python3', ['-B', 'test/client/tasks/languages/crons.py', ...args], { env });
    const exited = once(child, 'exit');
    return async () => {
      child.stdin.end();
      assert.is((await exited)[0], 0);
    };
  }
  const queue = new Class(LOG, { connection: address, resultsMs: 600_000, delayMs: 1 });
  const task = queue.task('bill', (name: string, job) => [kind, name, 'sidelog-task-cron' in job.headers]);
  for (const name of names)
    task.cron({ name, expression: '0 3 29 2 *', zone: 'Europe/Berlin', input: name, key: name });
  const ended = mode === 'work' ? queue.work({ onError() {} }) : queue.setup();
  return () => Promise.all([ended, queue.close()]);
}

async function deployment(options: ServeOptions = {}) {
  const { server, client } = await start(options);
  const job = (offset: number) => client.groups.describeJob(LOG, GROUP, offset);
  const keyOf = async (name: string) => `cron/${(await client.logs.describe(LOG)).logUid}/${name}`;
  const marks = async () => {
    const crons = await client.cron.list(LOG, { records: true }).catch(() => []);
    const markOf = ({ headers }) => String(new Map(headers).get('sidelog-task-cron') ?? 'none');
    return crons.map(({ name, record }) => `${name}:${markOf(record!)}`).join(' ');
  };
  const progress = async (name: string) => {
    const { records } = await client.fetchKey(JOURNAL, await keyOf(name), { from: 'earliest', last: true });
    return JSON.parse(String(records[0]?.value ?? '{}'));
  };
  /** Ends the snoozes, until the condition holds. */
  const hurry = (condition: () => Promise<unknown>) =>
    eventually(async () => {
      await client.groups.runJobs(LOG, GROUP, await client.groups.findJobs(LOG, GROUP, { state: 'delayed' }));
      return condition();
    });
  return {
    server,
    client,
    job,
    marks,
    progress,
    hurry,
    setup: (kind: Kind, ...names: string[]) => launch(server.address, kind, 'setup', names)(),
    work(kind: Kind, ...names: string[]): Stop {
      running.push(launch(server.address, kind, 'work', names));
      return running.at(-1)!;
    },
    run: async (name: string) => (await client.cron.run(LOG, name)).offset,
    untilMarks: (expected: string) => eventually(async () => (await marks()) === expected),
    untilCounted: (name: string, offset: number) =>
      eventually(async () => (await progress(name)).offset === offset),
    async resultOf(offset: number) {
      await hurry(async () => (await job(offset)).outcome !== null);
      return (await job(offset)).result;
    },
    /** Stores the progress that most of an hour of snoozing leaves. */
    async skipAnHour(name: string) {
      const value = JSON.stringify({ ...(await progress(name)), snoozedMs: HOUR_MS - 2_000 });
      await client.produce(JOURNAL, { key: await keyOf(name), value });
    },
  };
}

for (const kind of KINDS) {
  const language = kind === 'typescript' ? kind : 'python';

  test(`${kind}: a renamed cron is retired, and deleted after an hour of snoozing`, async () => {
    const app = await deployment();
    await app.setup(kind, 'old');
    const unmarked = { value: '"manual"', headers: [['task', 'bill'] as const] };
    await app.client.cron.set(LOG, 'manual', unmarked, { expression: '0 3 29 2 *' });
    const [definition, backlog] = [await app.client.cron.get(LOG, 'old'), await app.run('old')];
    const stop = app.work(kind, 'new');
    await app.untilMarks('manual:none new:active old:retired/1');
    const retired = await app.client.cron.get(LOG, 'old');
    assert.equal([retired!.zone, retired!.nextDue], [definition!.zone, definition!.nextDue]);
    assert.equal(await app.resultOf(backlog), [language, 'old', false]);
    assert.equal(await app.resultOf(await app.run('manual')), [language, 'manual', false]);

    const runs = [await app.run('old'), await app.run('old')];
    await app.hurry(async () => (await app.progress('old')).snoozedMs >= 3_000);
    await stop();
    assert.equal([(await app.job(runs[0])).outcome, (await app.job(runs[1])).outcome], [null, null]);
    await app.skipAnHour('old');
    app.work(kind, 'new');
    for (const offset of runs) await app.hurry(async () => (await app.job(offset)).outcome === 'canceled');
    assert.is(await app.marks(), 'manual:none new:active');
  });

  test(`${kind}: after a canary is withdrawn, only the cron of the remaining workers runs`, async () => {
    const app = await deployment();
    app.work(kind, 'old');
    await app.untilMarks('old:active');
    const stopCanary = app.work(kind, 'new');
    await app.untilMarks('new:active old:retired/0');
    await stopCanary();
    const [kept, withdrawn] = [await app.run('old'), await app.run('new')];
    assert.equal(await app.resultOf(kept), [language, 'old', false]);
    await app.untilCounted('new', withdrawn);
    assert.is(await app.marks(), `new:retired/${withdrawn} old:retired/0`);

    await app.client.cron.delete(LOG, 'old');
    await app.untilMarks(`new:retired/${withdrawn} old:retired/0`);
    assert.equal(await app.resultOf(await app.run('old')), [language, 'old', false]);
    app.work(kind, 'old');
    await app.untilMarks(`new:retired/${withdrawn} old:active`);
    assert.is((await app.job(withdrawn)).outcome, null);
  });
}

for (const kind of ['typescript', 'python'] as const) {
  test(`${kind}: if workers may not delete a cron, its runs die and the next setup deletes it`, async () => {
    const first = await deployment();
    await first.setup(kind, 'old');
    await first.setup(kind);
    const offset = await first.run('old');
    await first.skipAnHour('old');
    await first.setup(kind);
    assert.is(await first.marks(), 'old:retired/0');
    await first.server.end();

    const { dataDir } = first.server;
    const policy = `${temporaryFolder()}/policy.csv`;
    writeFileSync(policy, 'p, local, shared*, produce\np, local, shared*, consume\n');
    const limited = await deployment({ dataDir, args: ['--policy', policy] });
    const stop = limited.work(kind);
    await eventually(async () => (await limited.job(offset)).outcome === 'dead');
    assert.match((await limited.job(offset)).error, 'call queue.setup()');
    await stop();
    await limited.server.end();

    const last = await deployment({ dataDir });
    await last.setup(kind);
    assert.is(await last.marks(), '');
  });

  test(`${kind}: a run's age does not count, and a finished run restarts the hour`, async () => {
    const app = await deployment();
    await app.setup(kind, 'old');
    await app.setup(kind);
    const first = await app.run('old');
    const { now } = Date;
    Date.now = () => now() + 2 * HOUR_MS;
    try {
      const stop = app.work(kind);
      await app.untilCounted('old', first);
      await stop();
    } finally {
      Date.now = now;
    }
    await app.skipAnHour('old');
    await app.client.groups.cancelJob(LOG, GROUP, first);
    app.work(kind);
    await app.untilCounted('old', await app.run('old'));
    assert.ok((await app.progress('old')).snoozedMs < 60_000);
    assert.is(await app.marks(), 'old:retired/0');
  });
}

test('Python and TypeScript workers with different crons on one queue each run their own', async () => {
  const app = await deployment();
  app.work('typescript', 'ts');
  await app.untilMarks('ts:active');
  app.work('python', 'py');
  await app.untilMarks('py:active ts:retired/0');
  for (const name of ['ts', 'ts', 'py', 'py', 'ts', 'py']) {
    const language = name === 'ts' ? 'typescript' : 'python';
    assert.equal(await app.resultOf(await app.run(name)), [language, name, false]);
  }
  assert.match(await app.marks(), /^py:\S+ ts:retired\/0$/);
});

test('the crons of 0.10 are marked only if they are declared, and 0.10 runs marked ones', async () => {
  if (!skipUnless(hasHistory(), NO_HISTORY)) return;
  const release = buildRelease(RELEASES.find(({ version }) => version === '0.10.0').commit);
  const old = createRequire(import.meta.url)(`${release}/dist/sidelog.cjs`);
  const app = await deployment();
  running.push(launch(app.server.address, 'typescript', 'work', ['kept', 'orphan'], old.Queue));
  await app.untilMarks('kept:none orphan:none');
  await app.setup('python', 'kept');
  assert.is(await app.marks(), 'kept:active orphan:none');
  await app.setup('typescript');
  assert.is(await app.marks(), 'kept:retired/0 orphan:none');
  assert.equal(await app.resultOf(await app.run('kept')), ['typescript', 'kept', true]);
});

test.run();
