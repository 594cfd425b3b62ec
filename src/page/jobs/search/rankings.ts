// The rankings above a list of jobs: the most frequent errors, and the largest tenants.
import { type Child, element, small } from '../../dom.ts';
import { counted, number, visible } from '../../format.ts';
import { linkTo, type Route } from '../../route.ts';
import type { Encoded } from '../../value.ts';
import type { FoundJob, JobKey, Lane } from '../responses.ts';
import { keyLink, labelOf, withFilter } from './filter.ts';
import type { Summary } from './plans.ts';

const ROWS_UNFOLDED = 5;
const CAUSES_SHOWN = 50;
const TENANTS_SHOWN = 10;

interface Rank {
  readonly count: number;
  readonly label: readonly Child[];
}

function ranking(title: string, note: string, ranks: readonly Rank[]): Element[] {
  if (ranks.length === 0) return [];
  const max = `${Math.max(...ranks.map(({ count }) => count))}`;
  const rows = ranks.map(({ count, label }) => {
    const bar = element('progress', { max, value: `${count}`, 'aria-hidden': 'true' });
    return element('div', { class: 'rank' }, element('b', {}, number(count)), bar, ...label);
  });
  const folded = rows.splice(ROWS_UNFOLDED);
  if (folded.length > 0)
    rows.push(element('details', {}, element('summary', {}, `${folded.length} more`), ...folded));
  return [element('h3', {}, `${title} `, small(note)), ...rows];
}

export function errorRanking(route: Route, { causes, count, next }: Summary): Element[] {
  const largest = [...causes].sort(([, a], [, b]) => b - a).slice(0, CAUSES_SHOWN);
  const ranks = largest.map(([cause, count]) => {
    const text = element('code', { title: visible(cause) }, visible(cause));
    return { count, label: [linkTo(withFilter(route, { cause }), text)] };
  });
  const jobs = `${next === null ? '' : 'the first '}${counted(count, 'job')}`;
  return ranking('Errors', `${counted(causes.size, 'kind')} in ${jobs}`, ranks);
}

function encodedKey({ key, keyBase64 }: JobKey): Encoded | undefined {
  return keyBase64 === undefined ? (key ?? undefined) : { base64: keyBase64 };
}

export function tenantRanking(route: Route, lanes: readonly Lane[], note: string): Element[] {
  if (lanes.every((lane) => encodedKey(lane) === undefined)) return [];
  const ranks = lanes.map((lane) => {
    const key = encodedKey(lane);
    const name = lane.keyTruncated ? labelOf(key) : keyLink(route, key);
    const states = small(`${number(lane.running)} running`);
    return {
      count: lane.waiting + lane.running,
      label: [key === undefined ? small('no key') : name, states],
    };
  });
  return ranking(
    'Largest tenants',
    `by unfinished jobs${note && `, ${note}`}`,
    ranks.sort((a, b) => b.count - a.count).slice(0, TENANTS_SHOWN),
  );
}

/** Counts a sample of jobs by key, for a queue whose leader does not track keys. */
export function lanesOf(jobs: readonly FoundJob[]): Lane[] {
  const lanes = new Map<string, JobKey & { waiting: number; running: number }>();
  for (const job of jobs) {
    const id = JSON.stringify([job.key, job.keyBase64]);
    const lane = lanes.get(id) ?? { ...job, waiting: 0, running: 0 };
    lane[job.state === 'held' ? 'running' : 'waiting']++;
    lanes.set(id, lane);
  }
  return [...lanes.values()];
}
