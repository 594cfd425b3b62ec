// Collects the matches of a search into one response, as a list or as counts.
import { Writer } from '../../../wire/bytes.ts';
import * as wire from '../../../wire/groups/job-search/messages.ts';
import { JOBS_LISTED_MAX, type JobInfo } from '../../../wire/groups/jobs.ts';
import { shortened } from '../../../wire/shortened.ts';
import { PAGE_SIZE_MAX } from '../jobs.ts';
import { causeOf } from './cause.ts';
import type { RecordFacts } from './filter.ts';

const CONTENT_SIZE_MAX = PAGE_SIZE_MAX - wire.SELECTION_SIZE_MAX - wire.CURSOR_SIZE_MAX;

export interface Page {
  readonly showsRecords: boolean;
  /** Returns false, and adds nothing, if the page is full. An empty page accepts any job. */
  add(job: JobInfo, facts: RecordFacts): boolean;
}

export class ListPage implements Page {
  readonly showsRecords = true;
  readonly jobs: wire.FoundJobInfo[] = [];
  readonly #limit: number;
  readonly #encoded = new Writer();

  constructor(limit: number) {
    this.#limit = limit;
  }

  add(job: JobInfo, { key, task, appendTime }: RecordFacts): boolean {
    if (this.jobs.length === this.#limit) return false;
    const isTruncated = key !== null && key.length > wire.SHOWN_SIZE_MAX;
    const found = {
      ...job,
      flags: (key === null ? 0 : wire.FOUND_HAS_KEY) | (isTruncated ? wire.FOUND_KEY_TRUNCATED : 0),
      // The key is copied, because a view would keep its whole chunk in memory.
      key: Buffer.from(key?.subarray(0, wire.SHOWN_SIZE_MAX) ?? []),
      task: shortened(task?.toString() ?? '', wire.SHOWN_SIZE_MAX),
      appendTime,
    };
    wire.foundJobInfo.write(this.#encoded, found);
    if (this.#encoded.length > CONTENT_SIZE_MAX) return false;
    this.jobs.push(found);
    return true;
  }
}

export class SummaryPage implements Page {
  readonly showsRecords = false;
  readonly causes = new Map<string, number>();
  count = 0;
  readonly #encoded = new Writer();

  add(job: JobInfo): boolean {
    if (this.count === JOBS_LISTED_MAX) return false;
    const cause = causeOf(job);
    if (cause !== '') {
      const count = (this.causes.get(cause) ?? 0) + 1;
      if (count === 1) wire.causeCount.write(this.#encoded, { cause, count });
      if (this.#encoded.length > CONTENT_SIZE_MAX) return false;
      this.causes.set(cause, count);
    }
    this.count++;
    return true;
  }
}
