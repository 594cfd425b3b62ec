import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { MODULES } from '../../../src/replica/modules/states.ts';
import { RULES } from '../../../src/replica/salvage/rules/all.ts';

const test = suite('replica/salvage/rules');

test('each state module belongs to exactly one rule', () => {
  const covered = RULES.flatMap(({ modules }) => modules.map(({ id }) => id));
  assert.equal(covered.sort(), MODULES.map(({ id }) => id).sort());
});

test.run();
