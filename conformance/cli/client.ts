// `client`: the suite against a client library, through its adapter.
import { writeFileSync } from 'node:fs';
import { BlockList, isIP } from 'node:net';
import type { ClientCase } from '../clients/case.ts';
import { clientCases } from '../clients/cases/all.ts';
import type { ClientResult, ClientRun } from '../clients/runner.ts';
import {
  CLIENT_PROFILES,
  clientVerdict,
  DEFAULT_SEEDS,
  inParallel,
  runClientCase,
  whyNot,
} from '../clients/runner.ts';
import type { Status } from '../engine/case.ts';
import { matches } from '../engine/case.ts';
import type { CaseResult } from '../engine/result.ts';
import { levelOf, PROTOCOL_VERSION, SUITE_VERSION } from '../engine/suite.ts';
import { count, EXIT } from '../engine/verdict.ts';
import type { ClientReport } from '../report/html.ts';
import { clientHtmlReport } from '../report/html.ts';
import { junitReport } from '../report/junit.ts';
import { Tap } from '../report/tap.ts';
import type { Args } from './args.ts';
import { parseArgs, UsageError } from './args.ts';
import { patterns, reportFile } from './shared-options.ts';

const VALUED = [
  'case',
  'skip',
  'level',
  'timeout-scale',
  'jobs',
  'far',
  'report',
  'known-failing',
  'seed',
  'seeds',
];
const FORMATS = {
  json: (report: ClientReport): string => `${JSON.stringify(report, null, 1)}\n`,
  junit: junitReport,
  html: clientHtmlReport,
};
/** The status of a case that `--known-failing` lists. */
const KNOWN_FAILING: Partial<Record<Status, Status>> = { fail: 'xfail', warn: 'xfail', pass: 'xpass' };
const SEED_MAX = 0xffff_ffff;
const print = (line: string): void => void process.stdout.write(`${line}\n`);

export async function clientCommand(argv: readonly string[]): Promise<number> {
  const args = parseArgs(argv, VALUED, ['quiet', 'list']);
  const chosen = chosenCases(args);
  if (args.flag('list')) {
    for (const it of chosen)
      print(`${it.id.padEnd(44)} ${it.profile.padEnd(12)} ${levelOf(it).padEnd(6)} ${it.title}`);
    return EXIT.conformant;
  }
  const run = runOf(args);
  const jobs = args.whole('jobs', 4, 1, 64);
  const knownFailing = casesOf(args, 'known-failing');
  const reports = args.list('report').map(reportFile);
  const started = new Date();
  const tap = new Tap(print);
  const tell = (result: CaseResult): CaseResult => {
    if (!args.flag('quiet') || result.status !== 'pass') tap.result(result);
    if (result.timeline !== undefined && result.status !== 'skip') tap.comment(result.timeline.join('\n'));
    return result;
  };
  const probe = await runClientCase(PROBE, run);
  if (probe.status !== 'pass') {
    tell(probe);
    print('Bail out! The adapter does not connect, so no case can be run.');
    return EXIT.harness;
  }
  // The seeded cases take longest, so they start first.
  const queue = [...chosen.filter((it) => it.isSeeded), ...chosen.filter((it) => !it.isSeeded)];
  const cases = await inParallel(queue, jobs, async (it) => {
    const result = await runClientCase(it, run);
    const repro =
      result.status === 'pass' || result.status === 'skip' ? undefined : repeatCommand(result, run);
    const status = knownFailing.includes(it)
      ? (KNOWN_FAILING[result.status] ?? result.status)
      : result.status;
    return tell({ ...result, status, repro });
  });
  const report = reportOf(cases, run, started);
  tap.end();
  tap.comment(`seeds ${report.seeds}`);
  for (const { profile, why } of report.summary) tap.comment(`${profile.padEnd(12)} ${why || 'conformant'}`);
  tap.comment(`${report.seconds.toFixed(1)} s, exit ${report.exitCode}\n${report.verdict || 'no verdict'}`);
  for (const { format, file } of reports) writeFileSync(file, FORMATS[format](report));
  return report.exitCode;
}

