// One simulation run of tasks: jobs, retention and restores on simulated time. Faults stop before the end.
import { setImmediate } from 'node:timers/promises';
import { Prng } from '../../support/prng.ts';
import { Attempt, FREEZE_MS_MAX } from './attempt.ts';
import { randomProgram } from './model.ts';
import { readOutput } from './reader.ts';
import { Server } from './server.ts';

const FAULTS_UNTIL_MS = 8000;
const END_MS = 30_000;
const TICK_MS = 50;
/** An attempt cannot notice a successor whose mark has expired, so the retention exceeds every freeze. */
const SHORT_RETENTION_MS = FREEZE_MS_MAX + 500;

class World {
  nowMs = 0;
  violation = null;
  counts = {};
  idempotencyKeys = new Map();
  #timers = [];
  #backup = null;
  /** With 0, expired records remain until an attempt is reading them. */
  #trimsPerTick;

  constructor(seed) {
    this.random = new Prng(seed);
    this.server = new Server(this.random);
    this.retainMs = this.random.pick([SHORT_RETENTION_MS, SHORT_RETENTION_MS, Infinity]);
    this.#trimsPerTick = this.random.pick([0, 0.5]);
  }

  async run() {
    void this.#serve();
    while (this.violation === null && this.#timers[0]?.atMs < END_MS) {
      const { atMs, wake } = this.#timers.shift();
      this.nowMs = atMs;
      wake();
      await setImmediate();
    }
    if (this.#hasOpenJobs() || this.counts.readers !== this.counts['ended readers'])
      this.report('progress: a job or a reader has not ended');
  }

  sleep(ms) {
    const atMs = this.nowMs + ms;
    const index = this.#timers.findLastIndex((timer) => timer.atMs <= atMs) + 1;
    return new Promise((wake) => this.#timers.splice(index, 0, { atMs, wake }));
  }

  sleepUpTo(ms) {
    return this.sleep(this.random.between(1, ms));
  }

  count(name) {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
    return this.counts[name];
  }

  /** Decides whether an event happens now, and counts it. */
  fault(name, probability) {
    const happens = this.nowMs < FAULTS_UNTIL_MS && this.random.chance(probability);
    if (happens) this.count(name);
    return happens;
  }

  report(violation) {
    this.violation ??= violation;
  }

  maybeTrim(probability) {
    if (this.fault('trims', probability))
      this.server.trim(this.nowMs - this.retainMs, this.random.between(1, 20));
  }

  mayHaveExpired(server, job) {
    return server.logStart > 0 && this.nowMs - job.appendTime >= this.retainMs;
  }

  #hasOpenJobs() {
    return this.server.jobs.some(({ outcome }) => outcome === null);
  }

  async #serve() {
    while (this.nowMs < FAULTS_UNTIL_MS || this.#hasOpenJobs()) {
      await this.sleep(TICK_MS);
      if (this.fault('jobs', 0.04)) this.#enqueue();
      this.maybeTrim(this.#trimsPerTick);
      if (this.fault('backups', 0.01)) this.#backup = this.server.backUp(this.random);
      if (this.#backup !== null && this.fault('restores', 0.015)) this.#restore();
      for (const job of this.server.jobs) this.#dispatch(job);
    }
  }

  #enqueue() {
    const job = {
      number: this.counts.jobs,
      offset: this.server.jobs.length,
      appendTime: this.nowMs,
      dueMs: 0,
      program: randomProgram(this.random),
      readsSignalFirst: this.random.chance(0.2),
      snoozeRate: this.random.pick([0, 0.5, 0.95]),
      attempts: 0,
      steps: new Map(),
      holder: null,
      outcome: null,
    };
    this.server.jobs.push(job);
    this.#startReaders(job);
  }

  #dispatch(job) {
    if (job.outcome === 'dead' && this.fault('retries of dead jobs', 0.03)) job.outcome = null;
    if (job.outcome === null && job.holder !== null && this.fault('cancels', 0.01)) {
      job.outcome = 'canceled';
      job.canceledMs = this.nowMs;
    }
    if (job.outcome !== null || job.holder !== null || job.dueMs > this.nowMs) return;
    if (this.fault('long delays', 0.1)) job.dueMs = this.nowMs + this.random.between(1000, 3000);
    else void new Attempt(this, job).run();
  }

  #restore() {
    this.server.isReplaced = true;
    this.server = this.#backup;
    this.#backup = null;
    for (const job of this.server.jobs) if (job.outcome === null) this.#startReaders(job);
  }

  /** One reader follows the job from the start, and the others begin later. */
  #startReaders(job) {
    const { server } = this;
    for (const delayMs of [1, 3000, 4000]) {
      this.count('readers');
      this.sleepUpTo(delayMs)
        .then(() => readOutput(this, server, job))
        .then(() => this.count('ended readers'));
    }
  }
}

/** Resolves with the first violation or null, and with how often each event happened. */
export async function runWorld(seed) {
  const world = new World(seed);
  await world.run();
  return { violation: world.violation, counts: world.counts };
}
