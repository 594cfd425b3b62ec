// `sidelog serve`: runs a sidecar until a signal. When it is ready, exactly one line goes to stdout; all else
// is the log on stderr.
import { fstatSync, writeSync } from 'node:fs';
import { basename, relative, resolve } from 'node:path';
import { isSea } from 'node:sea';
import { environmentName, flagName, loadSettings, SettingError, SETTINGS, unknownVariables } from '../../start/config.ts';
import type { Settings } from '../../start/config.ts';
import { createLogger } from '../../text/logger.ts';
import type { LogFields, Logger } from '../../text/logger.ts';
import { IdentityError } from '../../node/identity.ts';
import { messageOf } from '../../segment/damage.ts';
import { JournalVersionError } from '../../segment/raft-state/journal-format.ts';
import { CannotLockError, DirectoryInUseError } from '../../segment/lock/lock-holds.ts';
import { startSidecar } from '../../sidecar.ts';
import type { ReadyInfo, Sidecar } from '../../sidecar.ts';
import { explainLoopbackInContainer } from '../../start/container.ts';
import { allowGathering } from '../../wiring/gathering.ts';
import { controlGarbage } from '../../start/garbage.ts';
import { memoryPlanOf } from '../../start/memory-limit.ts';
import { StartError } from '../../start/start-checks.ts';
import { tuneEngine } from '../../start/v8-flags.ts';
import { parseAddress } from '../../text/units.ts';
import { tryOr } from '../../wire/errors.ts';
import type { OnStandby } from '../../wiring/standby/sidecar.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode, OptionSpec, OptionSpecs, OptionValues } from '../command.ts';
import { drainServer } from './drain.ts';
import { endAtOnce, leaveSignals } from '../interrupt.ts';
import { stopWell, watchForEnd } from './life.ts';
import { linger, shouldLinger } from './linger.ts';
import { debugToggle, type EarlyExit, superviseStartup } from './startup.ts';
import { printJson, waitForReadersAtMost } from '../output/stdout.ts';

/** Signals so close together count as one: the terminal sends Ctrl-C to npm and its child, and npm passes it on. */
const ONE_SIGNAL_MS = 500;
/** How long readers of the log may delay the end of the process. */
const LOG_PATIENCE_MS = 1000;

/** The groups of the help, each by its first setting. */
const HEADINGS: Partial<Record<keyof Settings, string>> = {
  dataDir: 'this node', bootstrapExpect: 'a cluster', tlsCert: 'security', httpHost: 'HTTP', indexBackend: 'storage and limits',
  forward: 'forwards', mirror: 'mirrors', push: 'pushes', bucket: 'a bucket', shutdownGrace: 'shutdown', logFormat: 'server log',
};

/** The options of every command that runs a server. */
export const SERVER_OPTIONS: OptionSpecs = {
  config: { type: 'string', hint: 'FILE', help: 'file of settings, in YAML ("dataDir: /data") or JSON' },
  ...Object.fromEntries(SETTINGS.map((setting): [string, OptionSpec] => [
    flagName(setting.key),
    {
      type: setting.kind === 'flag' ? 'boolean' : 'string',
      ...(isList(setting.kind) ? { multiple: true } : {}),
      heading: HEADINGS[setting.key],
      hint: setting.hint ?? (setting.kind === 'choice' ? setting.choices!.join('|') : setting.kind.toUpperCase()),
      help: setting.fallback === null || setting.kind === 'flag' || isList(setting.kind) ? setting.help : `${setting.help} (default ${String(setting.fallback)})`,
    },
  ])),
};

export const serveCommand: Command = {
  name: 'serve',
  summary: 'run a sidecar',
  options: {
    check: { type: 'boolean', help: 'validate the settings and their files, and exit without starting' },
    ...SERVER_OPTIONS,
  },
  details: `Precedence: flags, then SIDELOG_* (--data-dir is ${environmentName('dataDir')}), then --config, then defaults.
SIGTERM finishes open requests and exits 0; a second one exits at once. A server that listens only on
loopback first serves its connected clients for up to 5 s more. SIGINT skips that wait.
SIGHUP reloads certificates, tokens and policy.
SIGUSR2 turns log level debug on, and off again.
--check writes nothing and opens no socket, so it cannot detect a port in use or a rejected credential.`,
  run: serve,
};

function isList(kind: string): boolean {
  return kind === 'list' || kind === 'addresses';
}

