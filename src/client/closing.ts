// The orderly end of a client: first everything that was written is answered, within limits of time.
import type { ProtocolError } from '../wire/errors.ts';
import { LocalCode, LocalError } from './errors.ts';
import type { Link, LinkListener } from './connection/link.ts';
import { clearTimeout, setTimeout } from './timers.ts';

/**
 * Waits until everything written is answered, then ends the link. Gives up after `timeoutMs`, and when there was no
 * connection for `absentMs`. Rejects with the first error of records that were lost, now or before, without a report.
 */
export async function closeInOrder(link: Link, timeoutMs: number, absentMs: number): Promise<void> {
  if (link.isClosing) return;
  link.isClosing = true;
  const losses = Promise.all(link.unfinished());
  const isInTime = await patience(link, losses, timeoutMs, absentMs);
  await link.close(isInTime ? undefined : notStored(link, timeoutMs));
  // The end of the link has settled the rest.
  const loss = (await losses).find((error) => error !== null);
  if (loss !== undefined) throw loss;
}

/** Resolves with true when `work` is done, with false when waiting longer is no use. */
function patience(link: Link, work: Promise<unknown>, timeoutMs: number, absentMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const done = (isInTime: boolean): void => {
      clearTimeout(deadline);
      clearTimeout(absence);
      link.remove(listener);
      resolve(isInTime);
    };
    const watch = (): NodeJS.Timeout => setTimeout(() => done(false), absentMs);
    let absence = link.machine === null ? watch() : undefined;
    const listener: LinkListener = {
      linkReady: () => clearTimeout(absence),
      linkLost: () => {
        clearTimeout(absence);
        absence = watch();
      },
      linkFailed: () => done(false),
    };
    const deadline = setTimeout(() => done(false), timeoutMs);
    link.add(listener);
    void work.then(() => done(true));
  });
}

function notStored(link: Link, timeoutMs: number): ProtocolError {
  const why = link.machine === null ? link.whyDown() : undefined;
  const reason = why === undefined ? `the server did not answer in ${timeoutMs} ms` : why.message;
  return new LocalError(LocalCode.CLIENT_CLOSED, `the client was closed before everything was stored: ${reason}`, 'none', why?.cause ?? why);
}
