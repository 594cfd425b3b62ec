// A verdict claims only what ran, and a case uses only the optional features that it has declared or checked.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { allCases } from '../cases/all.ts';
import type { Context } from '../engine/context.ts';
import { levelCases, outcomeOf } from '../engine/levels.ts';
import type { CaseResult, ProfileSummary, Report } from '../engine/result.ts';
import { levelOf } from '../engine/suite.ts';
import { summarize, verdict } from '../engine/verdict.ts';
import { htmlReport } from '../report/html.ts';
import { junitReport } from '../report/junit.ts';
import { batchOf } from '../wire/batch.ts';
import { fakeCase, runFakes, statuses } from './fake.ts';

const test = suite('conformance/scope');

/** The results of a correct server whose target has only these hooks. */
function resultsWith(hooks: readonly string[]): CaseResult[] {
  return allCases.map((it) => {
    const capability = it.needs.find((need) => need.startsWith('hook:') && !hooks.includes(need.slice(5)));
    const status = capability === undefined ? 'pass' : 'skip';
    return { ...it, level: levelOf(it), status, capability, ms: 0, attempts: 1, reason: '' };
  });
}

function summaryOf(results: readonly CaseResult[], profile: string): ProfileSummary {
  return summarize(results, new Map()).find((summary) => summary.profile === profile)!;
}

const CRASHES = ['start', 'stop', 'kill'];
const NETWORK = ['pause', 'resume', 'partition', 'heal'];

test('a level needs its own hooks and those of the lower levels', () => {
  const levels: [hooks: string[], cluster: string, durability: string | undefined][] = [
    [[], 'L0: no faults', undefined],
    [NETWORK, 'L0: no faults', undefined],
    [['start', 'stop'], 'L1', undefined],
    [[...CRASHES, 'pause', 'resume'], 'L2', 'L2'],
    [[...CRASHES, 'powerloss'], 'L2', 'L3'],
    [[...CRASHES, ...NETWORK], 'L3', 'L2'],
    [[...CRASHES, ...NETWORK, 'powerloss'], 'L4', 'L3'],
  ];
  for (const [hooks, cluster, durability] of levels) {
    const summary = summarize(resultsWith(hooks), new Map());
    const named = (profile: string): string | undefined =>
      new RegExp(`${profile} \\((.*?)\\)`).exec(verdict(summary))?.[1];
    assert.equal([named('cluster'), named('durability')], [cluster, durability], hooks.join());
  }
});

test('every case that decides a level exists', () => {
  assert.equal(
    levelCases().filter((id) => !allCases.some((it) => it.id === id)),
    [],
  );
});

test('durability is not conformant on a cluster, where its recovery cases are skipped', () => {
  const results = resultsWith(CRASHES).map(
    (result): CaseResult =>
      result.id === 'durability/recovery' ? { ...result, status: 'skip', capability: 'single-node' } : result,
  );
  assert.is(summaryOf(results, 'durability').conformant, false);
});

test('the reports show the level and the missing hooks', async () => {
  const cases = resultsWith([]);
  const summary = summarize(cases, new Map());
  const report: Report = { ...(await runFakes([])), cases, summary, verdict: verdict(summary) };
  const outcome = outcomeOf(summaryOf(cases, 'cluster'));
  assert.match(
    outcome,
    /^conformant at L0: no faults; skipped the cases that need the hooks .*kill.*partition/,
  );
  assert.ok(htmlReport(report).includes(outcome));
  assert.ok(junitReport(report).includes(`<property name="profile cluster" value="${outcome}"/>`));
});

test('a case that uses an optional op or field without declaring or checking it is an error', async () => {
  const sendOp = async (t: Context): Promise<void> => {
    const client = await t.ready();
    await client.call('INIT_PRODUCER', { log: await t.log(client), name: 'p' });
  };
  const sendField = async (t: Context): Promise<void> => {
    const client = await t.ready();
    await client.call('PRODUCE', { log: await t.log(client), batch: batchOf('x'), expected_offset: 0n });
  };
  const report = await runFakes([
    fakeCase('op', sendOp),
    fakeCase('field', sendField, { needs: ['feature:idempotence'] }),
    fakeCase('declared', sendOp, { needs: ['feature:idempotence'] }),
    fakeCase('checked', async (t) => (t.has('conditional') ? sendField(t) : undefined)),
  ]);
  assert.equal(statuses(report), { op: 'error', field: 'error', declared: 'pass', checked: 'pass' });
  assert.match(report.cases[1]!.reason, 'PRODUCE with expected_offset (conditional)');
});

test.run();