async function serve({ values }: CommandInput): Promise<ExitCode> {
  if (values['check'] === true) return check(values);
  const { sidecar, settings, logger } = await begin(values, () => process.exit(Exit.ok));
  explainLoopbackInContainer(settings, logger);
  // Before the ready line, because a signal may follow it at once.
  const ended = run(sidecar, settings, logger);
  printJson(sidecar.ready);
  if (process.stderr.isTTY === true) process.stderr.write(welcome(sidecar.ready));
  return ended;
}

async function check(values: OptionValues): Promise<ExitCode> {
  const { settings, logger } = configure(values);
  const { checkStartup } = await import('./check.ts');
  await checkStartup(settings, logger).catch((error: unknown) => throwStartupError(error, settings));
  const { printResult } = await import('../output/output.ts');
  printResult(values, { valid: true }, 'The settings are valid.');
  return Exit.ok;
}

/** Loads the settings, and logs the warnings about them. Throws CliError. */
function configure(values: OptionValues): Omit<Begun, 'sidecar'> {
  let settings: Settings;
  const doubts: string[] = [];
  try {
    settings = loadSettings(values, process.env, (doubt) => doubts.push(doubt));
  } catch (error) {
    if (error instanceof SettingError) throw new CliError(error.message, Exit.usage);
    throw error;
  }
  const format = settings.logFormat === 'auto' ? (process.stderr.isTTY === true ? 'pretty' : 'json') : settings.logFormat;
  const logger = createLogger(logOutput(), format, settings.logLevel);
  for (const reason of doubts) logger.log('warn', 'check this setting', { reason });
  for (const variable of unknownVariables(process.env)) {
    logger.log('warn', 'unknown environment variable', { variable, effect: 'none; see sidelog serve --help' });
  }
  return { settings, logger };
}

/** A sidecar that runs, with all that a process of its own needs. */
export interface Begun {
  readonly sidecar: Sidecar;
  readonly settings: Settings;
  readonly logger: Logger;
}

/** Starts a sidecar with these options. Throws CliError. */
export async function begin(values: OptionValues, exit: EarlyExit = endAtOnce): Promise<Begun> {
  waitForReadersAtMost(LOG_PATIENCE_MS);
  const { settings, logger } = configure(values);
  crashLoudly(logger);
  logWarnings(logger);
  tuneEngine();
  allowGathering();
  controlGarbage(memoryPlanOf(settings));
  // Until run() listens, SIGHUP would end the process. The certificate it asks for is read now anyway.
  if (process.stderr.isTTY !== true) process.on('SIGHUP', () => undefined);
  const starting = superviseStartup(settings, logger, exit, (onStandby) => start(settings, logger, onStandby));
  leaveSignals();
  const sidecar = await starting;
  const { address, node, version, dataDir } = sidecar.ready;
  logger.log('info', 'started', { address, node, version, dataDir });
  return { sidecar, settings, logger };
}

async function start(settings: Settings, logger: Logger, onStandby: OnStandby): Promise<Sidecar> {
  try {
    if (settings.bucketPool === null) return await startSidecar(settings, logger, undefined, onStandby);
    return await (await import('../../pooled.ts')).startPooledSidecar(settings, logger);
  } catch (error) {
    throwStartupError(error, settings);
  }
}

function throwStartupError(error: unknown, settings: Settings): never {
  if (error instanceof SettingError) throw new CliError(error.message, Exit.usage);
  if (error instanceof StartError || error instanceof IdentityError || error instanceof DirectoryInUseError || error instanceof CannotLockError || error instanceof JournalVersionError) throw new CliError(error.message, Exit.failed);
  // Errors of the file system (EACCES, ENOSPC, EROFS …) are for the operator too.
  if ((error as NodeJS.ErrnoException).code !== undefined) throw new CliError(`cannot start: ${messageOf(error, resolve(settings.dataDir))}`, Exit.failed, { cause: error });
  throw error;
}

