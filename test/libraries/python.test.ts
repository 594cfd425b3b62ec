import { runScenarios } from './scenarios.ts';
import { PYTHON } from './support.ts';

runScenarios(PYTHON);
