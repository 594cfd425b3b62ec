// The command line: finds the command, prints help, and turns every failure into one line on stderr and an
// exit code. The commands are in the files beside this one.
import { avoidFastApiAbort } from '../start/v8-flags.ts';
import { ArgumentError, ArgumentSizeError } from '../wire/record.ts';
import { shortened } from '../wire/shortened.ts';
import { CliError, commandHelp, Exit, parseCommand } from './command.ts';
import type { Command, ExitCode } from './command.ts';
import { allCommands, commandsOf, COMMON_COMMANDS, helpSections, intendedCommand, isNamed } from './commands.ts';
import { endProcess, interrupted } from './interrupt.ts';
import { checkNames } from './operands.ts';
import { checkStdout, outputTaken, watchOutput, writeStderr, writeStdout } from './output/stdout.ts';

declare const __SIDELOG_VERSION__: string;

const EXIT_CODES = `exit codes: 0 done · 1 the command failed or found a problem · 2 wrong usage or setting
            3 the server cannot be reached · 130 interrupted`;

/** Runs the command of this process, and ends it. */
export async function runProgram(): Promise<void> {
  // Node ends a process that has nothing to wait for. If the command is not done then, it has failed.
  process.exitCode = Exit.failed;
  endProcess(await runCli(process.argv.slice(2)));
}

/** Runs `sidelog ARGS`; resolves with the exit code when all output was taken or a signal came. Never rejects. */
export function runCli(args: readonly string[]): Promise<ExitCode> {
  watchOutput();
  return Promise.race([interrupted(), run(args)]);
}

async function run(args: readonly string[]): Promise<ExitCode> {
  try {
    const code = await dispatch(args);
    await outputTaken();
    checkStdout();
    return code;
  } catch (error) {
    const code = report(error);
    await outputTaken();
    return code;
  }
}

/** Prints to stderr why a command failed. */
function report(error: unknown): ExitCode {
  // The client library checks the limits of its arguments, so a command need not repeat them.
  if (error instanceof CliError || error instanceof ArgumentError || error instanceof ArgumentSizeError) {
    writeStderr(`sidelog: ${withoutLongWords(withoutSecrets(error.message))}\n`);
    return error instanceof CliError ? error.exitCode : Exit.usage;
  }
  // Some commands work on an older Node.js, so its version is checked only after a failure.
  if (process.getBuiltinModule === undefined) {
    writeStderr(`sidelog: this command needs Node.js 20.19, 22.3 or newer, but this is ${process.version}: install Node.js 26\n`);
    return Exit.failed;
  }
  // A bug of sidelog: only here does a stack help, to whoever repairs the code.
  writeStderr(`sidelog: internal error, please report it: ${(error as Error).stack ?? String(error)}\n`);
  return Exit.failed;
}

/** Errors repeat what was given, and that may be a key or token in the wrong place. A token keeps its id. */
function withoutSecrets(message: string): string {
  return message.replace(/-----BEGIN [A-Z ]*PRIVATE KEY[^]*?(-----END [A-Z ]*-----\s*|$)/g, '[a key, not the name of its file]').replace(/(sl_[0-9a-f]{12}_)[\w-]+/g, '$1…');
}

/** An over-long argument that an error repeats would push the explanation off the screen. */
function withoutLongWords(message: string): string {
  return message.replace(/\S{1000,}/g, (word) => shortened(word, 120));
}

