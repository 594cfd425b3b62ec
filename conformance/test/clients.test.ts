// The suite for clients as a program, with adapters that are sound, partial and broken. Takes a build.
// conformance/clients/run.mjs judges the libraries themselves, and their planted faults.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { misfits } from '../../test/planted/plant.ts';
import { endAll, run, temporaryFolder } from '../../test/support/sidecar.ts';
import { clientCases } from '../clients/cases/all.ts';
import { clientVerdict, inParallel, runClientCase } from '../clients/runner.ts';
import type { CaseResult } from '../engine/result.ts';
import { buildTypeScript, LIBRARIES } from '../selftest/client-builds.ts';

const test = suite('conformance/clients');
const FAULTS = Object.values(LIBRARIES).flatMap(({ faults }) => faults);

test.after(endAll);

const client = (...argv: string[]) =>
  run(['client', ...argv], { program: [process.execPath, resolve('dist/conformance.mjs')] });

/** An adapter that gives every command these fields, and does nothing. */
const answering = (fields: string): string[] => [
  'sh',
  '-c',
  `n=0; while read -r line; do n=$((n + 1)); echo '{"n":'$n'${fields}}'; done`,
];

test('every planted fault has its place, and every case a fault that it must catch', () => {
  assert.equal(misfits(FAULTS), [], 'the line has changed: adapt conformance/clients/faults/');
  const named = new Set(FAULTS.flatMap(({ cases }) => cases.map((id) => `client/${id}`)));
  assert.equal([...named].sort(), clientCases.map(({ id }) => id).sort());
});

test('no case passes with an adapter that does nothing, and says that all went well or that all failed', async () => {
  for (const fields of [',"offset":0', ',"error":{"outcome_unknown":true}']) {
    const settings = {
      program: { command: answering(fields) },
      scale: 0.02,
      level: 'should',
      far: null,
    } as const;
    const results = await inParallel(clientCases, 16, (it) => runClientCase(it, settings));
    assert.equal(
      results.filter(({ status }) => status === 'pass').map(({ id }) => id),
      [],
    );
  }
});

test('a command that the adapter lacks takes its profile out of the verdict, and core all of it', () => {
  const lacking = (profile: string) =>
    clientCases.map((it) => ({
      ...it,
      ...(it.profile === profile ? { status: 'skip', capability: 'command' } : { status: 'pass' }),
    })) as unknown as CaseResult[];
  assert.match(
    clientVerdict(lacking('tls')),
    /^sidelog 1\.1 client: core, auth, .*groups, jobs, table-start; suite/,
  );
  assert.is(clientVerdict(lacking('core')), '');
});

