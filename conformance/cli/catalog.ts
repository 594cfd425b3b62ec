// `list`, `explain` and `coverage`: what the suite has, without a server.
import { clientCases } from '../clients/cases/all.ts';
import { cases, coverage, levelOf, requirement, requirements, waivers } from '../engine/suite.ts';
import { isMust } from '../requirements.ts';
import { matches } from '../engine/case.ts';
import { UsageError, parseArgs } from './args.ts';

const print = (text: string): void => void process.stdout.write(`${text}\n`);

export async function listCommand(argv: readonly string[]): Promise<number> {
  const args = parseArgs(argv, [], ['json', 'md']);
  const rows = cases().map((it) => ({
    id: it.id, profile: it.profile, level: levelOf(it), title: it.title, requirements: it.reqs, needs: it.needs, since: it.since ?? '1.0.0',
  }));
  if (args.flag('json')) print(JSON.stringify(rows, null, 1));
  else if (args.flag('md')) {
    print('| case | profile | level | what it holds a server to | requirements |\n|---|---|---|---|---|');
    for (const row of rows) print(`| \`${row.id}\` | ${row.profile} | ${row.level} | ${row.title} | ${row.requirements.join(' ')} |`);
  } else for (const row of rows) print(`${row.id.padEnd(44)} ${row.profile.padEnd(12)} ${row.level.padEnd(6)} ${row.title}`);
  return 0;
}

export async function explainCommand(argv: readonly string[]): Promise<number> {
  const args = parseArgs(argv, [], [], 1);
  const pattern = args.words[0];
  if (pattern === undefined) throw new UsageError('explain wants a case, as in: explain produce/bad-body-crc');
  const found = cases().filter((it) => matches(pattern, it.id) || it.was === pattern || it.reqs.includes(pattern));
  const ofClients = clientCases.filter((it) => matches(pattern, it.id) || it.reqs.includes(pattern));
  if (found.length + ofClients.length === 0) throw new UsageError(`no case is called ${pattern}; see: list`);
  for (const it of found) {
    print(`${it.id}\n  ${it.title}\n  profile ${it.profile}, level ${levelOf(it)}, since ${it.since ?? '1.0.0'}`);
    if (it.needs.length > 0) print(`  needs ${it.needs.join(', ')}`);
    if (it.modes) print('  runs three times: frames whole, byte by byte, and coalesced with the next frame');
    printSentences(it.reqs);
    print(`  must fail against the mutants: ${it.kills.join(', ') || 'none'}\n`);
  }
  for (const it of ofClients) {
    print(`${it.id}\n  ${it.title}\n  for clients, profile ${it.profile}, level ${levelOf(it)}`);
    printSentences(it.reqs);
    print('');
  }
  return 0;
}

function printSentences(ids: readonly string[]): void {
  for (const id of ids) {
    const sentence = requirement(id);
    print(`  [${id}] §${sentence?.section ?? '?'}\n    ${sentence?.text ?? '(no such requirement)'}`);
  }
}

export async function coverageCommand(argv: readonly string[]): Promise<number> {
  const args = parseArgs(argv, [], ['json']);
  const map = coverage();
  const musts = requirements.filter(isMust);
  const covered = musts.filter(({ id }) => map.get(id)!.length > 0);
  const totals = {
    requirements: requirements.length, musts: musts.length, covered: covered.length,
    waived: Object.keys(waivers).length, cases: cases().length, clientCases: clientCases.length,
    later: 0, // here and in each requirement for programs that read it: none waits for a kind of test
  };
  if (args.flag('json')) {
    const rows = requirements.map((one) => ({ ...one, later: null, cases: map.get(one.id), waiver: waivers[one.id] }));
    print(JSON.stringify({ totals, requirements: rows }, null, 1));
    return 0;
  }
  for (const { id, level } of requirements) {
    const by = map.get(id)!.join(' ') || (waivers[id] ? `waived: ${waivers[id]}` : '(none)');
    print(`${id.padEnd(14)} ${level.padEnd(10)} ${by}`);
  }
  const counts = `${totals.cases} cases, and ${totals.clientCases} for clients`;
  print(`\n${totals.requirements} requirements; ${totals.covered} of ${totals.musts} MUSTs covered, ${totals.waived} waived; ${counts}`);
  return 0;
}
