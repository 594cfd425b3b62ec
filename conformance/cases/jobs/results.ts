// docs/protocol/jobs.md: COMPLETE, results and the results log.
import { area } from '../../engine/case.ts';
import type { Client } from '../../net/client.ts';
import { u16, u32 } from '../../wire/codec.ts';
import { FEATURE_BITS } from '../../wire/layouts.ts';
import { JOB_ACTION, JOB_OUTCOME, RESULT_KIND } from '../../wire/names.ts';
import { featured } from '../featured.ts';
import { FROM } from '../help.ts';
import { poll } from '../observe.ts';
import { headerOf, storedRecords } from '../stored-records.ts';
import { ACTION, BY_KEY, HOUR_MS, OUTCOME } from '../worker.ts';
import { Operator, resultsTlv, tlvValue } from './operator.ts';

const define = area('outcome', 'outcomes');
const RESULTS_MS_TLV = 16;
const RESULT_SIZE_MAX_TLV = 17;
const RESULTS_MS_MAX = 2_592_000_000;
const CLAIM_NUMBER_AT = 20;

const results = define(
  'results',
  'A done job has the result of its last claim, and is done even without a results log.',
  'OUTCOME-3 OUTCOME-4',
  {
    kills: [
      'srv:result-overwritten',
      'srv:result-not-for-settle',
      'srv:result-failure-fails-job',
      'answer:COMPLETE.outcomes',
    ],
  },
  async (t) => {
    const operator = await Operator.begin(t, ['a', 'b', 'c']);
    await operator.keepResults();
    const [stale, b, c] = await operator.gets([0, 1, 2]);
    await operator.settles(stale!, ACTION.again, OUTCOME.ok, 0n);
    const a = await operator.getsOne(0, 2);
    const completions = [stale!, b!].map(({ token }) => ({
      token,
      result_kind: RESULT_KIND.json,
      result: Buffer.from('1'),
    }));
    const { outcomes } = await operator.client.ok('COMPLETE', { ...operator.named, completions });
    t.oneOfNamed(
      OUTCOME,
      outcomes[0] ?? OUTCOME.ok,
      [OUTCOME.takenOver, OUTCOME.alreadySettled],
      'the outcome of an old token',
    );
    t.equalNamed(OUTCOME, outcomes.slice(1), OUTCOME.ok, 'the outcome of the token after it');
    await operator.expectOutcome(0, 'none');
    await operator.settles(a, ACTION.done);
    for (const job of [a, b!]) await operator.complete(job, 'late', 'alreadySettled');
    await operator.settles(b!, ACTION.done, OUTCOME.alreadySettled);
    await operator.expectResult(0, 'empty');
    await operator.expectResult(1, 'json', '1');
    const [foreign] = await (await operator.sibling('other')).gets([0, 1, 2]);
    await operator.complete(foreign!, 'foreign', 'unknownToken');
    await operator.client.ok('DELETE_LOG', { log: operator.resultsLog });
    await operator.complete(c!, 'last');
    // The server may have created the log again.
    const { result_kind } = await operator.expectOutcome(2, 'done');
    if (result_kind !== RESULT_KIND.missing) await operator.expectResult(2, 'bytes', 'last');
    await operator.shows({ done: 3n, backlog: 0n });
  },
);

const kinds = define(
  'result-kinds',
  'Each kind of result is returned unchanged, and is a record of the results log.',
  'OUTCOME-10 OUTCOME-12',
  {
    kills: [
      'answer:JOB_STATUS.result',
      'answer:JOB_STATUS.result_kind',
      'srv:result-as-text',
      'srv:result-key-in-hex',
      'srv:result-claim-is-attempt',
    ],
  },
  async (t) => {
    const operator = await Operator.begin(t, [...'0123456789'], { from: FROM.next });
    const { client, named } = operator;
    await operator.keepResults();
    const examples = [
      ['empty', ''],
      ['json', '{ "é": 1.0 }'],
      ['json', '{invalid'],
      ['bytes', Buffer.of(0xff, 0)],
      ['bytes', ''],
      ['missing', 'it is circular'],
    ] as const;
    await operator.produce(...examples.map(([kind]) => kind));
    const jobs = await operator.gets(examples.map((_, i) => 10 + i));
    const completions = examples.map(([kind, result], i) => ({
      token: jobs[i]!.token,
      result_kind: RESULT_KIND[kind],
      result: Buffer.from(result),
    }));
    for (const result_kind of [RESULT_KIND.none, RESULT_KIND.forbidden]) {
      const invalid = [completions[0]!, { ...completions[1]!, result_kind }, completions[2]!];
      await client.refused('COMPLETE', { ...named, completions: invalid }, 'INVALID_ARGUMENT');
    }
    await operator.shows({ done: 0n });
    await client.ok('COMPLETE', { ...named, completions: completions.reverse() });
    const stored = await poll(
      t,
      'a record for each result',
      () => storedRecords(client, operator.resultsLog),
      ({ length }) => length >= examples.length,
    );
    for (const [i, [kind, result]] of examples.entries()) {
      const { offset, token, append_time } = jobs[i]!;
      await operator.expectResult(Number(offset), kind, result);
      const record = stored.find(({ key }) => `${key}` === `${offset}`);
      t.ok(
        record !== undefined,
        `a result with the key ${offset}`,
        stored.map(({ key }) => `${key}`),
      );
      t.equal(record!.value ?? Buffer.alloc(0), Buffer.from(result), 'the value in the results log');
      const headers = {
        'result-kind': kind,
        'result-claim': token.readBigUInt64BE(CLAIM_NUMBER_AT),
        'result-append-time': append_time,
      };
      for (const [name, value] of Object.entries(headers)) {
        const text = headerOf(record!, name);
        const hasOtherEncoding = typeof value === 'bigint' && /\D/.test(text ?? '');
        if (!hasOtherEncoding || t.has('attempts')) t.equal(text, `${value}`, name);
      }
      t.ok(headerOf(record!, 'result-series') !== null, 'the header result-series', 'none');
    }
  },
);

