// Decides whether a job matches the conditions of a search.
import { bytesOf, type StoredRecord } from '../../../replica/records/chunk.ts';
import { contentOf } from '../../../wire/groups/groups.ts';
import { type SearchRequest, stateBit } from '../../../wire/groups/job-search/messages.ts';
import type { JobInfo, JobState } from '../../../wire/groups/jobs.ts';
import { causeOf } from './cause.ts';

const TASK_HEADER = 'task';

/** The parts of a record that a search uses. The buffers are views of the record. */
export interface RecordFacts {
  readonly key: Buffer | null;
  readonly task: Buffer | null;
  /** 0 if the record is unreadable. */
  readonly appendTime: number;
}

export function factsOf(record: StoredRecord | null): RecordFacts {
  const content = record?.fault === '' ? contentOf(bytesOf(record)) : null;
  if (content === null) return { key: null, task: null, appendTime: 0 };
  const task = content.headers.find(([name]) => name === TASK_HEADER)?.[1] ?? null;
  return { key: content.key, task, appendTime: record!.appendTime };
}

export class JobFilter {
  readonly #states: number;
  readonly #key: Buffer | null;
  readonly #task: Buffer | null;
  readonly #text: string | null;
  readonly #cause: string | null;

  constructor({ states, key, task, error, cause }: SearchRequest) {
    this.#states = states;
    this.#key = key ?? null;
    this.#task = task === undefined ? null : Buffer.from(task);
    this.#text = error?.toLowerCase() ?? null;
    this.#cause = cause ?? null;
  }

  get needsRecord(): boolean {
    return this.#key !== null || this.#task !== null;
  }

  /** True if only a job that has failed can match. */
  get needsFailure(): boolean {
    return this.#text !== null || this.#cause !== null;
  }

  hasState(state: JobState): boolean {
    return (this.#states & stateBit(state)) !== 0;
  }

  matchesJob(job: JobInfo): boolean {
    const text = this.#text;
    if (!this.hasState(job.state)) return false;
    if (text !== null && !(job.error || job.reason).toLowerCase().includes(text)) return false;
    return this.#cause === null || causeOf(job) === this.#cause;
  }

  matchesRecord({ key, task }: RecordFacts): boolean {
    return isWanted(this.#key, key) && isWanted(this.#task, task);
  }
}

function isWanted(wanted: Buffer | null, actual: Buffer | null): boolean {
  return wanted === null || actual?.equals(wanted) === true;
}
