// `client`: the suite against a client library, through its adapter.
import { closeSync, openSync, writeFileSync } from 'node:fs';
import { BlockList, isIP } from 'node:net';
import type { ClientCase } from '../clients/case.ts';
import { clientCases } from '../clients/cases/all.ts';
import type { ClientRun } from '../clients/runner.ts';
import { CLIENT_PROFILES, clientVerdict, inParallel, runClientCase, whyNot } from '../clients/runner.ts';
import { matches } from '../engine/case.ts';
import type { CaseResult } from '../engine/result.ts';
import { levelOf, PROTOCOL_VERSION, SUITE_VERSION } from '../engine/suite.ts';
import { EXIT } from '../engine/verdict.ts';
import { junitReport } from '../report/junit.ts';
import { Tap } from '../report/tap.ts';
import type { Args } from './args.ts';
import { parseArgs, UsageError, write } from './args.ts';

const VALUED = ['case', 'skip', 'level', 'timeout-scale', 'jobs', 'far', 'report'];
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
  const reports = args.list('report').map(reportFile);
  const beganMs = performance.now();
  const tap = new Tap(print);
  const tell = (result: CaseResult): CaseResult => {
    if (!args.flag('quiet') || result.status !== 'pass') tap.result({ ...result, notes: [] });
    if (result.notes !== undefined && result.status !== 'skip') tap.comment(result.notes.join('\n'));
    return result;
  };
  const probe = await runClientCase(PROBE, run);
  if (probe.status !== 'pass') {
    tell(probe);
    print('Bail out! The adapter does not connect, so no case can be run.');
    return EXIT.harness;
  }
  const cases = await inParallel(chosen, jobs, async (it) => tell(await runClientCase(it, run)));
  const verdict = clientVerdict(cases);
  const seconds = (performance.now() - beganMs) / 1000;
  const exitCode = exitCodeOf(cases, chosen.length === clientCases.length && verdict === '');
  tap.end();
  for (const profile of CLIENT_PROFILES)
    tap.comment(`${profile.padEnd(12)} ${whyNot(profile, cases) ?? 'conformant'}`);
  tap.comment(`${seconds.toFixed(1)} s, exit ${exitCode}\n${verdict || 'no verdict'}`);
  const report = { suite: SUITE_VERSION, protocol: PROTOCOL_VERSION, seconds, cases, verdict, exitCode };
  for (const { format, file } of reports) {
    writeFileSync(file, format === 'junit' ? junitReport(report) : `${JSON.stringify(report, null, 1)}\n`);
  }
  return exitCode;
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
  return lacksVerdict ? EXIT.failures : EXIT.conformant;
}

function chosenCases(args: Args): ClientCase[] {
  const [wanted, unwanted] = ['case', 'skip'].map((option) =>
    args.list(option).flatMap((pattern) => {
      const found = clientCases.filter(({ id }) => matches(pattern, id) || matches(`client/${pattern}`, id));
      if (found.length === 0)
        throw new UsageError(`--${option} ${pattern}: no case is called so; client --list has them`);
      return found;
    }),
  ) as [ClientCase[], ClientCase[]];
  return clientCases.filter((it) => (wanted.length === 0 || wanted.includes(it)) && !unwanted.includes(it));
}

function runOf(args: Args): ClientRun {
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
  return { program: { command: args.rest }, scale, level, far };
}

function isFar(host: string): boolean {
  const near = new BlockList();
  near.addSubnet('127.0.0.0', 8);
  near.addAddress('0.0.0.0');
  near.addSubnet('::', 127, 'ipv6');
  return isIP(host) !== 0 && !near.check(host, isIP(host) === 6 ? 'ipv6' : 'ipv4');
}

function reportFile(word: string): { format: string; file: string } {
  const [, format, file] = /^(json|junit)=(.+)$/.exec(word) ?? [];
  if (format === undefined) throw new UsageError(`--report ${word}: must be json=FILE or junit=FILE`);
  write(() => closeSync(openSync(file!, 'a')));
  return { format, file: file! };
}