const setting = define(
  'results-setting',
  'results_ms is validated and reported, and creates a results log that outlives the setting and the group.',
  'OUTCOME-7 OUTCOME-11',
  {
    kills: [
      'drop-tlv:DEFINE_GROUP.16',
      'drop-tlv:ALTER_GROUP.16',
      'default-tlv:ALTER_GROUP.16.00000000',
      'srv:results-retention-fixed',
      'accept:INVALID_ARGUMENT',
    ],
  },
  async (t) => {
    const {
      client,
      named: { log },
    } = await Operator.begin(t, []);
    const operator = new Operator(t, client, log, 'z');
    const { named, resultsLog } = operator;
    t.logs.push(operator.deadLog, resultsLog);
    const expectSetting = async (ms: number): Promise<void> => {
      const reported = tlvValue(await client.ok('INSPECT_GROUPS', { log }), RESULTS_MS_TLV);
      t.equal(
        reported,
        ms === 0 ? null : Buffer.concat([u16(2), u32(0), u32(ms)]),
        'the TLV results_ms for two groups',
      );
      const { retain_ms } = await client.ok('DESCRIBE_LOG', { log: resultsLog });
      if (ms > 0) t.equal(Number(retain_ms), ms, 'retain_ms of the results log');
    };
    await client.ok('DEFINE_GROUP', { ...named, ext: [resultsTlv(1000)] });
    for (const ms of [999, RESULTS_MS_MAX + 1])
      for (const op of ['ALTER_GROUP', 'DEFINE_GROUP'] as const)
        await client.refused(op, { ...named, ext: [resultsTlv(ms)] }, 'INVALID_ARGUMENT');
    await operator.alter({ max_attempts: 3 });
    await expectSetting(1000);
    if (t.has('keys'))
      t.equal(
        (await client.ok('DESCRIBE_KEY_INDEX', { log: resultsLog })).enabled,
        1,
        'the key index of the results log',
      );
    for (const ms of [RESULTS_MS_MAX, 0, HOUR_MS]) {
      await operator.keepResults(ms);
      await expectSetting(ms);
    }
    await client.ok('DELETE_GROUP', named);
    await client.ok('DESCRIBE_LOG', { log: resultsLog });
  },
);

const sizes = define(
  'result-size',
  'CLAIM announces the size limit, and a job with a larger result is still done.',
  'OUTCOME-3 OUTCOME-8 OUTCOME-10',
  { kills: ['always-active:outcomes', 'srv:result-limit-exclusive', 'srv:result-truncated'] },
  async (t) => {
    const operator = await Operator.begin(t, [...'abcd']);
    const { client, named } = operator;
    const claim = (from: Client) => from.ok('CLAIM', { ...named, wait_ms: t.ms(4000) });
    t.equal(tlvValue(await claim(client), RESULT_SIZE_MAX_TLV), null, 'result_size_max without results');
    await operator.keepResults();
    const older = await t.ready({ hello: { minor: 1, features: FEATURE_BITS.groups | FEATURE_BITS.jobs } });
    t.equal(tlvValue(await claim(older), RESULT_SIZE_MAX_TLV), null, 'result_size_max without bit 7');
    const response = await claim(client);
    const announced = tlvValue(response, RESULT_SIZE_MAX_TLV);
    t.equal(
      [announced?.length, response.records.length],
      [4, 1],
      'the size of result_size_max, and the claimed jobs',
    );
    const size = Math.min(announced!.readUInt32BE(), client.hello.max_batch - 4096);
    const oversized = Buffer.alloc(size + 1, 'result');
    await operator.complete(response.records[0]!, oversized.subarray(1));
    await operator.expectResult(2, 'bytes', oversized.subarray(1));
    await operator.complete(await operator.getsOne(3, 1), oversized);
    const { result_kind } = await operator.expectOutcome(3, 'done');
    if (result_kind !== RESULT_KIND.missing) await operator.expectResult(3, 'bytes', oversized);
  },
);

