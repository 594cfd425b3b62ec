import { suite } from 'uvu';
import { addScenarios } from './scenarios.ts';
import { GO } from './support.ts';

const test = suite('libraries/go');

addScenarios(test, GO);

test.run();
