// The stored steps of a task's job. They are read from the queue's journal log with the viewer's permissions.
import { checkpointKeyOf, journalLogOf, TASK_GROUP } from '../../wire/groups/task-format.ts';
import {
  CHECKPOINTS_PER_PAGE,
  listSteps,
  type StepList,
  type StepSummary,
} from '../../wire/groups/task-steps.ts';
import { credentials, Failure } from '../api.ts';
import { type Column, element, row, small, table } from '../dom.ts';
import { visible } from '../format.ts';
import { isText } from '../value.ts';
import { timeOf } from './list.ts';
import { PayloadAccess } from './previews.ts';
import type { Group, RecordList } from './responses.ts';

const COLUMNS: readonly Column[] = [{ head: 'Step' }, { head: 'Stored' }, { head: 'Value' }];
/** After a read, the steps are reused for this many times its duration, because their values can be large. */
const REUSE_FACTOR = 10;

/** Null if the job cannot have steps. */
export type JobSteps = StepList | Failure | null;

export class StepReader {
  readonly #access = new PayloadAccess();
  #latest: { readonly id: string; readonly steps: JobSteps; readonly untilMs: number } | null = null;

  /** `enqueuedAt` is the append time of the job's record, if the viewer could read it. */
  async load({ log, group }: Group, offset: number, enqueuedAt: number | undefined): Promise<JobSteps> {
    if (group !== TASK_GROUP || !enqueuedAt) return null;
    const key = checkpointKeyOf(offset, enqueuedAt);
    const id = JSON.stringify([key, credentials()]);
    const startedMs = performance.now();
    if (this.#latest?.id === id && startedMs < this.#latest.untilMs) return this.#latest.steps;
    const steps = await this.#read(journalLogOf(log), key);
    const nowMs = performance.now();
    this.#latest = { id, steps, untilMs: nowMs + REUSE_FACTOR * (nowMs - startedMs) };
    return steps;
  }

  async #read(journal: string, key: string): Promise<JobSteps> {
    try {
      return await listSteps(async (from) => {
        const query = `key=${encodeURIComponent(key)}&from=${from}&limit=${CHECKPOINTS_PER_PAGE}`;
        const page = await this.#access.request<RecordList>(journal, `/records?${query}`);
        if (page instanceof Failure) throw page;
        const records = page.records.flatMap(({ value, appendTime }) =>
          value !== null && isText(value) ? { text: value, appendTime } : [],
        );
        return { records, next: page.nextOffset < page.committedEnd ? page.nextOffset : null };
      });
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      return error.code === 'LOG_NOT_FOUND' ? null : error;
    }
  }
}

export function stepsOf({ log }: Group, list: JobSteps): Element[] {
  if (list === null) return [];
  const title = element('h3', {}, 'Steps');
  if (list instanceof Failure) {
    const denial = `Viewing the steps requires the read permission on ${journalLogOf(log)}.`;
    return [title, small(visible(list.needsToken ? denial : list.message))];
  }
  const note = list.stepsTruncated ? [small('Further steps are not shown.')] : [];
  if (list.steps.length + note.length === 0) return [];
  return [title, element('div', { class: 'steps' }, table(COLUMNS, list.steps.map(rowOf))), ...note];
}

function rowOf({ name, storedAt, valueJson, valueTruncated }: StepSummary): Element {
  const value =
    valueJson === null
      ? small('no value')
      : element('code', {}, visible(valueJson) + (valueTruncated ? '…' : ''));
  return row(COLUMNS, [visible(name), timeOf(storedAt), value]);
}
