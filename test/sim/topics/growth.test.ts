// Runs the short scenarios of growth-scenarios.ts. scenarios.test.ts runs all of them.
import { suite } from 'uvu';
import { QUICK_GROWTH_SCENARIOS } from './growth-scenarios.ts';

const test = suite('sim/topics/growth');

for (const [title, run] of QUICK_GROWTH_SCENARIOS) test(title, run);

test.run();
