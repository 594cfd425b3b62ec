// A starting node that is farther from the store than a busy owner loses every race for the next pack number.
// After a while, the node therefore asks the owner to pause its uploads.
import { ignoreError } from '../../../wire/errors.ts';
import { Alarm } from '../alarm.ts';
import { EndedError } from '../errors.ts';
import { PAUSES } from '../format/objects.ts';
import type { Ledger } from '../ledger.ts';
import type { Traffic } from '../requests.ts';
import { PAUSE_MS_MAX } from '../standby/signals.ts';
import { TimedSignal } from '../standby/timed-signal.ts';

/** The delay before the first request, and between renewals. */
const REQUEST_INTERVAL_MS = 5_000;
const PAUSE_MS_MIN = 1_000;
/** The round trips that a node needs to read the owner's last packs and to write its fence, with a margin. */
const ROUND_TRIPS = 10;

/** Requests pauses while `ledger` keeps advancing, until the returned function is called. */
export function requestPauses(traffic: Traffic, ledger: Ledger, pollMs: number): () => void {
  const { ports } = traffic;
  const alarm = new Alarm(ports);
  const signal = new TimedSignal(traffic, PAUSES, pollMs);
  let isDone = false;
  const run = async (): Promise<void> => {
    for (let attempts = 0; !isDone;) {
      const { number } = ledger;
      await alarm.sleep(REQUEST_INTERVAL_MS);
      if (isDone || ledger.number === number) continue;
      // Later requests ask for more time, because large packs take longer than the latency suggests.
      const ms = Math.min(
        Math.ceil(++attempts * (PAUSE_MS_MIN + ROUND_TRIPS * traffic.createMs)),
        PAUSE_MS_MAX,
      );
      ports.logEvent('info', 'waiting for the owner to pause its uploads', {
        owner: ledger.writer,
        pauseMs: ms,
        remedy: 'if this message repeats, stop the owner; it does not pause with --bucket-ack disk',
      });
      await signal.send(ledger.writer, { ms });
    }
    await signal.withdraw();
  };
  void run().catch(ignoreError(EndedError));
  return () => {
    isDone = true;
    alarm.ring();
  };
}
