// The checks for the rules that all interfaces share.
import { assertFields, type Checks, GROUP, HOUR_MS } from './session.ts';

const TRACE_HEADERS = [
  'Traceparent',
  'tracestate',
  'baggage',
  'b3',
  'X-B3-TraceId',
  'uber-trace-id',
  'x-amzn-trace-id',
  'x-cloud-trace-context',
  'sentry-trace',
  'x-datadog-trace-id',
];
const WAITS = 1_000;

const trace = (id: string): [string, string][] => TRACE_HEADERS.map((name) => [name, id]);

export const RULE_CHECKS: Checks = {
  async 'An offset belongs to one log'(t) {
    await t.createJobs([]);
    await t.call('enqueue', { value: '1' });
    const { id = 0 } = await t.call('enqueue', { value: '2', after_ms: HOUR_MS });
    await t.admin.logs.delete(t.log);
    await t.createJobs(['3']);
    await t.admin.schedule(t.log, { value: '4' }, { afterMs: HOUR_MS });
    // An append continues in the new log, but must not change what the earlier offset means.
    await t.call('enqueue', { value: '5' }, { offset: 1 });
    for (const verb of ['describe', 'cancel', 'wait', 'run', 'retry', 'discard']) {
      await t.refuses(`${verb}_job`, { offset: 0 }, 'LOG_CHANGED');
    }
    for (const verb of ['describe', 'cancel', 'run'])
      await t.refuses(`${verb}_scheduled`, { id }, 'LOG_CHANGED');
    await t.call('forget_log');
    await t.call('cancel_job', { offset: 0 });
  },

  async 'A repeat with a new trace is a duplicate'(t) {
    await t.admin.logs.create(t.log);
    for (const timing of [{}, { after_ms: HOUR_MS }]) {
      for (const others of [undefined, [['b3-shop', 'north']]]) {
        const request = { ...timing, key: 'k', value: 'a', idempotency_key: others ? 'mixed' : 'only' };
        const traced = (id: string) => ({ ...request, headers: [...trace(id), ...(others ?? [])] });
        await t.call('enqueue', traced('1'), { duplicate: false });
        await t.call('enqueue', traced('2'), { duplicate: true });
        // The server computes this request's fingerprint, so all interfaces must agree on the bytes.
        await t.call('enqueue', { ...request, headers: others }, { duplicate: true });
        await t.refuses('enqueue', { ...traced('1'), value: 'b' }, 'IDEMPOTENCY_KEY_REUSED');
        const headers = [...trace('1'), ['b3-shop', 'south']];
        await t.refuses('enqueue', { ...request, headers }, 'IDEMPOTENCY_KEY_REUSED');
      }
    }
    await t.call('read', { from: 0 }, { records: [{ headers: trace('1') }, {}] });
  },

  async 'Libraries let thousands of callers wait'(t) {
    await t.createJobs(Array(WAITS).fill('1'));
    await t.admin.groups.create(t.log, 'other', { from: { offset: WAITS - 1 } });
    const waits = Array.from({ length: WAITS }, (_, offset) => t.start('wait_job', { offset }));
    const last = t.start('wait_job', { group: 'other', offset: WAITS - 1 });
    await t.call('describe_job', { offset: 0 }, { outcome: null });
    await t.call('work_results', { group: 'other' });
    assertFields(await t.response(last), { outcome: 'done' }, 'the last wait');
    // A read that waits needs one of the connection's long polls.
    const reading = t.start('read', { from: WAITS, count: 1 });
    await t.call('enqueue', { value: '2', after_ms: 200 });
    assertFields(await t.response(reading), { records: [{ value: '2' }] }, 'read');
    await t.admin.groups.purge(t.log, GROUP);
    for (const n of waits) assertFields(await t.response(n), { outcome: 'canceled' }, 'wait_job');
  },

  async 'JSON results keep their integers and their size'(t) {
    // With \u escapes, the second result would exceed the limit of 256 KiB.
    const values = [
      '{"ids":[9007199254740993,-123456789012345678901234567890,0.5]}',
      `"${'é<&'.repeat(60_000)}"`,
    ];
    await t.createJobs(values);
    await t.call('work_results');
    for (const [offset, json] of values.entries()) {
      assertFields(
        await t.admin.groups.describeJob(t.log, GROUP, offset),
        { resultJson: json },
        'the stored job',
      );
      await t.call('describe_job', { offset }, { result_json: json });
    }
  },

  async 'Libraries warn of a dropped result'(t) {
    await t.createJobs(['unserializable', `"${'x'.repeat(300_000)}"`]);
    await t.call('work_results');
    await t.warns(/result.*JSON/i);
    await t.warns(/result.*large/);
    for (const offset of [0, 1])
      await t.call('describe_job', { offset }, { outcome: 'done', result_state: 'missing' });
  },

  async "Errors show the code's name"(t) {
    await t.refuses('enqueue', { value: 'a' }, 'LOG_NOT_FOUND');
    await t.admin.logs.create(t.log);
    await t.refuses('describe_group', {}, 'GROUP_NOT_FOUND');
  },
};
