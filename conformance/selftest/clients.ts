// Our libraries pass every case for clients, and each fault that is planted in them fails the cases that it names.
// conformance/clients/run.mjs starts this. It ends with `N passed, N failed, N skipped`.
import { randomInt } from 'node:crypto';
import { parseArgs, UsageError } from '../cli/args.ts';
import { clientCases } from '../clients/cases/all.ts';
import type { ClientRun, Seeds } from '../clients/runner.ts';
import { CLIENT_PROFILES, clientVerdict, inParallel, runClientCase, whyNot } from '../clients/runner.ts';
import { matches } from '../engine/case.ts';
import { endInOrder } from '../engine/ending.ts';
import type { CaseResult } from '../engine/result.ts';
import { LIBRARIES } from './client-builds.ts';

/** Cases mostly wait, and one with a fault often for the whole patience. */
const JOBS = { sound: 8, faulty: 24 };
/** These cases count attempts within a time limit, so they can miss a fault while 23 other programs are starting. */
const RUN_ALONE = [
  'errors/backoff',
  'session/outage',
  'read/no-busy-polling',
  'failover/cluster-down',
  'pacing/read-drops',
  'pacing/redirect-loop',
  'work/claim-backoff',
  'work/idle-worker',
];
/** These cases wait for timers of several seconds, so they start first and do not take a job's place. */
const WAITING =
  /seeded\/|work\/(long-|unstarted|settled-job|changed-length)|endurance\/|session\/(silent-|long-wait|paused|outage|ping-while)|reader-cut-off|lease-runs-out/;
/** Skips that say something true of a library, or of this machine. Any other would hide a hole. */
const FREE_SKIPS = ['subscribe', 'far', 'pid', 'busy', 'ipv6'];

type Settings = Omit<ClientRun, 'program'>;
type Trial = Pick<ClientRun, 'program'> & { language: string; name: string; id: string };
const counts = { passed: 0, failed: 0, skipped: 0 };

function count(label: string, result: CaseResult, isRight: boolean): void {
  const { id, status, capability = '', reason, expected, actual, timeline = [] } = result;
  if (status === 'skip' && FREE_SKIPS.includes(capability)) {
    counts.skipped++;
    console.log(`skipped ${label}, ${id}: ${reason}`);
  } else if (isRight) counts.passed++;
  else {
    counts.failed++;
    const details = expected === undefined ? '' : `; expected ${expected}, got ${actual}`;
    console.log([`FAIL ${label}, ${id}: ${status} ${reason}${details}`, ...timeline].join('\n    '));
  }
}

/** Like `inParallel`, but the items whose cases mostly wait all run beside the others. */
async function runAll<T extends { id: string }>(
  items: readonly T[],
  jobs: number,
  run: (item: T) => Promise<void>,
) {
  const waiting = items.filter(({ id }) => WAITING.test(id));
  const others = items.filter(({ id }) => !WAITING.test(id));
  await Promise.all([...waiting.map(run), inParallel(others, jobs, run)]);
}

async function judge(languages: readonly string[], settings: Settings, pattern: string): Promise<void> {
  const libraries = [];
  for (const language of languages) {
    libraries.push({ language, program: await LIBRARIES[language]!.build([]), results: [] as CaseResult[] });
  }
  const cases = clientCases.filter(({ id }) => matches(`client/${pattern}`, id));
  const trials = libraries.flatMap((library) => cases.map((it) => ({ ...library, it, id: it.id })));
  await runAll(trials, JOBS.sound, async ({ it, program, results }) => {
    results.push(await runClientCase(it, { ...settings, program }));
  });
  for (const { language, results } of libraries) {
    for (const result of results) count(language, result, result.status === 'pass');
    if (cases.length < clientCases.length) continue;
    const isWhole = CLIENT_PROFILES.every((profile) => whyNot(profile, results) === null);
    console.log(`${language}: ${isWhole ? clientVerdict(results) : 'not conformant'}`);
  }
}

