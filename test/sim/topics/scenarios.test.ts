// Runs every scenario of scenarios.ts without a planted bug.
import { suite } from 'uvu';
import { SCENARIOS } from './scenarios.ts';

const test = suite('sim/topics/scenarios');

for (const [title, run] of SCENARIOS) test(title, run);

test.run();
