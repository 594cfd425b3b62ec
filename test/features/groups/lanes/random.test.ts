// Random requests to a group whose fairness settings change, checked against a list of its jobs.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JobOutcome } from '../../../../src/wire/groups/job-outcomes.ts';
import { JobAction } from '../../../../src/wire/groups/jobs.ts';
import { Prng, testSeed } from '../../../support/prng.ts';
import { AGAIN, DEAD, DONE, OK, ok, RELEASE, replicaOf, textOf } from '../support.ts';
import { Queue } from './support.ts';

const test = suite('groups/lanes/random');
const HOUR_MS = 3_600_000;

class Run {
  /** A job's state is 'waiting', 'held', 'delayed' or its outcome. */
  jobs = [];
  settings = { fair: true, maxHeldPerKey: 0 };

  constructor(prng, queue, byKey) {
    Object.assign(this, { prng, queue, byKey });
  }

  oneOf(items) {
    return items.length === 0 ? undefined : items[this.prng.next(items.length)];
  }

  inState(...states) {
    return this.jobs.filter(({ state }) => states.includes(state));
  }

  /** A row that was opened while the group did not track keys counts toward no key. */
  keyOf(job) {
    const { fair, maxHeldPerKey } = this.settings;
    return job.rowKey ?? (this.byKey || fair || maxHeldPerKey > 0 ? job.key : '');
  }

  eligible() {
    const open = this.inState('waiting', 'held', 'delayed');
    const limit = this.byKey ? 1 : this.settings.maxHeldPerKey || Infinity;
    return this.inState('waiting').filter((job) => {
      const same = open.filter((other) => this.keyOf(other) === this.keyOf(job));
      const hasRoom = same.filter(({ state }) => state === 'held').length < limit;
      return this.keyOf(job) === '' || (hasRoom && (!this.byKey || same[0] === job));
    });
  }

  async produce() {
    const texts = [];
    for (let left = 1 + this.prng.next(20), key = 'a:'; left > 0; left--) {
      if (this.prng.chance(0.4)) key = this.oneOf(['', 'a:', 'b:', 'c:', 'd:', 'e:']);
      texts.push(`${key}${this.jobs.length}`);
      this.jobs.push({ offset: this.jobs.length, key, state: 'waiting' });
    }
    await this.queue.produce(texts);
  }

  async claim() {
    const records = await this.queue.worker.claim(1 + this.prng.next(6));
    if (records.length === 0) assert.equal(this.eligible(), []);
    for (const record of records) {
      const job = this.jobs[record.offset];
      const eligible = this.eligible();
      assert.is(textOf(record), `${job.key}${job.offset}`);
      assert.ok(eligible.includes(job), `job ${job.offset} may start`);
      const competes = (other) => !other.record && (!this.settings.fair || other.key === job.key);
      if (!job.record) assert.is(eligible.find(competes).offset, job.offset);
      Object.assign(job, { state: 'held', record, rowKey: this.keyOf(job) });
    }
  }

  async settle() {
    for (const job of this.inState('held').filter(() => this.prng.chance(0.5))) {
      const action = this.oneOf([DONE, DONE, DONE, AGAIN, RELEASE, DEAD]);
      const fields = action === AGAIN ? { delayMs: HOUR_MS } : {};
      assert.equal(await this.queue.worker.settle([job.record], action, fields), [OK]);
      const states = { [AGAIN]: 'delayed', [RELEASE]: 'waiting', [DEAD]: JobOutcome.DEAD };
      job.state = action === DONE ? JobOutcome.DONE : (job.ending ?? states[action]);
    }
  }

  async change(states, action, update) {
    const job = this.oneOf(this.inState(...states));
    if (job === undefined) return;
    await this.queue.operator.do('changeJob', job, action);
    update(job);
  }

  wake() {
    return this.change(['delayed'], JobAction.RUN, (job) => Object.assign(job, { state: 'waiting' }));
  }

  cancel() {
    return this.change(['waiting', 'held', 'delayed'], JobAction.CANCEL, markCanceled);
  }

  retry() {
    return this.change([JobOutcome.DEAD], JobAction.RETRY, (job) => {
      Object.assign(job, { state: 'waiting', isRetried: true, rowKey: this.keyOf({ key: job.key }) });
    });
  }

  async purge() {
    await this.queue.operator.do('purge');
    this.inState('waiting', 'held', 'delayed').forEach(markCanceled);
  }

  async trim() {
    ok(await this.queue.worker.client.trim('jobs', this.prng.next(this.jobs.length + 1)));
    const below = replicaOf(this.queue.world).logStart;
    for (const job of this.inState('waiting', 'held', 'delayed')) {
      if (job.offset >= below || job.isRetried) continue;
      if (job.state === 'held' && job.rowKey !== '') job.ending ??= JobOutcome.LOST;
      else job.state = JobOutcome.LOST;
    }
  }

  async alter() {
    this.settings = { fair: this.prng.chance(0.5), maxHeldPerKey: this.prng.next(3) };
    await this.queue.operator.do('alter', this.settings);
  }

  restart() {
    return this.queue.restart(this.oneOf(['restart', 'crash']));
  }

  async check() {
    const { backlog, lowestOffset } = await this.queue.describe();
    const open = this.inState('waiting', 'held', 'delayed');
    assert.is(backlog, open.length);
    assert.ok(open.every(({ offset, isRetried }) => isRetried || offset >= lowestOffset));
    for (const job of [this.oneOf(this.jobs), this.oneOf(open)].filter(Boolean)) {
      assert.is(await this.queue.outcomeOf(job.offset), open.includes(job) ? JobOutcome.NONE : job.state);
    }
  }
}

function markCanceled(job) {
  job[job.state === 'held' ? 'ending' : 'state'] = JobOutcome.CANCELED;
}

const WEIGHTS = {
  produce: 8,
  claim: 30,
  settle: 15,
  wake: 6,
  cancel: 6,
  retry: 3,
  purge: 1,
  trim: 3,
  alter: 4,
  restart: 2,
  check: 10,
};
const STEPS = Object.entries(WEIGHTS).flatMap(([step, weight]) => Array(weight).fill(step));

for (const byKey of [false, true]) {
  test(`claims obey order and limits, and every status is true (byKey: ${byKey})`, async () => {
    const prng = new Prng(testSeed('lanes'));
    const queue = await Queue.start({ byKey, fair: true, leaseMs: HOUR_MS, maxAttempts: 1_000 });
    const run = new Run(prng, queue, byKey);
    for (let left = 600; left > 0; left--) await run[run.oneOf(STEPS)]();
  });
}

test.run();
