// `sidelog forward …`: monitors and controls the forwards of a running server.
import { ErrorCode, SidelogError } from '../../client/client.ts';
import type { ForwardStatus } from '../../wire/forwards/described-forwards.ts';
import { printable } from '../../text/printable.ts';
import { parseDuration } from '../../text/units.ts';
import { orphanOf } from '../../wire/forwards/forward-control.ts';
import { compactedTargetAlert } from '../../wire/forwards/forward-states.ts';
import { CliError, type Command, type CommandInput, Exit, type ExitCode } from '../command.ts';
import { numberOption, parsedOption, withClient } from '../connection.ts';
import { confirm } from '../log/log.ts';
import { type Columns, counted, formatAge, printResult, printRows, wantsJson } from '../output/output.ts';
import { writeStdout } from '../output/stdout.ts';
import { COMMON, confirmResend, withForward, YES } from './common.ts';
import { deadLetterCommands } from './dead-letters.ts';

const NONE_YET = 'There are no forwards. Add one with: sidelog serve --forward NAME=URL';

const COLUMNS: Columns<ForwardStatus> = {
  FORWARD: ({ name }) => name,
  LOG: ({ log }) => log,
  STATE: ({ state }) => state,
  SENT: ({ sent }) => sent,
  BEHIND: ({ behind }) => (Number.isNaN(behind) ? '?' : behind),
  OLDEST: ({ behind, oldestAgeMs }) =>
    Number.isNaN(behind) ? '?' : formatAge(behind === 0 ? null : oldestAgeMs),
  DEAD: ({ dead }) => dead,
  LOST: ({ lost }) => lost,
  TARGET: ({ target }) => target || '-',
};

export const forwardCommands: readonly Command[] = [
  {
    name: 'forward list',
    summary: 'list the forwards, with their state, backlog, dead letters and last error',
    options: COMMON,
    run: list,
  },
  {
    name: 'forward show',
    operands: 'FORWARD',
    arity: [1, 1],
    summary: 'show one forward',
    options: COMMON,
    run: show,
  },
  {
    name: 'forward wait',
    operands: 'FORWARD',
    arity: [1, 1],
    summary: 'wait until the upstream has every record that is in the log now',
    options: {
      timeout: { type: 'string', hint: 'TIME', help: 'exit with 1 after this long (default: no limit)' },
      ...COMMON,
    },
    details:
      'The command also waits for retried dead letters, and checks that an upstream sidelog still has what ' +
      'was sent. Dead and lost records count as finished.',
    run: wait,
  },
  ...deadLetterCommands,
  {
    name: 'forward skip',
    operands: 'FORWARD',
    arity: [1, 1],
    summary: 'move the record that blocks a forward to the dead-letter log',
    options: {
      offset: { type: 'string', hint: 'N', help: 'only if the next record to send has this offset' },
      discard: { type: 'boolean', help: 'discard the record without writing a dead letter' },
      // --discard already states the intent, so no confirmation is needed.
      yes: { ...YES.yes, unlisted: true },
      ...COMMON,
    },
    run: skip,
  },
  {
    name: 'forward move',
    operands: 'FORWARD WHERE',
    arity: [2, 2],
    summary: 'set the next record to send: an offset, earliest or next',
    options: { ...YES, ...COMMON },
    details:
      'Records that the position passes are never sent. Moving it back sends records again: those that the ' +
      'upstream already has arrive twice, even if the upstream is sidelog. In a compacted log, they can ' +
      'overwrite newer values and revive erased ones.',
    run: move,
  },
  {
    name: 'forward dismiss',
    operands: 'FORWARD',
    arity: [1, 1],
    summary: "remove the note that a forward's target may lack records",
    options: COMMON,
    run: (input) =>
      withForward(input, async (client, name) =>
        printResult(input.values, await client.forwards.dismiss(name), `Dismissed the note of ${name}.`),
      ),
  },
  {
    name: 'forward new-origin',
    operands: 'FORWARD',
    arity: [1, 1],
    summary: 'give a forward a new origin, after a cloned data directory has stopped it',
    options: COMMON,
    details:
      'Use this after a data directory was cloned. Records that both clones had not yet sent may arrive twice.',
    run: (input) =>
      withForward(input, async (client, name) => {
        const status = await client.forwards.newOrigin(name);
        const sentence = `Forward ${name} continues at offset ${status.position}, under a new origin.`;
        printResult(input.values, status, sentence);
      }),
  },
  {
    name: 'forward forget',
    operands: 'FORWARD',
    arity: [1, 1],
    summary: 'delete the position of a forward that is no longer configured, and release its backlog',
    options: { ...YES, ...COMMON },
    run: forget,
  },
];

async function list({ values }: CommandInput): Promise<ExitCode> {
  printForwards(values, await withClient(values, (client) => client.forwards.list()));
  return Exit.ok;
}

function show(input: CommandInput): Promise<ExitCode> {
  return withForward(input, async (client, name) =>
    printForwards(input.values, [await client.forwards.status(name)]),
  );
}

