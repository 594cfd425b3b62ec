// The sights of the last minute. The server tells only totals; rates and charts are computed from these.
import { SPAN_SECONDS, type Series } from './chart.ts';
import type { LogSight, RecordPage, Sight } from './sight.ts';

/** Oldest first. */
let sights: Sight[] = [];
/** Of each sight, by the log's name: what it told, and what came with the open log's records after it. */
const figures = new WeakMap<Sight, Record<'told' | 'read', Map<string, LogSight['figures']>>>();

const timeOf = (sight: Sight): number => sight.status.uptimeSeconds;

export function remember(sight: Sight): void {
  const now = timeOf(sight);
  figures.set(sight, { told: new Map(sight.logs.map((log) => [log.name, log.figures])), read: new Map() });
  // After a restart the totals begin anew.
  if (sights.some((one) => timeOf(one) > now)) sights = [];
  // A new connection begins with a sight that may be known.
  sights = [...sights.filter((one) => timeOf(one) < now && timeOf(one) >= now - SPAN_SECONDS), sight];
}

export const latest = (): Sight | undefined => sights.at(-1);

export const oldest = (): Sight | undefined => sights[0];

/** A value of each sight. NaN is a gap. */
export function levels(of: (sight: Sight) => number): Series {
  return sights.map((sight) => [timeOf(latest()!) - timeOf(sight), of(sight)]);
}

/** A value for each step from one sight to the next. */
export function steps(of: (now: Sight, before: Sight) => number): Series {
  return sights.slice(1).map((now, i) => [timeOf(latest()!) - timeOf(now), of(now, sights[i]!)]);
}

export function figuresOf(sight: Sight, name: string): LogSight['figures'] {
  const { told, read } = figures.get(sight)!;
  return read.get(name) ?? told.get(name);
}

/** As of the sight's own time if possible, which a rate needs. */
function endOf(sight: Sight, name: string): number | undefined {
  return (figures.get(sight)!.told.get(name) ?? figuresOf(sight, name))?.committedEnd;
}

/** Takes a log's figures from its records, so that all counts on its screen agree. */
export function correct(name: string, { logStart, committedEnd, bytes }: RecordPage): void {
  const sight = latest();
  if (sight !== undefined) figures.get(sight)!.read.set(name, { logStart, committedEnd, bytes });
}

/** Records a second in these logs. Each log's rate is rounded first, so that rows add up to their total. */
export function rates(names: readonly string[]): Series {
  return steps((now, before) => {
    let total = 0;
    for (const name of names) {
      const [from, to] = [before, now].map((sight) => endOf(sight, name));
      if (from === undefined || to === undefined) continue;
      total += Math.round(Math.max(0, to - from) / (timeOf(now) - timeOf(before)));
    }
    return total;
  });
}