async function dispatch(args: readonly string[]): Promise<ExitCode> {
  const [first, second] = args;
  const wantsAll = second === '--all' || second === '-a' || second === 'all';
  const wantsOverview = first === '--help' || first === '-h' || (first === 'help' && (second === undefined || wantsAll));
  if (first === undefined || wantsOverview) {
    void writeStdout(overview(wantsAll ? await allCommandLines() : await commonCommandLines()));
    return first === undefined ? Exit.usage : Exit.ok;
  }
  if (first === '--version' || first === '-v') {
    void writeStdout(`${__SIDELOG_VERSION__}\n`);
    return Exit.ok;
  }
  const words = first === 'help' ? args.slice(1) : args;
  const commands = await commandsOf(words[0]!);
  const group = groupOf(commands, words[0]!);
  if (group.length > 0 && (words[1] === '--help' || words[1] === '-h' || (first === 'help' && words[1] === undefined))) {
    void writeStdout(groupHelp(words[0]!, group));
    return Exit.ok;
  }
  const { command, rest } = await find(commands, words);
  // What follows `--` is not for this program.
  const own = rest.slice(0, rest.includes('--') ? rest.indexOf('--') : rest.length);
  if (first === 'help' || own.includes('--help') || own.includes('-h')) {
    void writeStdout(commandHelp(command));
    return Exit.ok;
  }
  const input = parseCommand(command, rest);
  // The title takes the place of the arguments, which every user of the host can read.
  if (input.values['token'] !== undefined) process.title = `sidelog ${command.name}`;
  const isHidden = command.acceptsHiddenLog === true && input.operands[0]?.startsWith('$');
  if (!isHidden) checkNames(command.operands ?? '', input.operands);
  // A server sets its flags later, so that it can still use the code cache of Node's modules.
  if (command.name !== 'serve' && command.name !== 'run') avoidFastApiAbort();
  try {
    return await command.run(input);
  } catch (error) {
    const log = input.operands[(command.operands ?? '').split(' ').indexOf('LOG')];
    if (log === undefined || !(error instanceof CliError)) throw error;
    throw await (await import('./near-log.ts')).withNearLog(error, log, input.values);
  }
}

/** Finds the command by one or two words (`log create`). */
async function find(
  commands: readonly Command[], words: readonly string[],
): Promise<{ command: Command; rest: readonly string[] }> {
  for (const count of [2, 1]) {
    const name = words.slice(0, count).join(' ');
    const command = commands.find((candidate) => isNamed(candidate, name));
    if (command !== undefined && words.length >= count) return { command, rest: words.slice(count) };
  }
  const group = groupOf(commands, words[0]!);
  const meant = intendedCommand(await allCommands(), words);
  const advice = meant === null ? '' : `; did you mean sidelog ${meant}?`;
  if (group.length > 0) {
    throw new CliError(`${words[0]} needs one of: ${group.map(({ name }) => name.split(' ')[1]).join(', ')}${advice}`, Exit.usage);
  }
  throw new CliError(`there is no command "${words[0]}"${advice || '; see: sidelog help --all'}`, Exit.usage);
}

/** Those of two words: `log create`, `log list`, … */
function groupOf(commands: readonly Command[], word: string): readonly Command[] {
  return commands.filter(({ name }) => name.startsWith(`${word} `));
}

function groupHelp(word: string, group: readonly Command[]): string {
  return [`usage: sidelog ${word} COMMAND [OPTIONS]`, '', 'commands:', ...table(group), '', `sidelog ${word} COMMAND --help shows its options.`, ''].join('\n');
}

/** Its columns fit all of `among`. */
function table(commands: readonly Command[], among = commands): string[] {
  const width = Math.max(...among.map(({ name }) => name.length)) + 2;
  return commands.map(({ name, summary }) => `  ${name.padEnd(width)}${summary}`);
}

async function allCommandLines(): Promise<string[]> {
  const sections = await helpSections();
  const all = sections.flatMap(({ commands }) => commands);
  const lines = sections.flatMap(({ heading, commands }) => ['', `${heading}:`, ...table(commands, all)]);
  return [...lines, '', 'The verbs show and describe are interchangeable.'];
}

async function commonCommandLines(): Promise<string[]> {
  const all = await allCommands();
  const common = COMMON_COMMANDS.flatMap((name) => all.filter((command) => command.name === name));
  const more = `sidelog help --all lists all ${all.length} commands, including schedules, forwards, security and backups.`;
  return ['', 'common commands:', ...table(common), '', more];
}

function overview(commandLines: readonly string[]): string {
  return [
    'usage: sidelog COMMAND [OPTIONS]',
    '',
    'A durable commit log that runs right beside your app.',
    '',
    '  $ sidelog serve &                        # the dashboard is at http://localhost:8400',
    '  $ echo hello | sidelog produce default',
    '  $ sidelog consume default',
    ...commandLines,
    'sidelog COMMAND --help shows its options. Every setting can also come from the environment',
    '(--data-dir is SIDELOG_DATA_DIR) or, for serve, from a file (--config).',
    '',
    EXIT_CODES,
    '',
  ].join('\n');
}
