// When a sidecar ends by itself, and what it says at its end.
import type { Settings } from '../../start/config.ts';
import { nodeLags } from '../../monitor/local-logs.ts';
import type { Logger } from '../../text/logger.ts';
import type { Sidecar } from '../../sidecar.ts';
import { endAtOnce } from '../interrupt.ts';

const LOOK_MS = 100;
/** Named positions in the report. */
const READERS_SHOWN = 100;
const LEFT_IN_POOL = {
  effect: 'they stay in the bucket, and another instance of the pool delivers them',
  remedy: 'if no other instance runs, run "sidelog bucket drain"',
};

/** Read at launch, because the parent may end during a long startup. */
const parent = process.ppid;

/** Calls `end` with the reason when nobody needs the sidecar any more, as the settings say. */
export function watchForEnd(sidecar: Sidecar, settings: Settings, end: (reason: string) => void): void {
  if (sidecar.bucket !== null) sidecar.bucket.onGiveUp = end;
  let requests = -1;
  const isInUse = (): boolean => {
    // A client may come and go between two looks.
    const before = requests;
    requests = sidecar.node.counters.requests.reduce((sum, count) => sum + count, 0);
    return sidecar.clientCount > 0 || sidecar.hasLinkReaders === true || requests !== before;
  };
  watchExitSettings(settings, isInUse, end);
}

/** Applies --exit-with-parent and --exit-when-idle-after. Returns a function that stops watching. */
export function watchExitSettings({ exitWhenIdleAfter, exitWithParent }: Settings, isInUse: () => boolean, end: (reason: string) => void): () => void {
  if (exitWhenIdleAfter === null && !exitWithParent) return () => {};
  let usedMs = performance.now();
  const done = (reason: string): void => {
    clearInterval(timer);
    end(reason);
  };
  const timer = setInterval(() => {
    if (exitWithParent && process.ppid !== parent) return done('the process that started this one has ended');
    if (isInUse()) usedMs = performance.now();
    if (exitWhenIdleAfter !== null && performance.now() - usedMs >= exitWhenIdleAfter) done('no client was there for --exit-when-idle-after');
  }, LOOK_MS);
  timer.unref();
  return () => clearInterval(timer);
}

/** Stops it, and says what it has done and which readers have not seen all of it. Ends the process if the disk hangs. */
export async function stopWell(sidecar: Sidecar, logger: Logger): Promise<void> {
  const forwardsBefore = sidecar.isStandby ? [] : sidecar.forwards.local();
  if (!(await sidecar.stop())) {
    logger.log('error', 'not stopped in time', { reason: 'the disk does not answer, or needs more than --shutdown-grace', effect: 'what was acked is safe: the next start recovers it' });
    endAtOnce('SIGKILL');
  }
  for (const { name, log, behind: records } of sidecar.forwards.local()) {
    // A follower's logs are sent on by their leaders.
    const before = forwardsBefore.find((status) => status.name === name && status.log === log);
    if (before === undefined || records + before.resending === 0) continue;
    logger.log('warn', 'forward has unsent records', {
      forward: name,
      log,
      records,
      // A closed log does not tell its queue of dead letters.
      ...(before.resending === 0 ? {} : { deadLetters: before.resending }),
      reason: before.lastError || 'they were not sent in time',
      ...(sidecar.isPooled ? LEFT_IN_POOL : {}),
    });
  }
  const behind = nodeLags(sidecar.node, READERS_SHOWN).filter(({ lag }) => lag > 0);
  logger.log('info', 'stopped', { records: sidecar.node.counters.recordsProduced, behind });
}
