// The times of --since and --until. How long ago counts from the server's time, which stamps the records:
// after a restart it may be hours behind the clock here (node/clock.ts).
import { parseDuration, parseTime } from '../text/units.ts';
import type { ServerOptions } from './connection.ts';
import { fetchServerTime } from './page.ts';

export type Moment = { readonly atMs: number } | { readonly agoMs: number };

export const A_MOMENT = 'how long ago, such as 30s, 5m or 1h30m, or a time such as 2026-01-31T12:00:00Z';

const AMOUNT = /([\d.]+) ?([a-z]+) ?/g;
const LONG_UNIT = /^(?:(s)ec(?:ond)?|(m)in(?:ute)?|(h)(?:ou)?r|(d)ay)s?$/;

/** From `5m`, `1h30m`, `5 min ago` or `now`, or from a time with or without `time:`. Throws RangeError. */
export function parseMoment(text: string, accepted = A_MOMENT): Moment {
  if (text === 'now') return { agoMs: 0 };
  const span = text.replace(/ ago$/, '');
  try {
    if (span === '' || span.replace(AMOUNT, '') !== '')
      return { atMs: parseTime(text.replace(/^time:/, '')) };
    const parts = [...span.matchAll(AMOUNT)].map(([, amount, unit]) => {
      return parseDuration(amount! + unit!.replace(LONG_UNIT, '$1$2$3$4'));
    });
    return { agoMs: parts.reduce((sum, ms) => sum + ms) };
  } catch {
    throw new RangeError(accepted);
  }
}

/** Each as Unix ms. The server is asked only if one is relative. */
export async function resolveMoments(
  server: ServerOptions,
  moments: readonly (Moment | undefined)[],
): Promise<(number | undefined)[]> {
  const isRelative = moments.some((moment) => moment !== undefined && 'agoMs' in moment);
  // The previous release does not tell its time.
  const nowMs = (isRelative ? await fetchServerTime(server) : null) ?? Date.now();
  return moments.map((moment) => {
    if (moment === undefined) return undefined;
    return 'atMs' in moment ? moment.atMs : Math.max(0, nowMs - moment.agoMs);
  });
}
