import { suite } from 'uvu';
import { addScenarios } from './scenarios.ts';
import { PYTHON } from './support.ts';

const test = suite('libraries/python');

addScenarios(test, PYTHON);

test.run();
