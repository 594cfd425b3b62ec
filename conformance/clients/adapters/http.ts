// The HTTP API's adapter for the capability checks: see ../capabilities/README.md. It does what an
// app without a library must do, which includes remembering each log's `logUid`.
import { createInterface } from 'node:readline';
import { stringifyExactly, withExactIntegers } from '../../../src/client/json.ts';
import { type CapabilityCommand as Command, toCamelCase, toSnakeCase } from './capability-command.ts';

type Json = Record<string, unknown>;

class Refusal extends Error {
  readonly code: unknown;

  constructor(text: string) {
    super(text);
    this.code = JSON.parse(text).code;
  }
}

let origin = '';
const logUids = new Map<string, unknown>();

const parse = (text: string): Json => withExactIntegers(JSON.parse(text), text) as Json;
const pluck = (list: unknown, field: string): unknown[] => (list as Json[]).map((item) => item[field]);

/** `route` is written as in the manual's table, where LOG, GROUP and JOB stand for paths. */
async function send(route: string, c: Command, query: Json = {}, body?: unknown): Promise<Json> {
  const [method, template] = route.split(' ') as [string, string];
  const log = `/v1/logs/${c.log}`;
  const group = `${log}/groups/${c.group}`;
  const parts: Json = { LOG: log, GROUP: group, JOB: `${group}/jobs/${c.offset}`, ID: c.id, NAME: c.name };
  const path = template.replace(/[A-Z]{2,}/g, (name) => String(parts[name]));
  const url = new URL(path, origin);
  const logUid = /JOB|ID/.test(template) ? logUids.get(c.log) : undefined;
  for (const [name, value] of Object.entries({ ...query, logUid })) {
    if (value !== undefined) url.searchParams.set(name, String(value));
  }
  const keyHeader = method === 'POST' && c.idempotencyKey ? { 'Idempotency-Key': c.idempotencyKey } : {};
  const headers = { 'Content-Type': 'application/json', ...keyHeader };
  const response = await fetch(url, { method, headers, body: stringifyExactly(body) ?? null });
  const text = await response.text();
  if (!response.ok) throw new Refusal(text);
  const json = text === '' ? {} : parse(text);
  if (!logUids.has(c.log) && json.logUid !== undefined) logUids.set(c.log, json.logUid);
  return json;
}

function onConflict(code: string, update: () => Promise<Json>): (error: Refusal) => Promise<Json> {
  return (error) => (error.code === code ? update() : Promise.reject(error));
}

const jobResponse = ({ result, outcome, attempts, resultState }: Json): Json => ({
  outcome,
  attempts,
  resultState,
  resultJson: stringifyExactly(result),
});
const withSettings = (settings: Json): Json => ({ ...settings, settings });
const ok = (): Json => ({ ok: true });

