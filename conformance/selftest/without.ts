// Shows that a correct server passes without each optional feature.
//
// A case behaves differently only if it checks for the feature, because the runner refuses any other use
// (engine/optional.ts). So a first run with all features finds the cases that each further run must repeat.
import type { Case } from '../engine/case.ts';
import type { CaseResult } from '../engine/result.ts';
import type { Gate } from './gates.ts';
import { baseOf, runMutant, startBases, stopBases } from './mutant-run.ts';
import { withDependents } from './mutations-without.ts';

const PROBLEMS = ['fail', 'error', 'flaky', 'warn', 'inconclusive'];

function gateOf(name: string, results: readonly CaseResult[]): Gate {
  const problems = results
    .filter(({ status }) => PROBLEMS.includes(status))
    .map(
      ({ id, status, reason, expected, actual }) =>
        `${id} ${status}: ${reason}; expected ${expected}, got ${actual}`,
    );
  return { name: `our server ${name} fails none of ${results.length} cases`, problems };
}

export async function* tryWithout(
  program: string,
  features: readonly string[],
  cases: readonly Case[],
  seed: number,
): AsyncGenerator<Gate> {
  const known = new Map<Case, Set<string>>();
  const observed = cases
    .filter((it) => baseOf(it) !== 'second')
    .map(
      (it): Case => ({
        ...it,
        run: (t) =>
          it.run(t).finally(() => known.set(it, new Set([...(known.get(it) ?? []), ...t.featureUse.known]))),
      }),
    );
  const settings = { scale: 3, seed, jobs: 4, reruns: 1 };
  const bases = await startBases(program);
  try {
    yield gateOf('with all features', await runMutant('unchanged', observed, program, bases, settings));
    for (const feature of features) {
      const absent = withDependents(feature);
      const affected = [...known]
        .filter(([, names]) => absent.some((name) => names.has(name)))
        .map(([it]) => it)
        .filter(({ needs }) => !absent.some((name) => needs.includes(`feature:${name}`)));
      const results = await runMutant(`without:${feature}`, affected, program, bases, {
        ...settings,
        absent,
      });
      yield gateOf(`without ${feature}`, results);
    }
  } finally {
    await stopBases(bases);
  }
}
