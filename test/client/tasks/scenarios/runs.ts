// Runs the table in one language and mode, and compares the observations with it.
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import * as assert from 'uvu/assert';
import { skipUnlessInstalled } from '../../../support/sidecar.ts';
import { openQueue } from '../queues.ts';
import { Interpreter } from './interpreter.ts';
import type { Observation, Scenario } from './language.ts';
import { SCENARIOS } from './table.ts';

/** Without the address of a server, a run uses the test mode. */
type Address = string | null;

const modeOf = (address: Address) => (address === null ? 'test mode' : 'server');
const scenariosFor = (address: Address) => SCENARIOS.filter(({ only }) => !only || only === modeOf(address));

function compare(address: Address, observations: Observation[], expectedOf: (one: Scenario) => Observation) {
  const differences = scenariosFor(address).flatMap((scenario, index) =>
    Object.entries({ responses: [], ...expectedOf(scenario) }).flatMap(([field, expected]) => {
      const observed = observations[index]![field];
      if (isDeepStrictEqual(observed, expected) || (field === 'events' && address === null)) return [];
      return `${scenario.title}: ${field} is ${JSON.stringify(observed)}, not ${JSON.stringify(expected)}`;
    }),
  );
  assert.ok(differences.length === 0, differences.join('\n'));
}

export async function checkTypeScript(address: Address): Promise<void> {
  const options = { connection: address ?? undefined, resultsMs: 600_000, delayMs: 1, maxAttempts: 3 };
  const observations: Observation[] = [];
  const { emitWarning } = process;
  try {
    for (const [index, scenario] of scenariosFor(address).entries()) {
      const interpreter = new Interpreter(openQueue(`ts-${index}`, options), scenario, address === null);
      process.emitWarning = (message) => void interpreter.warnings.push(String(message));
      observations.push(await interpreter.observe());
    }
  } finally {
    process.emitWarning = emitWarning;
  }
  compare(address, observations, ({ expected }) => expected);
}

export async function checkPython(address: Address, style: string, python = 'python3'): Promise<void> {
  if (!skipUnlessInstalled('python3')) return;
  const scenarios = JSON.stringify(scenariosFor(address));
  const command = [
    '-B',
    'test/client/tasks/scenarios/interpreter.py',
    style,
    modeOf(address),
    style,
    scenarios,
  ];
  const env = { PATH: process.env.PATH, PYTHONPATH: resolve('clients/python'), SIDELOG_TO: address ?? '' };
  const { stdout } = await promisify(execFile)(python, command, { env, timeout: 240_000 });
  compare(address, JSON.parse(stdout), ({ expected, inPython }) => ({ ...expected, ...inPython }));
}