function printForwards(values: CommandInput['values'], forwards: readonly ForwardStatus[]): void {
  printRows(values, forwards, COLUMNS, NONE_YET);
  const notes = wantsJson(values) ? [] : forwards.flatMap(notesOf);
  if (notes.length > 0) void writeStdout(`\n${notes.map((note) => `${printable(note)}\n`).join('')}`);
}

/** Returns the details that are too long for the table. */
function notesOf(status: ForwardStatus): string[] {
  const { name, lastError, deadWaiting, resending, lost, discarded, deadLetterLog } = status;
  const retry = `, and send them again with "sidelog forward retry-dead ${name}"`;
  const commands = `see "sidelog forward dead ${name}"${status.compactedTarget === undefined ? retry : ''}`;
  return [
    lastError,
    compactedTargetAlert(status),
    resending === 0 ? '' : `sending up to ${counted(resending, 'dead letter')} again`,
    deadWaiting <= resending ? '' : `${counted(deadWaiting - resending, 'dead letter')} waiting: ${commands}`,
    lost === 0 ? '' : `see which records were lost with: sidelog consume ${deadLetterLog} --format json`,
    discarded === 0 ? '' : `${counted(discarded, 'record')} discarded by hand`,
  ].flatMap((note) => (note === '' ? [] : [`${name}: ${note}`]));
}

function wait(input: CommandInput): Promise<ExitCode> {
  const timeoutMs = parsedOption(input.values, 'timeout', parseDuration);
  return withForward(input, async (client, name) => {
    const status = await client.forwards.wait(name, { timeoutMs }).catch((error: unknown) => {
      if (!(error instanceof SidelogError) || error.code !== ErrorCode.TIMED_OUT) throw error;
      throw new CliError(`timed out: ${error.message}`);
    });
    const { sent, resent, deadWaiting: dead, lost, deadLetterLog, lastError } = status;
    const missing = dead + lost === 0 ? '' : `; ${dead} dead and ${lost} lost, see log ${deadLetterLog}`;
    printResult(
      input.values,
      status,
      `Forward ${name} has caught up: ${counted(sent + resent, 'record')} sent${missing}.`,
      ...[lastError, compactedTargetAlert(status)].filter((note) => note !== '').map(printable),
    );
  });
}

function skip(input: CommandInput): Promise<ExitCode> {
  const options = { offset: numberOption(input.values, 'offset'), discard: input.values.discard === true };
  return withForward(input, async (client, name) => {
    const status = await client.forwards.skip(name, options);
    const fate = options.discard ? 'discarded' : `moved to log ${status.deadLetterLog}`;
    printResult(input.values, status, `Forward ${name} skipped offset ${status.skipped}, which was ${fate}.`);
  });
}

function placeOf(text: string): number | 'earliest' | 'next' {
  if (text === 'earliest' || text === 'next') return text;
  // Accept `end` as an alias, because `sidelog position put` uses that word for the end of the log.
  if (text === 'end') return 'next';
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text);
  throw new CliError(`WHERE: "${text}" is not accepted; expected an offset, earliest or next`, Exit.usage);
}

function move(input: CommandInput): Promise<ExitCode> {
  const place = placeOf(input.operands[1]!);
  return withForward(input, async (client, name) => {
    const { position, end, log, compactedTarget } = await client.forwards.status(name);
    // Fix the end offset now, so that records appended during the confirmation prompt are not skipped.
    const to = place === 'next' ? end : place;
    if (to !== 'earliest' && to > end) {
      throw new CliError(
        `offset ${to} is beyond the end of log "${log}", which is ${end}; to select the end, use next`,
      );
    }
    if (to === 'earliest' || to < position) {
      const effect = `forward ${name} will send its log again from ${to === 'earliest' ? 'the start' : to}`;
      const duplicates = `${effect}, and records that the upstream already has arrive twice`;
      await confirmResend(input.values, duplicates, compactedTarget);
    } else if (to > position) {
      const stale = compactedTarget === undefined ? '' : `, so the table in ${compactedTarget} may be wrong`;
      await confirm(
        input.values,
        `forward ${name} will never send ${counted(to - position, 'record')}${stale}`,
      );
    }
    const status = await client.forwards.move(name, to);
    printResult(input.values, status, `Forward ${name} continues at offset ${status.position}.`);
  });
}

function forget(input: CommandInput): Promise<ExitCode> {
  return withForward(input, async (client, name) => {
    const orphan = orphanOf(await client.forwards.list(), name);
    // The server refuses to forget a forward that is still configured, and explains why.
    const { state, behind, log } = orphan ?? (await client.forwards.status(name));
    if (state === 'unknown' || (orphan !== undefined && behind > 0)) {
      const unsent = state === 'unknown' ? 'records' : counted(behind, 'record');
      const effect = `${unsent} of log "${log}" that forward ${name} has not sent may be deleted`;
      await confirm(input.values, `${effect}, even if another node still has the forward`);
    }
    await client.forwards.forget(name);
    printResult(input.values, { name, log, forgotten: true }, `Forgot the position of forward ${name}.`);
  });
}