async function catchFaults(
  languages: readonly string[],
  settings: Settings,
  pattern: string,
  isVerbose: boolean,
): Promise<void> {
  const trials: Trial[] = [];
  for (const language of languages) {
    const { faults, build } = LIBRARIES[language]!;
    const program = await build(faults);
    // With no fault on it passes, so it is not the copy that is broken.
    trials.push({ language, program, name: '', id: 'append/plain' });
    trials.push(...faults.flatMap(({ name, cases }) => cases.map((id) => ({ language, program, name, id }))));
  }
  const run = async ({ language, program, name, id }: Trial): Promise<void> => {
    const it = clientCases.find((one) => one.id === `client/${id}`)!;
    const env = { ...program.env, SIDELOG_FAULT: name };
    const result = await runClientCase(it, { ...settings, program: { ...program, env } });
    const label = `${language} with ${name || 'no fault'}`;
    count(label, result, result.status === (name === '' ? 'pass' : 'fail'));
    if (isVerbose) console.log(`${label}, ${id}: ${result.reason} (${result.actual})`);
  };
  const chosen = trials.filter(({ id }) => matches(pattern, id));
  const concurrent = chosen.filter(({ id }) => !RUN_ALONE.includes(id));
  await runAll(concurrent, JOBS.faulty, run);
  for (const trial of chosen) if (RUN_ALONE.includes(trial.id)) await run(trial);
}

/** Runs only the seeded cases, and continues after a failure. */
async function runSeeds(
  languages: readonly string[],
  settings: Settings,
  seeds: Seeds,
  pattern: string,
): Promise<void> {
  console.log(`seeds ${seeds.first} to ${seeds.first + seeds.count - 1}`);
  const cases = clientCases.filter(({ id, isSeeded }) => isSeeded && matches(`client/${pattern}`, id));
  const trials = Array.from({ length: seeds.count }, (_, i) => seeds.first + i).flatMap((first) =>
    cases.map((it) => ({ it, first })),
  );
  for (const language of languages) {
    const program = await LIBRARIES[language]!.build([]);
    await inParallel(trials, JOBS.sound, async ({ it, first }) => {
      const result = await runClientCase(it, { ...settings, program, seeds: { first, count: 1 } });
      count(language, result, result.status === 'pass');
      if (result.status === 'pass') return;
      const options = `--case ${it.id.slice('client/'.length)} --seed ${first}`;
      console.log(`    repeat: node conformance/clients/run.mjs ${language} ${options}`);
    });
  }
}

endInOrder(1);
try {
  const args = parseArgs(
    process.argv.slice(2),
    ['far', 'timeout-scale', 'seed', 'seeds', 'case'],
    ['verbose'],
    3,
  );
  const unknown = args.words.find((word) => !Object.hasOwn(LIBRARIES, word));
  if (unknown !== undefined)
    throw new UsageError(`${unknown}: known are ${Object.keys(LIBRARIES).join(', ')}`);
  const languages = args.words.length > 0 ? args.words : Object.keys(LIBRARIES);
  const settings = {
    scale: args.number('timeout-scale', 1),
    level: 'should',
    far: args.text('far'),
  } as const;
  const pattern = args.text('case') ?? '**';
  if (!clientCases.some(({ id }) => matches(`client/${pattern}`, id)))
    throw new UsageError(`--case ${pattern}: no case matches`);
  if (args.text('seed') !== null || args.text('seeds') !== null) {
    const seeds = {
      first: args.whole('seed', randomInt(2 ** 31), 0, 2 ** 31),
      count: args.whole('seeds', 1, 1, 1e6),
    };
    await runSeeds(languages, settings, seeds, pattern);
  } else {
    await judge(languages, settings, pattern);
    await catchFaults(languages, settings, pattern, args.flag('verbose'));
  }
  console.log(`${counts.passed} passed, ${counts.failed} failed, ${counts.skipped} skipped`);
  process.exit(counts.failed > 0 ? 1 : 0);
} catch (error) {
  // A compiler that is missing or complains, a fault that has lost its place, or a wrong command line.
  console.error((error as Error).message);
  process.exit(2);
}
