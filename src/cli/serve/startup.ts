// Handles signals and the exit settings until the sidecar is ready. That can take any length of time, because a
// node may wait for its cluster or its store, and a restarted standby waits until its bucket is free.
import type { Sidecar } from '../../sidecar.ts';
import type { Settings } from '../../start/config.ts';
import type { LogFields, Logger } from '../../text/logger.ts';
import type { OnStandby } from '../../wiring/standby/sidecar.ts';
import { endAtOnce } from '../interrupt.ts';
import { watchExitSettings } from './life.ts';

const STOP_SIGNALS = ['SIGINT', 'SIGTERM'] as const;
type StopSignal = (typeof STOP_SIGNALS)[number];

/** Ends a process whose sidecar never became ready. */
export type EarlyExit = (signal: StopSignal) => never;

/** Returns the handler for SIGUSR2. */
export function debugToggle({ logLevel }: Settings, logger: Logger): (signal: string) => void {
  const usual = logLevel === 'debug' ? 'info' : logLevel;
  return (signal) => logger.setLevel(logger.level === 'debug' ? usual : 'debug', signal);
}

/**
 * Runs `start`. A standby is shut down in order. Any other startup can be interrupted anywhere, as by a crash.
 * The caller must add its own signal handlers in the turn in which this resolves.
 */
export async function superviseStartup(
  settings: Settings,
  logger: Logger,
  exit: EarlyExit,
  start: (onStandby: OnStandby) => Promise<Sidecar>,
): Promise<Sidecar> {
  let standby: Pick<Sidecar, 'stop'> | null = null;
  let stopping: Promise<never> | null = null;
  const stop = (signal: StopSignal, why: LogFields): void => {
    if (stopping !== null) return;
    logger.log('info', 'stopping', why);
    if (standby === null) exit(signal);
    stopping = standby.stop().then((hasStopped) => (hasStopped ? exit(signal) : endAtOnce('SIGKILL')));
  };
  const onSignal = (signal: StopSignal): void => stop(signal, { signal });
  const toggleDebug = debugToggle(settings, logger);
  // A second signal finds no handler and ends the process, even if the disk hangs.
  for (const signal of STOP_SIGNALS) process.once(signal, onSignal);
  process.on('SIGUSR2', toggleDebug);
  const isInUse = (): boolean => standby === null;
  const stopWatching = watchExitSettings(settings, isInUse, (reason) => stop('SIGTERM', { reason }));
  try {
    return await start((sidecar) => (standby = sidecar));
  } finally {
    await stopping;
    stopWatching();
    // Node drops a pending signal together with its last handler, so the caller's handlers are added first.
    process.nextTick(() => {
      for (const signal of STOP_SIGNALS) process.off(signal, onSignal);
      process.off('SIGUSR2', toggleDebug);
    });
  }
}
