// `sidelog forward dead`, `retry-dead` and `discard-dead`.
import type { ForwardDeadLetter, ForwardLetterResult } from '../../wire/forwards/described-forwards.ts';
import { LETTERS_LISTED_MAX, LETTERS_NAMED_MAX } from '../../wire/forwards/forward-control.ts';
import { CliError, type Command, type CommandInput, Exit, type ExitCode } from '../command.ts';
import { numberOption } from '../connection.ts';
import { confirm } from '../log/log.ts';
import { type Columns, counted, formatAge, printResult, printRows } from '../output/output.ts';
import { writeStderr } from '../output/stdout.ts';
import { COMMON, confirmResend, withForward, YES } from './common.ts';

const CELL_LENGTH_MAX = 40;
/** Upper bound of --limit, because all dead letters are collected in memory for one table. */
const LISTED_MAX = 10_000;

const COLUMNS: Columns<ForwardDeadLetter> = {
  LETTER: ({ letter }) => letter,
  OFFSET: ({ offset }) => offset,
  AGE: ({ deadAt }) => formatAge(Date.now() - deadAt),
  STATE: ({ isQueued }) => (isQueued ? 'queued' : 'waiting'),
  REASON: ({ reason, status }) => `${reason} ${status}`.trim(),
  ANSWER: ({ answer }) => shortened(answer),
  VALUE: ({ preview }) => shortened(preview),
};

export const deadLetterCommands: readonly Command[] = [
  {
    name: 'forward dead',
    operands: 'FORWARD',
    arity: [1, 1],
    summary: 'list the pending dead letters of a forward, oldest first',
    options: {
      from: { type: 'string', hint: 'LETTER', help: 'begin at this dead letter' },
      limit: { type: 'string', hint: 'N', help: `maximum number to list (default ${LETTERS_LISTED_MAX})` },
      ...COMMON,
    },
    details: 'LETTER is an offset in the dead-letter log, where "sidelog consume" shows the full record.',
    run: list,
  },
  {
    name: 'forward retry-dead',
    operands: 'FORWARD [LETTER...]',
    arity: [1, 1 + LETTERS_NAMED_MAX],
    summary: 'resend all pending dead letters, or the given ones',
    options: { limit: { type: 'string', hint: 'N', help: 'only the oldest N' }, ...YES, ...COMMON },
    details:
      'Each record is resent with its original idempotency key; "sidelog forward wait" covers them. One ' +
      'that is refused again becomes a new dead letter. Partly accepted ones are sent only if you name them. ' +
      'The command asks first if the target is compacted, because a dead letter can overwrite a newer value.',
    run: retry,
  },
  {
    name: 'forward discard-dead',
    operands: 'FORWARD [LETTER...]',
    arity: [1, 1 + LETTERS_NAMED_MAX],
    summary: 'discard pending dead letters',
    options: { all: { type: 'boolean', help: 'all pending and queued dead letters' }, ...YES, ...COMMON },
    details: 'The records stay in the dead-letter log, and can no longer be retried.',
    run: discard,
  },
];

function shortened(text: string): string {
  return text.length <= CELL_LENGTH_MAX ? text || '-' : `${text.slice(0, CELL_LENGTH_MAX - 1)}…`;
}

/** Returns the dead letters given as operands, or undefined if there are none. */
function namedLetters({ operands }: CommandInput): number[] | undefined {
  const letters = operands.slice(1).map((text) => {
    if (/^\d{1,15}$/.test(text)) return Number(text);
    const message = `LETTER: "${text}" is not accepted; expected a number that "sidelog forward dead" shows`;
    throw new CliError(message, Exit.usage);
  });
  return letters.length === 0 ? undefined : letters;
}

function list(input: CommandInput): Promise<ExitCode> {
  const limit = numberOption(input.values, 'limit', 1, LISTED_MAX) ?? LETTERS_LISTED_MAX;
  let from: number | null = numberOption(input.values, 'from') ?? 0;
  return withForward(input, async (client, name) => {
    const letters: ForwardDeadLetter[] = [];
    while (from !== null && letters.length < limit) {
      const wanted = Math.min(LETTERS_LISTED_MAX, limit - letters.length);
      const page = await client.forwards.deadLetters(name, { from, limit: wanted });
      letters.push(...page.letters);
      from = page.next;
    }
    printRows(input.values, letters, COLUMNS, `No dead letter of forward ${name} waits.`);
    if (from !== null) writeStderr(`There may be more: continue with --from ${from}\n`);
  });
}

function retry(input: CommandInput): Promise<ExitCode> {
  const options = { letters: namedLetters(input), limit: numberOption(input.values, 'limit', 1) };
  return withForward(input, async (client, name) => {
    const { compactedTarget } = await client.forwards.status(name);
    if (compactedTarget !== undefined) {
      const effect = `forward ${name} will send dead letters out of order`;
      await confirmResend(input.values, effect, compactedTarget);
    }
    const result = await client.forwards.retryDead(name, options);
    const sentence =
      result.letters === 0
        ? `Forward ${name} has no further dead letter to send again.`
        : `Forward ${name} sends ${counted(result.letters, 'dead letter')} again: "sidelog forward wait ${name}" waits for that.`;
    printResult(input.values, result, sentence, ...leftOut(result, options.letters !== undefined));
  });
}

function discard(input: CommandInput): Promise<ExitCode> {
  const letters = namedLetters(input);
  if ((letters === undefined) !== (input.values.all === true)) {
    throw new CliError('name the dead letters to discard, or use --all', Exit.usage);
  }
  return withForward(input, async (client, name) => {
    let before: number | undefined;
    if (letters === undefined && input.values.yes !== true) {
      const { deadWaiting, position } = await client.forwards.status(name);
      // More records may be rejected during the prompt.
      before = position;
      await confirm(input.values, `forward ${name} will never send ${counted(deadWaiting, 'dead letter')}`);
    }
    const result = await client.forwards.discardDead(name, letters ?? 'all', { before });
    const sentence = `Discarded ${counted(result.letters, 'dead letter')} of forward ${name}.`;
    printResult(input.values, result, sentence, ...leftOut(result, true));
  });
}

function leftOut({ name, skipped, partlyAccepted }: ForwardLetterResult, wereNamed: boolean): string[] {
  const why = wereNamed
    ? 'not waiting'
    : 'without a record, of another forward, or newer than the restored log';
  const byName = `sent only by name: "sidelog forward dead ${name}" lists them`;
  return [
    ...(skipped === 0 ? [] : [`Skipped ${counted(skipped, 'letter')}: ${why}.`]),
    ...(partlyAccepted === 0
      ? []
      : [`Left ${counted(partlyAccepted, 'partly accepted letter')}, ${byName}.`]),
  ];
}
