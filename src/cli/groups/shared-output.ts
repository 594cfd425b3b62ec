// The stdout and stderr that `sidelog work` shares with its commands, whose readers may be slow or gone.
import { fstatSync, write } from 'node:fs';
import { whenAborted } from '../../client/groups/shared-signal.ts';

const STDOUT = 1;
/** No further command starts while more than this waits for the reader of stderr. */
const UNREAD_SIZE_MAX = 64 * 1024;

/** Null if stderr has room. Else it resolves when the reader has caught up or left, or on `signal`. */
export function roomInStderr(signal: AbortSignal): Promise<void> | null {
  if (process.stderr.writableLength <= UNREAD_SIZE_MAX || signal.aborted) return null;
  return new Promise((resolve) => {
    const end = (): void => {
      leave();
      resolve();
    };
    const leave = whenAborted(signal, end);
    process.stderr.write('', end);
  });
}

/** Only a write tells that the reader of a pipe has left, so one that is still there gets an empty line. */
export function isStdoutClosed(): Promise<boolean> {
  const stats = fstatSync(STDOUT);
  if (!stats.isFIFO() && !stats.isSocket()) return Promise.resolve(false);
  return new Promise((resolve) => {
    write(STDOUT, '\n', (error) => resolve(error?.code === 'EPIPE' || error?.code === 'ECONNRESET'));
  });
}
