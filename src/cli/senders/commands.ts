// `sidelog sender …`: shows which senders forward to a log, and which of them have gone silent.
import { parseDuration } from '../../text/units.ts';
import { isClientOrigin } from '../../wire/forwards/origin.ts';
import type { Sender } from '../../wire/forwards/senders.ts';
import { CliError, type Command, type CommandInput, Exit, type ExitCode } from '../command.ts';
import { CONNECTION_OPTIONS, parsedOption, withClient } from '../connection.ts';
import { type Columns, formatAge, JSON_OPTION, printResult, printRows } from '../output/output.ts';

const COMMON = { ...JSON_OPTION, ...CONNECTION_OPTIONS };

const COLUMNS: Columns<Sender> = {
  IDENTITY: ({ identity }) => identity,
  SILENT: ({ silentMs }) => formatAge(silentMs),
  CURSOR: ({ cursor }) => cursor ?? '-',
  ORIGIN: ({ origin }) => origin,
};

export const senderCommands: readonly Command[] = [
  {
    name: 'sender list',
    operands: 'LOG',
    arity: [1, 1],
    summary: 'list the senders that forward to a log, and when each last sent',
    options: {
      silent: { type: 'string', hint: 'TIME', help: 'only those that have sent nothing for this long' },
      ...COMMON,
    },
    details:
      'The sender that has been silent longest is listed first. The identity is that of the certificate or token that was used.',
    run: list,
  },
  {
    name: 'sender forget',
    operands: 'LOG ORIGIN',
    arity: [2, 2],
    summary: 'remove a retired sender from the list, which clears its alert',
    options: COMMON,
    details:
      "The sender's cursor is kept. If it sends again, it reappears in the list and no record is duplicated.",
    run: forget,
  },
];

async function list({ values, operands }: CommandInput): Promise<ExitCode> {
  const log = operands[0]!;
  const leastMs = parsedOption(values, 'silent', parseDuration) ?? 0;
  const all = await withClient(values, (client) => client.senders.list(log));
  const senders = all.filter(({ silentMs }) => silentMs >= leastMs).sort((a, b) => b.silentMs - a.silentMs);
  const none =
    all.length === 0 ? `No sender has forwarded to ${log}.` : 'No sender has been silent for so long.';
  printRows(values, senders, COLUMNS, none);
  return Exit.ok;
}

async function forget({ values, operands }: CommandInput): Promise<ExitCode> {
  const [log, origin] = operands as [string, string];
  const wasListed =
    isClientOrigin(origin) && (await withClient(values, (client) => client.senders.forget(log, origin)));
  if (!wasListed)
    throw new CliError(`${log} has no sender with that origin; see: sidelog sender list ${log}`);
  printResult(values, { log, origin, forgotten: true }, `${origin} is off the list until it sends again.`);
  return Exit.ok;
}