const count = define(
  'completion-count',
  'COMPLETE accepts 1,000 completions, and refuses more without settling a job.',
  'JOB-1 OUTCOME-3',
  { kills: ['srv:group-unbounded-tokens', 'srv:completions-limit-exclusive'] },
  async (t) => {
    const operator = await Operator.begin(t, ['a']);
    const { client, named } = operator;
    const completion = (token: Buffer) => ({ token, result_kind: RESULT_KIND.empty });
    const own = completion((await operator.getsOne(0, 1)).token);
    const others = Array(1_000).fill(completion(Buffer.alloc(40)));
    await client.refused('COMPLETE', { ...named, completions: [...others, own] }, 'INVALID_ARGUMENT');
    await operator.expectOutcome(0, 'none');
    await client.ok('COMPLETE', { ...named, completions: [...others.slice(1), own] });
    await operator.expectOutcome(0, 'done');
  },
);

const scope = define(
  'result-scope',
  'A job has no result while results are off, and never that of an earlier group of the same name.',
  'OUTCOME-4 OUTCOME-10',
  { kills: ['srv:result-of-any-series', 'srv:result-while-off'] },
  async (t) => {
    const operator = await Operator.begin(t, ['k:a', 'k:b'], { flags: BY_KEY });
    await operator.keepResults();
    for (const offset of [0, 1]) await operator.complete(await operator.getsOne(offset, 1), 'old');
    await operator.client.ok('DELETE_GROUP', operator.named);
    await operator.create();
    const [a, b] = await operator.gets([0, 1]);
    await operator.complete(a!, 'ignored');
    await operator.expectResult(0, 'none');
    await operator.keepResults();
    await operator.expectResult(0, 'missing', null);
    await operator.expectOutcome(1, 'none');
    await operator.complete(b!, 'new');
    await operator.expectResult(1, 'bytes', 'new');
    await operator.keepResults(0);
    await operator.expectResult(1, 'none');
  },
);

const retention = define(
  'result-retention',
  "A result is kept for results_ms after the job is done, even if the job's record is trimmed.",
  'OUTCOME-3 OUTCOME-9 OUTCOME-12',
  { slow: true, kills: ['srv:result-ages-from-append', 'srv:result-needs-record'] },
  async (t) => {
    const resultsMs = 2000;
    const operator = await Operator.begin(t, ['a']);
    const { client, named } = operator;
    await operator.keepResults(resultsMs);
    // The lease expires, but the token is still the job's latest.
    const job = await operator.getsOne(0, 1, { lease_ms: 100 });
    await t.pause(resultsMs);
    const watcher = await featured(t);
    const id = watcher.request('JOB_STATUS', { ...named, wait_ms: 600_000 });
    await watcher.barrier();
    const endMs = performance.now() + resultsMs - 100;
    await operator.complete(job, 'kept');
    let status = (await watcher.okAnswer('JOB_STATUS', id)).fields;
    if (status.outcome === JOB_OUTCOME.none) status = await operator.expectOutcome(0, 'done');
    await client.ok('TRIM', { log: named.log, offset: 1n });
    while (performance.now() < endMs) {
      t.equalNamed(RESULT_KIND, status.result_kind, RESULT_KIND.bytes, 'result_kind within results_ms');
      t.equal(`${status.result}`, 'kept', 'the result');
      await t.pause(200);
      status = await operator.expectOutcome(0, 'done');
    }
  },
);

const failedJobs = define(
  'no-result-of-failure',
  'A dead or canceled job without a result adds no record to the results log.',
  'OUTCOME-17',
  { kills: ['srv:void-for-every-failure'] },
  async (t) => {
    const operator = await Operator.begin(t, ['dead', 'canceled', 'done']);
    const { client, named } = operator;
    await operator.keepResults();
    const [dead, canceled, done] = await operator.gets([0, 1, 2]);
    await operator.settles(canceled!, ACTION.again, OUTCOME.ok, BigInt(HOUR_MS));
    await client.ok('CHANGE_JOB', { ...named, offset: canceled!.offset, action: JOB_ACTION.cancel });
    await operator.deadLetter(dead!);
    await t.pause(500);
    await operator.complete(done!, 'result');
    const stored = await poll(
      t,
      'the result',
      () => storedRecords(client, operator.resultsLog),
      (records) => records.some(({ key }) => `${key}` === '2'),
    );
    t.equal([...new Set(stored.map(({ key }) => `${key}`))], ['2'], 'the keys in the results log');
  },
);

export const resultCases = [results, kinds, failedJobs, setting, sizes, count, scope, retention];
