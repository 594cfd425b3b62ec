// Failures and traces show names, and the audit requires a case for each rule of an extension.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { uncovered } from '../audit.ts';
import { demandEqual } from '../engine/failure.ts';
import { fieldText } from '../report/field-names.ts';
import { parseRequirements } from '../requirements.ts';
import { CLAIM_FLAGS, TOKEN_OUTCOME } from '../wire/names.ts';
import { fakeCase, runFakes } from './fake.ts';

const test = suite('conformance/names');

async function failureOf(check) {
  const [result] = (await runFakes([fakeCase('compare', async (t) => check(t))], { reruns: 0 })).cases;
  assert.is(result.status, 'fail');
  return [result.expected, result.actual];
}

test('long values that differ only at the end are unequal, and the failure shows the difference', async () => {
  const prefix = 'x'.repeat(1_000);
  const [expected, actual] = await failureOf((t) => t.equal(`${prefix}a`, `${prefix}b`, 'the value'));
  assert.match(expected, /^…x+b"$/);
  assert.match(actual, /^…x+a"$/);
});

test('a failure names enumeration values and flags', async () => {
  assert.equal(await failureOf((t) => t.equalNamed(TOKEN_OUTCOME, [0, 9], [0, 1], 'the outcomes')), [
    'OK (0), ALREADY_SETTLED (1)',
    'OK (0), unassigned (9)',
  ]);
  assert.equal(await failureOf((t) => t.equalFlags(CLAIM_FLAGS, 0, 3, 'the flags')), [
    'ALONE | RETRIED (0x03)',
    'none (0x00)',
  ]);
});

test('a trace names values according to their op, also inside lists', () => {
  const rows = [
    ['SETTLE', 'request', 'settlements', [{ action: 2 }], '[{ action: AGAIN (2) }]'],
    ['CHANGE_JOB', 'request', 'action', 2, 'CANCEL (2)'],
    ['CANCEL_SCHEDULED', 'response', 'outcomes', [1], '[NOT_PENDING (1)]'],
    ['HELLO', 'response', 'features', 4128n, 'KEYS | FOLLOW_KEY (0x1020)'],
    ['FETCH_KEY', 'request', 'from', 1n, '1'],
    ['ALTER_GROUP', 'request', 'ext', [{ type: 0x8011, value: Buffer.of(1) }], 'fair (17, critical) = 01'],
    ['CLAIM', 'error', 'ext', [{ type: 7, value: Buffer.from('log') }], 'field (7) = "log"'],
  ];
  for (const [op, kind, field, value, text] of rows) assert.is(fieldText({ op, kind }, field, value), text);
});

test("the audit requires a case for an extension's SHOULD, and accepts no waiver for its MUST", () => {
  const lines = ['LOG', 'INDEX'].flatMap((area) =>
    ['MUST', 'SHOULD', 'MAY', 'MUST'].map((level, i) => `- [SL-${area}-${i + 1}] A server ${level} respond.`),
  );
  const problems = uncovered(parseRequirements(lines.join('\n')), new Set(['SL-INDEX-4']), [
    'SL-LOG-1',
    'SL-INDEX-1',
  ]);
  assert.equal(
    problems.map((problem) => /SL-\w+-\d/.exec(problem)[0]),
    ['SL-LOG-4', 'SL-INDEX-1', 'SL-INDEX-2'],
  );
});

test('a comparison of responses ignores GREASE and the order of TLVs, but no other TLV', () => {
  const response = (...types) => ({ log: 'a', ext: types.map((type) => ({ type, value: Buffer.of(1) })) });
  demandEqual(response(16, 0x5a5a, 2), response(2, 16), 'the response');
  assert.throws(() => demandEqual(response(2), response(2, 16), 'the response'), /the response/);
});

test.run();
