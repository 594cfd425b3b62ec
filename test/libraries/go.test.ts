import { runScenarios } from './scenarios.ts';
import { GO } from './support.ts';

runScenarios(GO);
