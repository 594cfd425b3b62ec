// The screen that lists the records of one key, oldest first. A log without a key index is scanned.
import { Failure, logPath, request } from '../api.ts';
import { copyMarks, isTombstone, tombstoneMark } from '../compaction.ts';
import { type Column, element, heading, show, small } from '../dom.ts';
import { number, visible } from '../format.ts';
import { logLink, queryOf, type Route } from '../route.ts';
import {
  LIST_LENGTH,
  type List,
  openedBar,
  pageFrom,
  showList,
  showOpened,
  timeOf,
  toolbar,
} from './list.ts';
import { previewOf } from './previews.ts';
import type { RecordList } from './responses.ts';
import { isPartial, Scan, type Scanned, type ScanPlan } from './search/scan.ts';
import type { Loaded, Subject } from './subject.ts';

const COLUMNS: readonly Column[] = [{ head: 'Offset' }, { head: 'Time' }, { head: 'Value', kind: 'wide' }];

interface Found {
  readonly records: RecordList['records'][number][];
  from: number | 'earliest';
  /** The latest response. */
  page: RecordList | null;
  usesScan: boolean;
}

export class KeyScreen implements Subject {
  readonly #scan = new Scan<Found>();

  reset(): void {
    this.#scan.reset();
  }

  async load(route: Route): Promise<Loaded> {
    const { log, key = '', open } = route;
    const page = await this.#scan.advance(planOf(route));
    const draw = (): void => {
      const title = heading(`Records with key ${visible(key)}`);
      show('subject', element('div', { class: 'bar' }, title, toolbar(logLink(log, 'All records'))));
      show('job-tabs', small('Oldest first'));
      showList(route, page instanceof Failure ? page : listOf(log, page));
      if (open === undefined) showOpened(route);
      else showOpened(route, [openedBar(route, `Key ${visible(key)}`, toolbar())], { log, offset: open });
    };
    return { draw, failure: page instanceof Failure ? page : null, isPartial: isPartial(page) };
  }
}

function planOf({ log, key, from }: Route): ScanPlan<Found> {
  return {
    id: `${from}`,
    start: () => ({ records: [], from: from ?? 'earliest', page: null, usesScan: false }),
    async addPage(found) {
      // The extra record shows whether there is another page.
      const limit = LIST_LENGTH + 1 - found.records.length;
      const query = queryOf({ key, from: found.from, limit, scan: found.usesScan ? 'true' : undefined });
      const page = await request<RecordList>(`${logPath(log)}/records?${query}`);
      if (page instanceof Failure) {
        if (page.code === 'NO_KEY_INDEX' && !found.usesScan) found.usesScan = true;
        else if (page.status === 410 && found.from !== 'earliest') found.from = 'earliest';
        else return page;
        return false;
      }
      const isStalled = page.nextOffset === found.from && !page.upToDate;
      if (isStalled) return new Failure('This node does not have the newest records yet.', 503);
      found.records.push(...page.records);
      found.from = page.nextOffset;
      found.page = page;
      return page.upToDate || found.records.length > LIST_LENGTH;
    },
  };
}

function listOf(log: string, { total: { records, page }, isComplete }: Scanned<Found>): List {
  const items = records.slice(0, LIST_LENGTH).map((record) => ({
    id: record.offset,
    label: number(record.offset),
    cells: [
      timeOf(record.appendTime),
      [...copyMarks(record.copy), isTombstone(log, record) ? tombstoneMark() : previewOf(record)],
    ],
    buttons: [],
  }));
  const position =
    page === null ? '' : ` at offset ${number(page.nextOffset)} of ${number(page.committedEnd)}`;
  return {
    columns: COLUMNS,
    items,
    next: pageFrom(records[LIST_LENGTH]?.offset ?? null),
    whenEmpty: 'No record has this key.',
    progress: isComplete ? undefined : `Searching${position}…`,
    footnote: page?.logStart
      ? [`The log no longer has the records before offset ${number(page.logStart)}.`]
      : [],
  };
}
