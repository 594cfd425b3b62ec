// The TypeScript adapter's commands for the capability checks: see ../capabilities/README.md.
import type { Client, GroupChanges, JobStatus, LogRecord, LogSettings } from '../../../src/client/client.ts';
import { stringifyExactly, withExactIntegers } from '../../../src/client/json.ts';
import type { CapabilityCommand } from './capability-command.ts';

function jobResponse({ result, outcome, attempts, resultState }: JobStatus): object {
  return { outcome, attempts, resultState, resultJson: stringifyExactly(result) };
}

function returnValue({ value }: LogRecord): unknown {
  const json = String(value);
  return json === 'unserializable' ? Symbol() : withExactIntegers(JSON.parse(json), json);
}

export const CAPABILITIES: Record<string, (client: Client, command: CapabilityCommand) => unknown> = {
  ensure_log: ({ logs }, { log, settings }) => logs.ensure(log, settings as LogSettings),
  alter_log: ({ logs }, { log, settings }) => logs.alter(log, settings as LogSettings),
  describe_log: async ({ logs }, { log }) => ({
    ...(await logs.describe(log)),
    settings: await logs.settings(log),
  }),
  list_logs: async ({ logs }, { prefix }) => ({ names: (await logs.list({ prefix })).map(({ log }) => log) }),
  trim_log: async ({ logs }, { log, offset }) => ({ logStart: await logs.trim(log, offset) }),
  delete_log: ({ logs }, { log }) => logs.delete(log),
  forget_log: (client, { log }) => client.forget(log),
  async enqueue(client, { log, value, key, headers, idempotencyKey, afterMs, at, replace }) {
    const record = { value, key, headers };
    if (afterMs === undefined && at === undefined) {
      const { baseOffset, duplicate } = await client.produce(log, record, { idempotencyKey });
      return { offset: baseOffset, duplicate };
    }
    const { firstId, duplicate } = await client.schedule(log, record, {
      idempotencyKey,
      afterMs,
      at,
      replace,
    });
    return { id: firstId, duplicate };
  },
  define_group: (client, { log, group, settings: { from, ...settings } }) =>
    client.ensureGroup(log, group, { ...settings, from: from === 'latest' ? 'next' : from }),
  alter_group: ({ groups }, { log, group, settings }) => groups.alter(log, group, settings as GroupChanges),
  async describe_group({ groups }, { log, group }) {
    const settings = await groups.describe(log, group);
    return { ...settings, settings };
  },
  list_groups: async ({ groups }, { log }) => ({ names: (await groups.list(log)).map(({ group }) => group) }),
  delete_group: ({ groups }, { log, group }) => groups.delete(log, group),
  purge_group: async ({ groups }, { log, group }) => ({ count: (await groups.purge(log, group)).canceled }),
  retry_dead: async ({ groups }, { log, group }) => ({ count: (await groups.retryDead(log, group)).retried }),
  discard_dead: async ({ groups }, { log, group }) => ({
    count: (await groups.discardDead(log, group)).discarded,
  }),
  async list_jobs({ groups }, { log, group, state }) {
    const { jobs } = await groups.listJobs(log, group, { state });
    return { offsets: jobs.map(({ offset }) => offset) };
  },
  async find_jobs({ groups }, { log, group, state, key, task, error }) {
    const filter = { state, ...(key && { key }), ...(task && { task }), ...(error && { error }) };
    const offsets = [];
    let cursor: string | undefined;
    do {
      const { jobs, next } = await groups.findJobs(log, group, { ...filter, cursor });
      offsets.push(...jobs.map(({ offset }) => offset));
      cursor = next ?? undefined;
    } while (cursor !== undefined);
    return { offsets };
  },
  describe_job: ({ groups }, { log, group, offset }) =>
    groups.describeJob(log, group, offset).then(jobResponse),
  wait_job: ({ groups }, { log, group, offset }) => groups.waitForJob(log, group, offset).then(jobResponse),
  cancel_job: ({ groups }, { log, group, offset }) => groups.cancelJob(log, group, offset),
  run_job: ({ groups }, { log, group, offset }) => groups.runJob(log, group, offset),
  retry_job: ({ groups }, { log, group, offset }) => groups.retryJob(log, group, offset),
  discard_job: ({ groups }, { log, group, offset }) => groups.discardJob(log, group, offset),
  work_results: (client, { log, group }) => client.work(log, group, returnValue, { untilEmpty: true }),
  describe_scheduled: ({ schedules }, { log, id }) => schedules.status(log, id),
  list_scheduled: async ({ schedules }, { log }) => ({
    ids: (await schedules.list(log)).records.map(({ id }) => id),
  }),
  async cancel_scheduled({ schedules }, { log, id, idempotencyKey: key }) {
    const outcome = await (key === undefined ? schedules.cancel(log, id) : schedules.cancelByKey(log, key));
    return { ok: outcome === 'ok' };
  },
  run_scheduled: async ({ schedules }, { log, id }) => ({ ok: (await schedules.run(log, id)) === 'ok' }),
  set_cron: ({ cron }, { log, name, value, expression, everyMs, zone, skipWhile }) =>
    cron.set(log, name, { value }, { expression, everyMs, zone, skipWhile }),
  list_crons: async ({ cron }, { log }) => ({ names: (await cron.list(log)).map(({ name }) => name) }),
  run_cron: ({ cron }, { log, name }) => cron.run(log, name),
  delete_cron: async ({ cron }, { log, name }) => ({ ok: await cron.delete(log, name) }),
  async read_key(client, { log, key, from, last }) {
    const { records, nextOffset } = await client.fetchKey(log, key, {
      from: from as number | 'earliest',
      last,
    });
    const shown = records.map(({ offset, value, appendTime, copy }) => ({
      offset,
      copy,
      value: String(value),
      appendTime,
    }));
    return { records: shown, nextOffset };
  },
  async follow_key(client, { log, key, from, count }) {
    const records = [];
    const follower = client.followKey(log, key, { from: from === 'latest' ? 'next' : from });
    for await (const { offset, value, copy } of follower) {
      if (records.push({ offset, value: String(value), copy }) === count) break;
    }
    return { records };
  },
  describe_compaction: ({ logs }, { log }) => logs.compaction(log),
  async read_table(client, { log, checkpoint }) {
    const events = [];
    for await (const event of client.readTable(log, { checkpoint })) {
      const { key, value } = event.type === 'record' ? event.record : { key: null, value: null };
      const type = event.type === 'caughtUp' ? 'caught_up' : event.type;
      events.push({ type, checkpoint: event.checkpoint, key: key?.toString(), value: value?.toString() });
      if (event.type === 'caughtUp') break;
    }
    return { events };
  },
  async append_if(client, { log, key, value, unchangedSince }) {
    const receipt = await client.produce(log, { key, value }, { unchangedSince: { [key]: unchangedSince } });
    return { offset: receipt.baseOffset };
  },
};
