// The values that a task's job has emitted. They are read from the queue's journal log with the viewer's permissions.
import { journalLogOf, outputKeyOf } from '../../wire/groups/task-format.ts';
import { OUTPUT_PER_PAGE, type OutputList, OutputTail, omissionOf } from '../../wire/groups/task-steps.ts';
import { Failure } from '../api.ts';
import { type Column, element, row, small, table } from '../dom.ts';
import { counted, visible } from '../format.ts';
import { queryOf } from '../route.ts';
import { isText } from '../value.ts';
import { timeOf } from './list.ts';
import { headerOf, PayloadAccess } from './previews.ts';
import type { Group, RecordList } from './responses.ts';

const COLUMNS: readonly Column[] = [{ head: 'Emitted' }, { head: 'Value' }];
const PAGES_PER_REFRESH = 5;

/** Null if the job cannot have output. */
export type JobOutput = OutputList | Failure | null;

export class OutputReader {
  readonly #access = new PayloadAccess();
  #key = '';
  #tail = new OutputTail();

  async load({ log }: Group, logUid: string, offset: number): Promise<JobOutput> {
    const key = outputKeyOf(logUid, offset);
    if (key !== this.#key) [this.#key, this.#tail] = [key, new OutputTail()];
    try {
      return await this.#tail.read(async (from) => {
        const query = queryOf({ key, from, limit: OUTPUT_PER_PAGE });
        const page = await this.#access.request<RecordList>(journalLogOf(log), `/records?${query}`);
        if (page instanceof Failure) throw page;
        const records = page.records.map((record) => ({
          type: headerOf(record, 'type'),
          text: record.value !== null && isText(record.value) ? record.value : '',
          appendTime: record.appendTime,
        }));
        return { ...page, records };
      }, PAGES_PER_REFRESH);
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      // The log may have been trimmed or replaced, so the next read starts at its beginning.
      this.#key = '';
      return error.code === 'LOG_NOT_FOUND' ? null : error;
    }
  }
}

export function outputOf({ log }: Group, list: JobOutput): Element[] {
  if (list instanceof Failure) {
    const denial = `Viewing the output requires the read permission on ${journalLogOf(log)}.`;
    return [element('h3', {}, 'Output'), small(visible(list.needsToken ? denial : list.message))];
  }
  if (list === null || list.outputCount === 0) return [];
  const rows = list.output.map(({ emittedAt, valueJson, valueTruncated }) =>
    row(COLUMNS, [timeOf(emittedAt), element('code', {}, visible(valueJson) + (valueTruncated ? '…' : ''))]),
  );
  return [
    element('h3', {}, 'Output ', small(`${counted(list.outputCount, 'value')}, newest first`)),
    element('div', { class: 'steps output', tabindex: '0' }, table(COLUMNS, rows.reverse())),
    small(omissionOf(list)),
  ];
}
