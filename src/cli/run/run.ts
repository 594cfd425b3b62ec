// `sidelog run -- COMMAND`: a sidecar for as long as one app runs, as in a job. The app is started when the sidecar is
// ready, and its exit code is that of this process.
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { constants } from 'node:os';
import { isatty } from 'node:tty';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode } from '../command.ts';
import { drain } from '../serve/drain.ts';
import { stopWell, watchForEnd } from '../serve/life.ts';
import { BacklogWatch } from './backlog.ts';
import { appEnvironment, variablesCostingIdentity, withAppToken } from './environment.ts';
import { Watchdog } from './watchdog.ts';
import { addressFromHere, begin, SERVER_OPTIONS } from '../serve/serve.ts';

const DRAIN_MS_DEFAULT = 10_000;
/** If the app is still running this long after it was told to stop, pushes resume. */
const PUSH_PAUSE_MS = 30_000;
/** The app's exit may be reported this long before its connections are seen to close. */
const CONNECTIONS_CLOSE_MS = 250;
/** What shells answer for a program that cannot be run, and beside the number of a signal that has ended one. */
const EXIT_NO_PROGRAM = 127;
const EXIT_SIGNAL = 128;

/** At a terminal the app gets these from it, as every process there does. */
const FROM_TERMINAL = ['SIGINT', 'SIGQUIT', 'SIGHUP'] as const;
const FORWARDED = ['SIGTERM', 'SIGUSR1', 'SIGUSR2', ...FROM_TERMINAL] as const;

export const runCommand: Command = {
  name: 'run',
  operands: '-- COMMAND...',
  summary: 'run an app with a sidecar that stops when the app exits',
  arity: [1, Infinity],
  options: {
    ...Object.fromEntries(Object.entries(SERVER_OPTIONS).map(([name, spec]) => [name, { ...spec, unlisted: true }])),
    drain: {
      type: 'string',
      hint: 'DURATION',
      help: 'how long consumers, groups and forwards may catch up after the app has ended (default 10s)',
    },
  },
  details: `The options of sidelog serve also apply. SIDELOG_TO tells the app where the sidecar is. The app receives signals, and its exit
code is returned. The last line of the log says how many records were appended and which positions are behind.`,
  run,
};

async function run({ values, operands: [program, ...args] }: CommandInput): Promise<ExitCode> {
  const { sidecar, settings, logger } = await begin(values);
  let isHurried = false;
  let resumeTimer: NodeJS.Timeout | undefined;
  const pausePushes = (): void => {
    sidecar.pushes?.setPaused(true);
    clearTimeout(resumeTimer);
    resumeTimer = setTimeout(() => sidecar.pushes?.setPaused(false), PUSH_PAUSE_MS).unref();
  };
  let app: ChildProcess;
  // First, because a signal may come as soon as the app runs.
  for (const signal of FORWARDED) {
    process.on(signal, () => {
      if (app === undefined) return;
      isHurried ||= app.exitCode !== null || app.signalCode !== null;
      if (signal === 'SIGTERM' || signal === 'SIGINT') pausePushes();
      if (!isAtTerminal() || !(FROM_TERMINAL as readonly string[]).includes(signal)) app.kill(signal);
    });
  }
  const address = addressFromHere(sidecar.ready.address);
  const env = withAppToken(appEnvironment(process.env, settings, address), settings, args);
  const withheld = variablesCostingIdentity(process.env, env, settings, args);
  if (withheld.length > 0) logger.log('warn', 'app has no identity', { withheld: withheld.join(', ') });
  const watchdog = new Watchdog(settings.shutdownGrace);
  try {
    app = watchdog.watch((variables) => spawn(program!, args, { stdio: 'inherit', env: { ...env, ...variables } }));
  } catch (error) {
    // `spawn` emits some errors, such as ENOENT, and throws others, such as ENAMETOOLONG.
    await stopWell(sidecar, logger);
    throw cannotRun(program!, error as Error);
  }
  app.once('exit', () => watchdog.release(app));
  watchForEnd(sidecar, settings, () => {
    pausePushes();
    app.kill();
  });
  const ended = await endOf(app);
  // The endpoint of a push may have been the app.
  sidecar.pushes?.probe();
  setTimeout(() => sidecar.pushes?.setPaused(false), CONNECTIONS_CLOSE_MS).unref();
  const backlog = new BacklogWatch(sidecar);
  await drain(sidecar, settings.drain ?? DRAIN_MS_DEFAULT, () => !isHurried && backlog.isCatchingUp);
  await stopWell(sidecar, logger);
  if (ended === 0 && sidecar.bucket?.isComplete === false) return Exit.failed;
  if (typeof ended === 'number') return ended;
  throw cannotRun(program!, ended);
}

const cannotRun = (program: string, error: Error): CliError => new CliError(`cannot run ${program}: ${error.message}`, EXIT_NO_PROGRAM);

const isAtTerminal = (): boolean => [0, 1, 2].some((descriptor) => isatty(descriptor));

/** The exit code as a shell has it, or why the app did not start. */
function endOf(app: ChildProcess): Promise<number | Error> {
  return new Promise((resolve) => {
    app.once('error', resolve);
    app.once('exit', (code, signal) => resolve(code ?? EXIT_SIGNAL + constants.signals[signal!]));
  });
}