/** Waits for a signal, or another reason to end, then stops; a second, later signal ends the process at once. */
function run(sidecar: Sidecar, settings: Settings, logger: Logger): Promise<ExitCode> {
  return new Promise((resolve, reject) => {
    let stoppingSinceMs: number | null = null;
    const stop = (why: LogFields): void => {
      stoppingSinceMs = performance.now();
      logger.log('info', 'stopping', why);
      const drainMs = settings.drain ?? (sidecar.isPooled ? settings.shutdownGrace : null);
      const lingering = why['signal'] === 'SIGTERM' && shouldLinger(sidecar, settings) ? linger(sidecar, logger) : null;
      const drained = Promise.resolve(drainMs === null ? lingering : drainServer(sidecar, drainMs, lingering));
      drained.then(() => stopWell(sidecar, logger)).then(() => resolve(sidecar.bucket?.isComplete === false ? Exit.failed : Exit.ok), reject);
    };
    const onSignal = (signal: 'SIGHUP' | 'SIGINT' | 'SIGTERM'): void => {
      const nowMs = performance.now();
      if (stoppingSinceMs !== null) {
        if (nowMs - stoppingSinceMs >= ONE_SIGNAL_MS && signal !== 'SIGHUP') endAtOnce(signal);
        return;
      }
      stop({ signal });
    };
    watchForEnd(sidecar, settings, (reason) => {
      if (stoppingSinceMs === null) stop({ reason });
    });
    process.on('SIGUSR2', debugToggle(settings, logger));
    process.on('SIGINT', onSignal);
    process.on('SIGTERM', onSignal);
    // At a terminal SIGHUP means that it was closed; to a service, that it should read its files again.
    if (process.stderr.isTTY === true) process.on('SIGHUP', onSignal);
    else process.on('SIGHUP', () => void sidecar.reload());
  });
}

/** A broken invariant ends the process: to continue with wrong data would be worse. */
function crashLoudly(logger: Logger): void {
  const crash = (error: unknown): void => {
    logger.log('error', 'crash', { reason: error instanceof Error ? (error.stack ?? error.message) : String(error) });
    process.exit(Exit.failed);
  };
  process.on('uncaughtException', crash);
  process.on('unhandledRejection', crash);
}

/** Node's own warnings become log lines, so that a log collector can read all of stderr. */
function logWarnings(logger: Logger): void {
  process.removeAllListeners('warning');
  process.on('warning', ({ name, message }) => logger.log('warn', 'runtime warning', { name, reason: message }));
}

/** What to try next, for a user at a terminal. */
function welcome({ address, dataDir }: ReadyInfo): string {
  const program = invocation();
  const reach = addressFromHere(address);
  const to = reach === '127.0.0.1:8400' ? '' : ` --to ${reach}`;
  return [
    '',
    `sidelog listens on ${address} and keeps its data in ${dataDir}. Try, in another terminal:`,
    '',
    `  echo hello | ${program} produce default${to}`,
    `  ${program} consume default${to}`,
    `  ${program} status${to}`,
    `  curl http://${reach}/metrics`,
    '',
    `A browser shows it live at http://${reach}/`,
    'Ctrl-C stops it.',
    '',
    '',
  ].join('\n');
}

/** Where a client on this host reaches a server that listens at `address`. */
export function addressFromHere(address: string): string {
  const { host, port } = parseAddress(address);
  return host === '0.0.0.0' || host === '::' ? `127.0.0.1:${port}` : address;
}

/** How to call this program from here: by its name if that was used, else through node. */
export function invocation(): string {
  const script = process.argv[1] ?? 'sidelog';
  if (isSea()) return script;
  return basename(script) === 'sidelog' ? 'sidelog' : `node ${relative(process.cwd(), script)}`;
}

const STDERR = 2;
/** Bytes that wait for a slow reader. */
const BACKLOG_SIZE_MAX = 1024 * 1024;

/**
 * Returns a function that writes a line of the log to stderr, or returns false. A reader that stands still (a full pipe,
 * Ctrl-S at a terminal) never blocks the server: lines wait up to a limit, then they are dropped. A file on a full disk
 * is written to again as soon as there is room.
 */
function logOutput(): (line: string) => boolean {
  return isFile() ? toFile() : toStream();
}

/** Files are written here, because process.stderr closes for good at its first error. */
function toFile(): (line: string) => boolean {
  let isCut = false;
  return (line) => {
    const bytes = Buffer.from(isCut ? `\n${line}` : line);
    let written = 0;
    try {
      while (written < bytes.length) written += writeSync(STDERR, bytes, written);
      isCut = false;
    } catch {
      isCut ||= written > 0;
    }
    return written === bytes.length;
  };
}

function toStream(): (line: string) => boolean {
  const { stderr } = process;
  // Node writes to terminals synchronously, and only the handle can change that.
  (stderr as { _handle?: { setBlocking?: (on: boolean) => void } })._handle?.setBlocking?.(false);
  return (line) => {
    if (stderr.writableLength > BACKLOG_SIZE_MAX) return false;
    stderr.write(line);
    return true;
  };
}

function isFile(): boolean {
  if (process.stderr.isTTY === true) return false;
  const stats = tryOr(() => fstatSync(STDERR), null);
  return stats !== null && (stats.isFile() || stats.isCharacterDevice());
}
