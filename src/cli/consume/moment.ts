// Parses the times of --since and --until. Relative times are based on the server's clock, which timestamps
// the records. After a restart, that clock may be hours behind the local one (node/time/clock.ts).
import { parseDuration, parseTime } from '../../text/units.ts';
import type { ServerOptions } from '../connection.ts';
import { fetchServerTime } from '../page.ts';

export type Moment = { readonly atMs: number } | { readonly agoMs: number };

export const A_MOMENT = 'how long ago, such as 30s, 5m or 1h30m, or a time such as 2026-01-31T12:00:00Z';

/**
 * Parses `5m`, `1h30m`, `5 min ago`, `now`, or a timestamp with or without the `time:` prefix. Throws
 * RangeError.
 */
export function parseMoment(text: string, accepted = A_MOMENT): Moment {
  if (text === 'now') return { agoMs: 0 };
  try {
    // A bare 09:00:00 could be a time of day or nine hours ago, so it goes to `parseTime`, which refuses it.
    const isTime = /^(time:|\d{4}-|[\d:.]+$|[A-Z])|\d{4} \d\d:/.test(text);
    if (isTime) return { atMs: parseTime(text.replace(/^time:/, '')) };
    return { agoMs: parseDuration(text.replace(/ ago$/, '')) };
  } catch {
    throw new RangeError(accepted);
  }
}

/** Converts each time to Unix milliseconds. Queries the server only if one of them is relative. */
export async function resolveMoments(
  server: ServerOptions,
  moments: readonly (Moment | undefined)[],
): Promise<(number | undefined)[]> {
  const isRelative = moments.some((moment) => moment !== undefined && 'agoMs' in moment);
  // The previous release does not report its time, so fall back to the local clock.
  const nowMs = (isRelative ? await fetchServerTime(server) : null) ?? Date.now();
  return moments.map((moment) => {
    if (moment === undefined) return undefined;
    return 'atMs' in moment ? moment.atMs : Math.max(0, nowMs - moment.agoMs);
  });
}
