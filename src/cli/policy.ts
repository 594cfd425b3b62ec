// `sidelog policy check`: what a policy file says, and which of its lines.
import { existsSync } from 'node:fs';
import { parseRules } from '../serve/permissions/rules.ts';
import type { Rules } from '../serve/permissions/rules.ts';
import { FILE_SIZE_MAX, readInputFileSync } from '../files/input-file.ts';
import { decodeText, excerpt, linesOf } from '../text/lines.ts';
import { CliError, Exit } from './command.ts';
import type { Command, CommandInput, ExitCode } from './command.ts';
import { setting } from './connection.ts';
import { printJson, writeStdout, writeWarning } from './output/stdout.ts';

const ACTIONS = ['read', 'produce', 'consume', 'jobs', 'admin'] as const;
const USUAL = 'policy.csv';

export const policyCommand: Command = {
  name: 'policy check', operands: 'SUBJECT ACTION OBJECT', arity: [3, 3], run: check,
  summary: 'check whether a policy allows an action, and show the matching line',
  options: { policy: { type: 'string', hint: 'FILE', help: `the --policy file of the server (default ${USUAL})` } },
  details: `ACTION is ${ACTIONS.join(', ')}. OBJECT is a log, or "orders*" for a prefix. Exits 1 when it is denied.

A file has lines such as:
  p, orders-api, orders*, produce     the client orders-api may produce to every log whose name begins with orders
  p, staff, *, read
  g, on-call, staff                   on-call is a member of staff
read reads records, and stores nothing. consume also stores positions and processes jobs. produce appends records.
jobs cancels, retries and runs jobs. admin creates, changes, trims and deletes logs, and includes only jobs.`,
};

async function check({ values, operands }: CommandInput): Promise<ExitCode> {
  const [subject, word, log] = operands as [string, string, string];
  const action = ACTIONS.find((known) => known === word);
  if (action === undefined) throw new CliError(`"${word}" is no action; expected ${ACTIONS.join(', ').replace(/, ([^,]*)$/, ' or $1')}`, Exit.usage);
  const file = setting(values, 'policy') ?? USUAL;
  const { text, rules } = readRules(file);
  if (rules.warning !== '') writeWarning(`${file}: ${rules.warning}`);
  const line = rules.find(subject, action, log)?.line ?? null;
  const rule = line === null ? null : lineOf(text, line);
  if (!process.stdout.isTTY) printJson({ allowed: rule !== null, file, line, rule });
  else if (rule === null) void writeStdout(`denied: no line of ${file} lets ${subject} ${action} ${log}\n`);
  else void writeStdout(`allowed by line ${line} of ${file}: ${excerpt(rule)}\n`);
  return rule === null ? Exit.failed : Exit.ok;
}

function lineOf(text: string, number: number): string {
  for (const line of linesOf(text)) if (line.number === number) return line.text.trim();
  return '';
}

function readRules(file: string): { readonly text: string; readonly rules: Rules } {
  if (!existsSync(file)) throw new CliError(`there is no ${file}; name the policy with --policy FILE`, Exit.usage);
  try {
    const text = decodeText(readInputFileSync(file, FILE_SIZE_MAX.policy));
    return { text, rules: parseRules(text) };
  } catch (error) {
    throw new CliError(`${file}: ${(error as Error).message}`, Exit.failed, { cause: error });
  }
}
