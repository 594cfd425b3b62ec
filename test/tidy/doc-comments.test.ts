// Asks the compiler which doc comments an editor finds in the built declarations.
import { resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FEATURE_TABLE } from '../../src/wire/features.ts';
import { GROUP_SETTING_TABLE } from '../../src/wire/groups/group-setting-table.ts';
import { GROUP_STATISTICS } from '../../src/wire/statistics.ts';
import { publicFields } from '../support/public-fields.ts';

const test = suite('tidy/doc-comments');

const fields = publicFields(resolve('dist/types/client/client.d.ts'));
const docOf = (name) => fields.get(name).doc;

test("a field that derives from a table has its row's description", () => {
  for (const [name, { description }] of Object.entries({ ...GROUP_STATISTICS, ...GROUP_SETTING_TABLE })) {
    assert.is(docOf(`GroupSummary.${name}`), description);
    assert.is(docOf(`GroupDescription.${name}`), description);
  }
});

test("a feature of the server has its row's description", () => {
  assert.is(docOf('ServerFeatures.jobSearch'), FEATURE_TABLE.jobSearch.description);
});

test("the library's own error codes keep their comments in ErrorCode", () => {
  assert.is(docOf('ErrorCode.LEASE_LOST'), 'Another worker may have the record of this job now.');
});

test('every derived field of a public type has a doc comment', () => {
  // The reference explains the server's error codes.
  const derived = [...fields].filter(([name, { isDerived }]) => isDerived && !name.startsWith('ErrorCode.'));
  assert.ok(derived.length > 50);
  assert.equal(
    derived.filter(([, { doc }]) => doc === '').map(([name]) => name),
    [],
  );
});

test.run();
