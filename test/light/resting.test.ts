// A node with nothing to do sleeps until its next deadline, and misses none for that.
import { setTimeout as delay } from 'node:timers/promises';
import { groupCalls } from '../features/groups/calls.ts';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { RAFT_DEFAULTS } from '../../src/raft/settings.ts';
import { Turn } from '../../src/tls/turn.ts';
import { buildBatch } from '../../src/wire/batch.ts';
import { NONE } from '../../src/wire/limits.ts';
import { Durability } from '../../src/wire/ops.ts';
import { IdleVerdict, IdleWatch } from '../../src/wire/session/life.ts';
import { DEFAULT_SETTINGS } from '../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../src/wire/streams/stream.ts';
import { REST_MS_MAX, TICK_MS, Ticker } from '../../src/wiring/ticker.ts';
import { Installation, Stage } from '../sim/delivery/stage.ts';
import { Story } from '../sim/story.ts';
import { endAll, freePort, serve, until } from '../support/sidecar.ts';

const test = suite('light/resting');
test.after.each(endAll);

/** A ticker whose timer and turns are run by hand. Its ticks have a turn of their own, as a node's have. */
class Bench {
  nowMs = 0;
  dueMs = Number.POSITIVE_INFINITY;
  readonly ticks: number[] = [];
  readonly timers = new Set<{ atMs: number; task: () => void }>();
  readonly #soon: (() => void)[] = [];
  readonly turn = new Turn((task) => this.#soon.push(task));
  readonly ticker = new Ticker({
    turn: this.turn,
    monotonicMs: () => this.nowMs,
    after: (ms, task) => {
      const timer = { atMs: this.nowMs + ms, task };
      this.timers.add(timer);
      return () => this.timers.delete(timer);
    },
    afterInput: (task) => this.#soon.push(task),
    tick: () => {
      this.ticks.push(this.nowMs);
      this.turn.defer(() => {});
    },
    dueMs: () => this.dueMs,
  });

  /** Returns the times of the ticks until then. */
  runUntil(untilMs: number): number[] {
    for (;;) {
      while (this.#soon.length > 0) this.#soon.shift()!();
      assert.ok(this.timers.size <= 1, 'one timer at a time');
      const [timer] = this.timers;
      if (timer === undefined || timer.atMs > untilMs) break;
      this.timers.delete(timer);
      this.nowMs = timer.atMs;
      timer.task();
    }
    this.nowMs = untilMs;
    return this.ticks.splice(0);
  }
}

test('without a deadline there is a tick a second, and with one no tick before it', () => {
  const bench = new Bench();
  assert.equal(bench.runUntil(2000), [TICK_MS, TICK_MS + REST_MS_MAX]);
  bench.dueMs = 2700;
  assert.equal(bench.runUntil(2700), [TICK_MS + 2 * REST_MS_MAX, 2700]);
  assert.equal(bench.runUntil(2800), [2750, 2800], 'what is overdue is busy');
});

test('work ends a rest, and never puts off a tick that is nearer', () => {
  const bench = new Bench();
  bench.runUntil(300);
  bench.dueMs = 520;
  bench.turn.defer(() => {});
  assert.equal(bench.runUntil(500), [350]);
  bench.turn.defer(() => {});
  assert.equal(bench.runUntil(520), [520]);
});

test('a ticker that was stopped leaves no timer, whatever work follows', () => {
  const bench = new Bench();
  bench.runUntil(300);
  bench.ticker.stop();
  bench.turn.defer(() => {});
  assert.equal(bench.runUntil(5000), []);
});

test('a silent connection is due exactly when its watch has a verdict', () => {
  const watch = new IdleWatch(0);
  watch.start(5000);
  watch.touch(100);
  for (const verdict of [IdleVerdict.PING, IdleVerdict.OVER]) {
    const { dueMs } = watch;
    assert.is(watch.tick(dueMs - 1, true), IdleVerdict.NOTHING);
    assert.is(watch.tick(dueMs, true), verdict);
  }
});

async function singleNode(settings = DEFAULT_SETTINGS) {
  const stage = new Stage(1, null);
  const simulated = new Installation(stage, 'n', 1).nodes[0]!;
  simulated.start();
  await stage.pass(5);
  const finish = <T>(work: Promise<T>): Promise<T> => stage.finish(work, () => 'a request got no answer');
  const logs = simulated.service!.open({ name: 'app', mechanism: 'certificate', admin: true });
  await finish(logs.create('jobs', settings));
  await stage.pass(3);
  return { stage, finish, logs, node: simulated.node!, deadlines: simulated.service!.parts.deadlines };
}

const JOBS = { log: 'jobs' };
const append = () => ({
  batch: buildBatch([{ value: Buffer.from('a') }]),
  note: NO_NOTE,
  expectedOffset: NONE,
});

test('a log that syncs at intervals keeps its node busy until its records are synced', async () => {
  const settings = { ...DEFAULT_SETTINGS, durability: Durability.INTERVAL, intervalMs: 20_000 };
  const { stage, finish, logs, node } = await singleNode(settings);
  await stage.pass(25);
  assert.not(node.isBusy);
  await finish(logs.append(JOBS, append()));
  await stage.pass(1);
  assert.ok(node.isBusy);
  await stage.pass(25);
  assert.not(node.isBusy);
});

test('a worker that waits leaves its node at rest until the wait ends, and a lease keeps it busy', async () => {
  const { stage, finish, logs, node, deadlines } = await singleNode();
  const mail = groupCalls(logs, JOBS.log, 'mail');
  await finish(mail.create({}));
  const claiming = mail.claim({ waitMs: 20_000 });
  await stage.pass(5);
  assert.not(node.isBusy);
  const leftMs = deadlines.dueMs - node.context.clock.monotonicMs();
  assert.ok(leftMs > 14_000 && leftMs <= 15_100, `${leftMs} ms are left`);
  await finish(logs.append(JOBS, append()));
  await finish(claiming);
  await stage.pass(2);
  assert.ok(node.isBusy);
});

test('a node of a cluster is busy only while one of its Raft groups is awake', async () => {
  const story = await new Story(3).start();
  const busyCount = () => story.nodes.filter(({ node }) => node!.isBusy).length;
  await story.pass(30);
  assert.is(busyCount(), 0);
  await story.produce(story.nodes[0]!, 'default', 'a');
  await story.pass(0.02);
  assert.is(busyCount(), 3);
});

test('an idle cluster replaces a silent leader within the longest election timeout', async () => {
  const story = await new Story(3).start();
  const times = [];
  for (let round = 0; round < 9; round++) {
    await story.pass(5.011);
    const leader = story.leaderOf('default')!;
    const beganUs = story.scheduler.nowUs;
    story.cutOff(leader);
    await story.until(() => (story.leaderOf('default') ?? leader) !== leader);
    times.push((story.scheduler.nowUs - beganUs) / 1000);
    story.network.heal();
  }
  // A split vote takes a second timeout, so this checks the median.
  assert.ok(times.sort((a, b) => a - b)[4]! < RAFT_DEFAULTS.electionMaxMs, times.join());
});

test('a real server rests beside a forward, a waiting worker and a record for tomorrow', async () => {
  const { address } = await serve({ args: ['--forward', `out=http://127.0.0.1:${await freePort()}`] });
  const client = await connect(address);
  await client.logs.create('jobs');
  await client.groups.create('jobs', 'mail');
  await fetch(`http://${address}/v1/logs/jobs/records?after=1d`, { method: 'POST', body: 'later\n' });
  const claiming = client.claim('jobs', 'mail', { maxWaitMs: 60_000 }).catch(() => []);
  const ticks = async (): Promise<number> => {
    const text = await (await fetch(`http://${address}/metrics`)).text();
    return Number(/^sidelog_event_loop_delay_seconds_count (\d+)/m.exec(text)![1]);
  };
  // A slow machine only makes fewer ticks. Without rests there are thirty.
  await until(async () => {
    const before = await ticks();
    await delay(1500);
    return (await ticks()) - before <= 8;
  }, 40_000);
  await client.produce('jobs', [{ value: 'now' }]);
  assert.is((await claiming).length, 1);
  await client.close();
});

test.run();