test('a failure is told with its rule and what happened, and a SHOULD only warns', async () => {
  const { command } = await buildTypeScript(LIBRARIES['typescript']!.faults, temporaryFolder());
  const withFault = (name: string): string[] => ['--', 'env', `SIDELOG_FAULT=${name}`, ...command];
  const report = join(temporaryFolder(), 'report.xml');
  const cases = ['--timeout-scale', '4', '--case', 'append/plain,client/append/lost-answer'];
  const failed = await client(...cases, '--report', `junit=${report}`, ...withFault('lost-is-sent-again'));
  assert.is(failed.code, 1, failed.stderr);
  assert.match(failed.stdout, /^ok \d - client\/append\/plain$/m);
  assert.match(failed.stdout, /not ok \d - client\/append\/lost-answer.*SL-ERR-9.*PRODUCE \d takes effect/s);
  assert.match(readFileSync(report, 'utf8'), /name="append\/lost-answer".*<failure/);
  const warned = await client('--case', 'work/extends', '--timeout-scale', '0.1', '--', ...answering(''));
  assert.is(warned.code, 0, warned.stdout);
  assert.match(warned.stdout, 'ok 1 - client/work/extends # warn');
  assert.match(warned.stdout, /^# seeds 1 to 6$/m, 'a run that passes prints its seeds');
});

test('the time that a large command takes to reach the adapter does not count against the client', async () => {
  // The relay stops for longer than the patience of a case, at the first chunk that ends no line.
  const relay = `let pauseMs = 11_000;
    for await (const chunk of process.stdin) {
      if (!chunk.includes(10)) await new Promise((resolve) => setTimeout(resolve, pauseMs)).then(() => (pauseMs = 0));
      process.stdout.write(chunk);
    }`;
  const adapter = (await buildTypeScript([], temporaryFolder())).command;
  const script = 'relay=$1; shift; "$0" --input-type=module -e "$relay" | "$@"';
  const program = { command: ['sh', '-c', script, process.execPath, relay, ...adapter] };
  const large = clientCases.find(({ id }) => id === 'client/frames/reads-while-writing')!;
  const { status, reason } = await runClientCase(large, { program, scale: 2, level: 'should', far: null });
  assert.is(status, 'pass', reason);
});

test('a seeded failure shows its seed and timeline, and a command that repeats it', async () => {
  const report = join(temporaryFolder(), 'report.html');
  const options = ['--case', 'seeded/appends', '--seed', '7', '--seeds', '3', '--report', `html=${report}`];
  const { code, stdout } = await client(...options, '--', ...answering(',"offset":0'));
  assert.is(code, 1, stdout);
  assert.match(stdout, /requirements: "SL-CLIENT-1"\n.*reason: "seed 7: .*# +\d+ ms +process 2 </s);
  assert.match(
    readFileSync(report, 'utf8'),
    /seed 7: .*--seed 7 --.*timeline.*MUST NOT report a write as stored/s,
  );
  const repeated = spawnSync('sh', ['-c', JSON.parse(/reproduce: (.*)/.exec(stdout)![1]!)], {
    encoding: 'utf8',
  });
  assert.is(repeated.status, 1, repeated.stderr);
  assert.match(repeated.stdout, 'reason: "seed 7: ');
});

test('a known failure does not fail the run, but one that passes does', async () => {
  const list = join(temporaryFolder(), 'known.txt');
  writeFileSync(list, '# not implemented yet\nappend/empty-*\n');
  const options = ['--case', 'append/empty-key', '--known-failing', `@${list}`, '--'];
  const known = await client(...options, ...answering(',"offset":0'));
  assert.is(known.code, 0, known.stdout);
  assert.match(known.stdout, 'client/append/empty-key # TODO known failing');
  const stale = await client(...options, ...(await buildTypeScript([], temporaryFolder())).command);
  assert.is(stale.code, 4, stale.stdout);
});

test('an adapter that cannot be used is told so once', async () => {
  for (const [command, said] of [
    [['no-such-program'], /cannot be run/],
    [['sh', '-c', 'echo no library >&2; exit 7'], /exit 7.*stderr: no library/s],
    [['sh', '-c', 'echo hello; cat'], /print all else to stderr: hello/],
    [answering(',"records":[null]'), /must be a list of objects/],
    [answering(',"skip":"nothing"'), /SKIP nothing/],
  ] as const) {
    const { code, stdout } = await client('--', ...command);
    assert.is(code, 3, stdout);
    assert.match(stdout, said);
    assert.match(stdout, /\nBail out!.*\n$/);
  }
});

test('a wrong command line says what is wanted', async () => {
  for (const [argv, said] of [
    [[], /wants the adapter/],
    [['--case', 'nope', '--', 'true'], /client --list/],
    [['--far', '127.0.0.2', '--', 'true'], /not loopback/],
    [['--report', 'pdf=x', '--', 'true'], /junit=FILE or html=FILE/],
    [['--known-failing', 'nope', '--', 'true'], /client --list/],
    [['--seeds', '0', '--', 'true'], /--seeds wants a whole number from 1/],
  ] as const) {
    const { code, stderr } = await client(...argv);
    assert.is(code, 2);
    assert.match(stderr, said);
  }
});

test.run();