const COMMANDS: Record<string, (command: Command & { addresses?: string[] }) => unknown> = {
  connect({ addresses }) {
    origin = `http://${addresses![0]}`;
  },
  ensure_log: (c) =>
    send('PUT LOG', c, {}, c.settings).catch(
      onConflict('LOG_EXISTS', () => send('PATCH LOG', c, {}, c.settings)),
    ),
  alter_log: (c) => send('PATCH LOG', c, {}, c.settings),
  describe_log: (c) => send('GET LOG', c).then(withSettings),
  list_logs: async (c) => ({
    names: pluck((await send('GET /v1/logs', c, { prefix: c.prefix })).logs, 'log'),
  }),
  delete_log: (c) => send('DELETE LOG', c),
  forget_log: ({ log }) => void logUids.delete(log),
  async enqueue(c) {
    const { value, key, headers, afterMs, at, replace } = c;
    const query = { after: afterMs && `${afterMs}ms`, at: at && new Date(at).toISOString(), replace };
    const { baseOffset, firstId, duplicate } = await send('POST LOG/records', c, query, {
      value,
      key,
      headers,
    });
    return { offset: baseOffset, id: firstId, duplicate };
  },
  read: (c) => send('GET LOG/records', c, { from: c.from }),
  define_group(c) {
    const { from, byKey, ...changes } = c.settings;
    const definition = { ...changes, byKey, from: from === 'latest' ? 'next' : from };
    return send('PUT GROUP', c, {}, definition).catch(
      onConflict('GROUP_EXISTS', () => send('PATCH GROUP', c, {}, changes)),
    );
  },
  alter_group: (c) => send('PATCH GROUP', c, {}, c.settings),
  describe_group: (c) => send('GET GROUP', c).then(withSettings),
  list_groups: async (c) => ({ names: pluck((await send('GET LOG/groups', c)).groups, 'group') }),
  delete_group: (c) => send('DELETE GROUP', c),
  purge_group: async (c) => ({ count: (await send('POST GROUP/purge', c)).canceled }),
  retry_dead: async (c) => ({ count: (await send('POST GROUP/retry-dead', c)).retried }),
  discard_dead: async (c) => ({ count: (await send('POST GROUP/discard-dead', c)).discarded }),
  list_jobs: async (c) => ({
    offsets: pluck((await send('GET GROUP/jobs', c, { state: c.state })).jobs, 'offset'),
  }),
  async find_jobs(c) {
    const { state, key, task, error } = c;
    const offsets = [];
    let cursor: unknown;
    do {
      const { jobs, next } = await send('GET GROUP/job-search', c, { state, key, task, error, cursor });
      offsets.push(...pluck(jobs, 'offset'));
      cursor = next ?? undefined;
    } while (cursor !== undefined);
    return { offsets };
  },
  describe_job: (c) => send('GET JOB', c).then(jobResponse),
  async wait_job(c) {
    for (;;) {
      const job = await send('GET JOB?wait', c, { wait: '20s' });
      if (job.outcome !== null) return jobResponse(job);
    }
  },
  cancel_job: (c) => send('POST JOB/cancel', c),
  run_job: (c) => send('POST JOB/run', c),
  retry_job: (c) => send('POST JOB/retry', c),
  discard_job: (c) => send('POST JOB/discard', c),
  async work_results(c) {
    for (;;) {
      const { records, backlog } = await send('POST GROUP/claim', c, { wait: '100ms' });
      for (const { token, value } of records as Json[]) {
        await send('POST GROUP/settle', c, {}, { token, action: 'done', result: parse(value as string) });
      }
      if (backlog === 0) return;
    }
  },
  describe_scheduled: (c) => send('GET LOG/scheduled/ID/status', c),
  list_scheduled: async (c) => ({ ids: pluck((await send('GET LOG/scheduled', c)).records, 'id') }),
  cancel_scheduled: (c) =>
    c.idempotencyKey === undefined
      ? send('DELETE LOG/scheduled/ID', c).then(ok)
      : send('DELETE LOG/scheduled-by-key', c, { key: c.idempotencyKey }).then(ok),
  run_scheduled: (c) => send('POST LOG/scheduled/ID/run', c).then(ok),
  set_cron(c) {
    const { value, expression, everyMs, zone, skipWhile } = c;
    return send('PUT LOG/crons/NAME', c, {}, { expression, everyMs, zone, skipWhile, record: { value } });
  },
  list_crons: async (c) => ({ names: pluck((await send('GET LOG/crons', c)).crons, 'name') }),
  run_cron: (c) => send('POST LOG/crons/NAME/run', c),
  delete_cron: (c) => send('DELETE LOG/crons/NAME', c),
  read_key: (c) => send('GET LOG/records?key', c, { key: c.key, from: c.from, last: c.last }),
  async follow_key(c) {
    const records: unknown[] = [];
    let from: unknown = c.from === 'latest' ? 'next' : c.from;
    while (records.length < c.count) {
      const page = await send('GET LOG/records?key&wait', c, { key: c.key, from, wait: '20s' });
      records.push(...(page.records as unknown[]));
      from = page.nextOffset;
    }
    return { records: records.slice(0, c.count) };
  },
  describe_compaction: (c) => send('GET LOG/compaction', c),
  async append_if(c) {
    const { key, value, unchangedSince } = c;
    const receipt = await send('POST LOG/records?unchangedSince', c, { unchangedSince }, { key, value });
    return { offset: receipt.baseOffset };
  },
};

async function respond(command: { do: string }): Promise<object> {
  const run = COMMANDS[command.do];
  if (run === undefined) return { skip: `no command ${command.do}` };
  try {
    return toSnakeCase(await run(toCamelCase(command)));
  } catch (error) {
    return { error: { code: (error as Refusal).code, text: (error as Error).message } };
  }
}

createInterface({ input: process.stdin })
  .on('line', async (line) => {
    const command = JSON.parse(line);
    console.log(JSON.stringify({ n: command.n, ...(await respond(command)) }));
  })
  .on('close', () => process.exit());
