// The list of a queue's finished jobs. The server has no such list, but it knows the outcome of each offset. So the
// page asks for the status of the offsets below the group's position, newest first, and remembers the final ones.
import { Failure } from '../api.ts';
import { badge, type Child, type Column, small } from '../dom.ts';
import { duration, number, UNKNOWN } from '../format.ts';
import type { Route } from '../route.ts';
import { pathOf } from './group-changes.ts';
import { placeOf } from './group-jobs.ts';
import { LIST_LENGTH, pageFrom, type Tab, timeOf } from './list.ts';
import { OUTCOMES, requestStatus } from './outcome.ts';
import { type JobRecords, NO_PERMISSION, type Previews } from './previews.ts';
import type { Group, JobStatus } from './responses.ts';
import { labelOf } from './search/filter.ts';
import type { Listing } from './search/listing.ts';
import { Scan } from './search/scan.ts';

/** A page that has met this many unfinished jobs skips to the front of the backlog, or else ends. */
const MISSES_MAX = 60;
const PAUSE_MS = 2000;

type FinishedJob = Pick<
  JobStatus,
  'offset' | 'letterOffset' | 'outcome' | 'attempts' | 'claimedAt' | 'settledAt'
>;

interface Found {
  readonly jobs: FinishedJob[];
  /** The offsets below this one have not been checked. It is 0 if no earlier job can be found. */
  end: number;
  misses: number;
  /** The offsets inside the backlog that were not checked. */
  skipped: readonly [from: number, end: number] | null;
}

const countOf = ({ done, canceled, discarded }: Group): number => done + canceled + discarded;

export const finishedTab = (group: Group): Tab => ({
  state: 'finished',
  name: 'Finished',
  count: countOf(group),
});

export class FinishedListing {
  readonly #scan = new Scan<Found>();
  #known = new Map<number, FinishedJob>();

  async load(route: Route, group: Group, previews: Previews): Promise<Listing> {
    const found = await this.#scan.advance({
      id: `${route.from}`,
      version: `${countOf(group)} ${group.lost}`,
      pauseMsMin: PAUSE_MS,
      start: () => ({
        jobs: [],
        end: Math.min(route.from || Infinity, group.nextOffset),
        misses: 0,
        skipped: null,
      }),
      addPage: (total) => this.#addPage(group, total),
    });
    if (found instanceof Failure) return { state: 'finished', list: found, isDenied: false };
    const { total, isComplete } = found;
    const jobs = [...total.jobs];
    this.#known = new Map(jobs.map((job) => [job.offset, job]));
    const records = await previews.load(
      jobs.map(({ offset }) => placeOf(group, { offset, letterOffset: null })),
    );
    const list = {
      ...tableOf(group, jobs, records),
      next: isComplete && total.end > 0 ? pageFrom(total.end) : null,
      whenEmpty: reasonForNone(group),
      progress: isComplete ? undefined : 'Searching…',
      footnote: notesOf(group, total, records),
    };
    return { state: 'finished', list, isDenied: records.isDenied, isPartial: !isComplete };
  }

  /** Checks the next offsets. Resolves with true if the page is complete. */
  async #addPage(group: Group, found: Found): Promise<boolean | Failure> {
    const length = Math.min(found.end, LIST_LENGTH - found.jobs.length);
    const offsets = Array.from({ length }, (_, i) => found.end - 1 - i);
    const statuses = await Promise.all(
      offsets.map((offset) => this.#known.get(offset) ?? loadFinished(group, offset)),
    );
    found.end -= length;
    for (const job of statuses) {
      if (job instanceof Failure) return job;
      // A group forgets the lowest offsets first.
      if (job?.outcome === 'unknown') found.end = 0;
      else if (job === null) found.misses++;
      else found.jobs.push(job);
    }
    const front = group.lowestOffset + MISSES_MAX / 2;
    if (found.misses >= MISSES_MAX && found.end > front)
      Object.assign(found, { skipped: [front, found.end], end: front, misses: 0 });
    return found.end === 0 || found.jobs.length >= LIST_LENGTH || found.misses >= MISSES_MAX;
  }
}

/** Resolves with null for a job that is unfinished or dead. The result is left out, because it can be large. */
async function loadFinished(group: Group, offset: number): Promise<FinishedJob | Failure | null> {
  const job = await requestStatus(`${pathOf(group)}/jobs/${offset}`);
  if (job instanceof Failure) return job;
  const { letterOffset, outcome, attempts, claimedAt, settledAt } = job;
  return job.state === 'finished' ? { offset, letterOffset, outcome, attempts, claimedAt, settledAt } : null;
}

function tableOf(group: Group, jobs: readonly FinishedJob[], { records }: JobRecords) {
  const hasTimes = group.resultsMs > 0;
  const heads = [
    'Offset',
    'Key',
    'Task',
    'Outcome',
    ...(hasTimes ? ['Finished at', 'Duration', 'Attempts'] : []),
  ];
  const columns: Column[] = [...heads.map((head) => ({ head })), { head: 'Payload', kind: 'wide' }];
  const items = jobs.map(({ offset, outcome, attempts, claimedAt, settledAt }, i) => {
    const { key, task, preview } = records[i]!;
    const length = claimedAt && settledAt ? duration(Math.max(0, settledAt - claimedAt)) : UNKNOWN;
    const times = hasTimes ? [timeOf(settledAt), length, attempts > 0 ? number(attempts) : UNKNOWN] : [];
    const state = outcome === null ? small(UNKNOWN) : badge(OUTCOMES[outcome][0], outcome);
    const cells = [labelOf(key), labelOf(task), state, ...times, preview];
    return { id: offset, label: number(offset), cells, buttons: [] };
  });
  return { columns, items };
}

function reasonForNone(group: Group): string {
  if (countOf(group) === 0) return 'No jobs have finished yet.';
  return 'No finished job can be listed. Their outcomes have expired, or they were canceled before the queue read them.';
}

function notesOf(group: Group, { jobs, skipped }: Found, { records, isDenied }: JobRecords): Child[] {
  const notes = [
    jobs.length > 0 && 'The most recently enqueued jobs are first.',
    skipped &&
      `The offsets ${number(skipped[0])} to ${number(skipped[1] - 1)} are in the backlog, and were not checked.`,
    records.some(({ isDeleted }) => isDeleted) &&
      'The log has deleted records, and with them their keys, tasks and payloads.',
    jobs.length > 0 &&
      group.resultsMs === 0 &&
      'The queue keeps no results, so it has no times or attempts of finished jobs.',
    isDenied && NO_PERMISSION,
  ];
  return [notes.filter(Boolean).join(' ')];
}
