// The checks for groups, jobs and results.
import assert from 'node:assert/strict';
import type { GroupSettingValues } from '../../../src/wire/groups/group-setting-table.ts';
import { toSnakeCase } from '../adapters/capability-command.ts';
import { assertFields, assertStored, type Checks, GROUP, HOUR_MS, type Session } from './session.ts';

/** The type requires every setting, so that a new one cannot be added to only one library. */
function nonDefaultSettings(log: string): GroupSettingValues {
  return {
    leaseMs: 7_000,
    maxAttempts: 3,
    delayMs: 2_000,
    maxDelayMs: 9_000,
    timeoutMs: 60_000,
    maxHeld: 5,
    maxHeldPerKey: 2,
    fair: true,
    rateLimit: 11,
    ratePerMs: 4_000,
    resultsMs: HOUR_MS,
    paused: true,
    isolation: false,
    deadLog: `${log}.failed`,
    sharesDeadLog: true,
  };
}

const CLEARED = {
  delay_ms: 0,
  timeout_ms: 0,
  max_held: 0,
  max_held_per_key: 0,
  fair: false,
  rate_limit: 0,
  results_ms: 0,
  paused: false,
  isolation: true,
};

async function failNextJobs({ admin, log }: Session, count: number, action: 'dead' | 'again'): Promise<void> {
  for (let i = 0; i < count; i++) {
    const [claim] = await admin.claim(log, GROUP, { maxWaitMs: 30_000 });
    assert.ok(claim, 'a job must be due');
    await admin.settle(log, GROUP, {
      token: claim.token,
      action,
      delayMs: action === 'again' ? HOUR_MS : undefined,
    });
    if (action === 'dead')
      await admin.groups.waitForJob(log, GROUP, claim.record.offset, { maxWaitMs: 30_000 });
  }
}

export const JOB_CHECKS: Checks = {
  async 'Create, alter and describe a group'(t) {
    await t.admin.logs.create(t.log);
    await t.admin.produce(t.log, { value: 'before the group' });
    const settings = { ...toSnakeCase(nonDefaultSettings(t.log)), by_key: true };
    await t.call('define_group', { settings: { ...settings, from: 'latest' } });
    await t.admin.produce(t.log, { value: 'a' });
    await assertStored(t.admin.groups.describe(t.log, GROUP), settings);
    await t.call('define_group', { settings: { by_key: true, max_attempts: 4 } });
    await t.call('describe_group', {}, { backlog: 1, settings: { ...settings, max_attempts: 4 } });
    await t.call('alter_group', { settings: CLEARED });
    await assertStored(t.admin.groups.describe(t.log, GROUP), { ...settings, max_attempts: 4, ...CLEARED });
  },

  async 'List the keys with the most jobs'(t) {
    await t.admin.logs.create(t.log);
    await t.call('define_group', { settings: { fair: true, max_held_per_key: 1 } });
    const long = 'x'.repeat(300);
    const records = ['acme', 'acme', 'acme', long, long, undefined].map((key) => ({ key, value: 'job' }));
    await t.admin.produce(t.log, records);
    for (let i = 0; i < 3; i++) await t.admin.claim(t.log, GROUP, { maxWaitMs: 30_000, leaseMs: HOUR_MS });
    const lanes = [
      { key: 'acme', key_truncated: false, waiting: 2, running: 1 },
      { key: long.slice(0, 256), key_truncated: true, waiting: 1, running: 1 },
      { key: null, waiting: 0, running: 1 },
    ];
    await t.call('describe_group', {}, { lane_count: 3, lanes });
  },

  async 'List, purge and delete groups'(t) {
    await t.createJobs(['1', '2']);
    await t.call('list_groups', {}, { names: [GROUP] });
    await t.call('purge_group', {}, { count: 2 });
    await t.call('delete_group');
    await t.call('list_groups', {}, { names: [] });
  },

  async 'Run jobs and store their results'(t) {
    await t.createJobs(['{"total":42}']);
    await t.call('work_results');
    await assertStored(t.admin.groups.describeJob(t.log, GROUP, 0), {
      outcome: 'done',
      result: { total: 42 },
    });
  },

  async 'Describe a job, or wait for its result'(t) {
    await t.createJobs(['1']);
    const waiting = t.start('wait_job', { offset: 0 });
    await t.call('describe_job', { offset: 0 }, { outcome: null });
    await t.admin.work(t.log, GROUP, () => ['é'], { untilEmpty: true });
    const done = { outcome: 'done', result_state: 'present', result_json: '["é"]', attempts: 1 };
    assertFields(await t.response(waiting), done, 'wait_job');
    await t.call('describe_job', { offset: 0 }, done);
  },

  async 'List jobs, and cancel or run one'(t) {
    await t.createJobs(['1', '2', '3']);
    await failNextJobs(t, 3, 'again');
    await t.call('cancel_job', { offset: 0 });
    await t.call('describe_job', { offset: 0 }, { outcome: 'canceled' });
    await t.call('run_job', { offset: 1 });
    await t.admin.claim(t.log, GROUP, { maxWaitMs: 30_000 });
    await t.call('list_jobs', { state: 'held' }, { offsets: [1] });
    await t.call('list_jobs', { state: 'delayed' }, { offsets: [2] });
  },

  async 'Find jobs by key, task or error'(t) {
    await t.createJobs([]);
    await t.admin.produce(t.log, [
      { key: 'acme', value: 'a' },
      { key: 'other', value: 'b', headers: [['task', 'mail']] },
    ]);
    for (const error of ['Mailbox full', 'timeout']) {
      const [claim] = await t.admin.claim(t.log, GROUP, { maxWaitMs: 30_000 });
      await t.admin.settle(t.log, GROUP, { token: claim!.token, action: 'dead', error });
      await t.admin.groups.waitForJob(t.log, GROUP, claim!.record.offset, { maxWaitMs: 30_000 });
    }
    // These jobs need more than one page.
    const offsets = Array.from({ length: 1_001 }, (_, i) => 2 + i);
    await t.admin.produce(
      t.log,
      offsets.map(() => ({ key: 'acme', value: 'c' })),
    );
    await t.call('find_jobs', { state: 'dead', key: 'acme' }, { offsets: [0] });
    await t.call('find_jobs', { state: 'dead', task: 'mail' }, { offsets: [1] });
    await t.call('find_jobs', { state: 'dead', error: 'mail' }, { offsets: [0] });
    await t.call('find_jobs', { state: 'dead', key: 'acme', task: 'mail' }, { offsets: [] });
    await t.call('find_jobs', { state: 'waiting', key: 'acme' }, { offsets });
  },

  async 'Retry or discard a dead job'(t) {
    await t.createJobs(['1', '2', '3']);
    await failNextJobs(t, 3, 'dead');
    await t.call('retry_job', { offset: 0 });
    await t.call('discard_job', { offset: 1 });
    await t.call('describe_job', { offset: 0 }, { outcome: null });
    await t.call('describe_job', { offset: 1 }, { outcome: 'discarded' });
    await t.call('list_jobs', { state: 'dead' }, { offsets: [2] });
  },

  async 'Retry or discard all dead jobs'(t) {
    await t.createJobs(['1', '2']);
    await failNextJobs(t, 2, 'dead');
    await t.call('retry_dead', {}, { count: 2 });
    await failNextJobs(t, 2, 'dead');
    await t.call('discard_dead', {}, { count: 2 });
    await t.call('describe_job', { offset: 1 }, { outcome: 'discarded' });
  },
};