function reportOf(cases: readonly CaseResult[], run: Required<ClientRun>, started: Date): ClientReport {
  const verdict = clientVerdict(cases);
  const summary = CLIENT_PROFILES.map((profile) => {
    const why = whyNot(profile, cases);
    const at = (level: string) =>
      count(cases.filter((result) => result.profile === profile && result.level === level));
    return {
      profile,
      must: at('must'),
      should: at('should'),
      may: at('may'),
      conformant: why === null,
      why: why ?? '',
    };
  });
  return {
    suite: SUITE_VERSION,
    protocol: PROTOCOL_VERSION,
    targetName: run.program.command.map(shellWord).join(' '),
    seeds: `${run.seeds.first} to ${run.seeds.first + run.seeds.count - 1}`,
    node: process.version,
    started: started.toISOString(),
    seconds: (Date.now() - started.getTime()) / 1000,
    cases,
    summary,
    verdict,
    exitCode: exitCodeOf(cases, cases.length === clientCases.length && verdict === ''),
  };
}

function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

function repeatCommand({ id, seed }: ClientResult, { program, scale, level, far }: ClientRun): string {
  const options = [
    ...['--case', id],
    ...(seed === undefined ? [] : ['--seed', String(seed)]),
    ...(level === 'must' ? [] : ['--level', level]),
    ...(scale === 1 ? [] : ['--timeout-scale', String(scale)]),
    ...(far === null ? [] : ['--far', far]),
  ];
  return ['node', process.argv[1]!, 'client', ...options, '--', ...program.command].map(shellWord).join(' ');
}

/** Spares whoever has a broken adapter the same failure in every case. */
const PROBE: ClientCase = {
  id: 'adapter',
  title: 'The adapter starts, and answers the command connect.',
  reqs: ['SL-CLIENT-1'],
  profile: 'core',
  run: (t) => t.connect(),
};

function exitCodeOf(results: readonly CaseResult[], lacksVerdict: boolean): number {
  if (results.some(({ status }) => status === 'fail')) return EXIT.failures;
  if (results.some(({ status }) => status === 'error')) return EXIT.harness;
  if (results.some(({ status }) => status === 'xpass')) return EXIT.stale;
  const isExcused = results.some(({ status, profile }) => status === 'xfail' && profile === 'core');
  return lacksVerdict && !isExcused ? EXIT.failures : EXIT.conformant;
}

/** The cases that the patterns of an option match. */
function casesOf(args: Args, option: string): ClientCase[] {
  return patterns(args.list(option)).flatMap((pattern) => {
    const found = clientCases.filter(({ id }) => matches(pattern, id) || matches(`client/${pattern}`, id));
    if (found.length === 0)
      throw new UsageError(`--${option} ${pattern}: no case matches; client --list shows them`);
    return found;
  });
}

function chosenCases(args: Args): ClientCase[] {
  const [wanted, unwanted] = [casesOf(args, 'case'), casesOf(args, 'skip')];
  return clientCases.filter((it) => (wanted.length === 0 || wanted.includes(it)) && !unwanted.includes(it));
}

function runOf(args: Args): Required<ClientRun> {
  if (args.rest.length === 0)
    throw new UsageError('client wants the adapter, as in: client -- python3 adapter.py');
  const scale = args.number('timeout-scale', 1);
  if (scale === 0 || scale > 100) throw new UsageError('--timeout-scale wants a number above 0, up to 100');
  const level = args.text('level') ?? 'must';
  if (level !== 'must' && level !== 'should')
    throw new UsageError(`--level ${level}: must be must or should`);
  const far = args.text('far');
  if (far !== null && !isFar(far)) {
    throw new UsageError(`--far ${far}: must be an IP address of this machine that is not loopback`);
  }
  const seeds = {
    first: args.whole('seed', DEFAULT_SEEDS.first, 0, SEED_MAX),
    count: args.whole('seeds', args.text('seed') === null ? DEFAULT_SEEDS.count : 1, 1, SEED_MAX),
  };
  return { program: { command: args.rest }, scale, level, far, seeds };
}

function isFar(host: string): boolean {
  const near = new BlockList();
  near.addSubnet('127.0.0.0', 8);
  near.addAddress('0.0.0.0');
  near.addSubnet('::', 127, 'ipv6');
  return isIP(host) !== 0 && !near.check(host, isIP(host) === 6 ? 'ipv6' : 'ipv4');
}
