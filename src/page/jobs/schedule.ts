// The lists of a log's scheduled records and crons. They are tabs of each queue of the log, and have a
// screen of their own for a log without a queue.
import type { CronStatus } from '../../wire/schedules/described-cron.ts';
import { Failure, logPath, request } from '../api.ts';
import {
  badge,
  type Child,
  type Column,
  command,
  heading,
  numberColumn,
  show,
  small,
  textColumn,
} from '../dom.ts';
import { duration, number, visible } from '../format.ts';
import { queryOf, type Route } from '../route.ts';
import { changeButton } from './changes.ts';
import { loadLogUid, scheduledHref } from './ids/lookup.ts';
import { dueTime, LIST_LENGTH, type List, pageFrom, showList, type Tab, tabBar } from './list.ts';
import { headerOf, NO_PERMISSION, PayloadAccess, previewOf } from './previews.ts';
import type { Content, ScheduledPage } from './responses.ts';
import { labelOf } from './search/filter.ts';
import type { Loaded, Subject } from './subject.ts';

const PAYLOAD: Column = { head: 'Payload', kind: 'wide' };
const SCHEDULED_COLUMNS = [...['ID', 'Key', 'Task', 'Due'].map(textColumn), PAYLOAD];
const CRON_COLUMNS = [
  ...['Cron', 'Key', 'Task', 'Schedule', 'Next run'].map(textColumn),
  ...['Runs', 'Missed', 'Skipped'].map(numberColumn),
  PAYLOAD,
];

type Cron = CronStatus & { readonly record?: Content };

type CronList = { readonly crons: readonly Cron[] };

interface LoadedSchedule {
  readonly tabs: Tab[];
  /** Null unless the route selects one of the two tabs. */
  readonly list: List | Failure | null;
  /** True if the list omits what the viewer may not read. */
  readonly isDenied: boolean;
}

export class ScheduleScreen implements Subject {
  readonly #access = new PayloadAccess();

  async load(route: Route): Promise<Loaded> {
    const { tabs, list, isDenied } = await this.loadTabs(route);
    const draw = (): void => {
      show('subject', heading(`Schedule of ${route.log}`));
      show('job-tabs', tabBar(route, route.state!, tabs));
      showList(route, list!);
    };
    return { draw, failure: list instanceof Failure ? list : null, isDenied };
  }

  async loadTabs({ log, state, cursor, from }: Route): Promise<LoadedSchedule> {
    let isDenied = false;
    /** Reads the payloads only for the selected tab, and only if the viewer may read them. */
    const read = async <Result extends object>(tab: string, full: string, brief: string) => {
      if (tab === state) {
        const result = await this.#access.request<Result>(log, full);
        if (!(result instanceof Failure && result.needsToken)) return result;
        isDenied = true;
      }
      return request<Result>(logPath(log) + brief);
    };
    const query = queryOf({ limit: LIST_LENGTH, cursor });
    const [page, all, logUid] = await Promise.all([
      read<ScheduledPage>('scheduled', `/scheduled?${query}`, '/scheduled?limit=0'),
      read<CronList>('recurring', '/crons?records=true', '/crons'),
      state === 'scheduled' ? loadLogUid(log) : null,
    ]);
    const tabs = [
      { state: 'scheduled', name: 'Scheduled', count: page instanceof Failure ? null : page.pending },
      { state: 'recurring', name: 'Recurring', count: all instanceof Failure ? null : all.crons.length },
    ];
    let list: LoadedSchedule['list'] = null;
    if (state === 'scheduled')
      list = page instanceof Failure ? page : scheduledList(log, logUid, page, isDenied);
    if (state === 'recurring') list = all instanceof Failure ? all : cronList(log, all, isDenied, from);
    return { tabs, list, isDenied };
  }
}

export const keyAndTask = (record?: Content): Child[] =>
  [record?.key, record && headerOf(record, 'task')].map(labelOf);

function scheduledList(
  log: string,
  logUid: string | null,
  { records, cursor, blocked }: ScheduledPage,
  isDenied: boolean,
): List {
  const items = records.map((record) => ({
    label: `${record.id}`,
    href: logUid === null ? undefined : scheduledHref(logUid, record.id),
    cells: [...keyAndTask(record), dueTime(record.due), previewOf(record)],
    buttons: scheduledButtons(log, record.id),
  }));
  return {
    columns: SCHEDULED_COLUMNS,
    items,
    next: cursor === null || isDenied ? null : { cursor },
    whenEmpty: isDenied ? 'Listing scheduled jobs requires the read permission.' : 'No jobs are scheduled.',
    footnote: blocked === null ? [] : [badge('bad', visible(blocked))],
  };
}

export function scheduledButtons(log: string, id: number): Element[] {
  const path = `${logPath(log)}/scheduled/${id}`;
  return [
    changeButton('Run now', {
      question: `Run scheduled job ${id} of ${log} now?`,
      effect: 'The record is appended to the log now instead of at its due time.',
      verb: 'Run job',
      path: `${path}/run`,
      done: `Scheduled job ${id} is due now`,
    }),
    changeButton('Cancel', {
      question: `Cancel scheduled job ${id} of ${log}?`,
      effect: 'The record is never appended to the log. You cannot undo this.',
      verb: 'Cancel job',
      isFinal: true,
      path,
      method: 'DELETE',
      done: `Scheduled job ${id} was canceled`,
    }),
  ];
}

function cronList(log: string, { crons }: CronList, isDenied: boolean, from = 0): List {
  const end = from + LIST_LENGTH;
  const items = crons.slice(from, end).map((cron) => ({
    label: cron.name,
    cells: [
      ...keyAndTask(cron.record),
      cron.everyMs === null ? `${cron.expression} (${cron.zone})` : `every ${duration(cron.everyMs)}`,
      cron.blocked === null ? dueTime(cron.nextDue) : badge('bad', 'blocked'),
      ...[cron.runs, cron.missed, cron.skipped].map(number),
      cron.record === undefined ? small('hidden') : previewOf(cron.record),
    ],
    buttons: cronButtons(log, cron.name),
  }));
  return {
    columns: CRON_COLUMNS,
    items,
    next: pageFrom(end < crons.length ? end : null),
    whenEmpty: 'There are no recurring jobs.',
    footnote:
      crons.length === 0
        ? ['To create one, run ', command(`cron set ${log} NAME --every 1h VALUE`)]
        : isDenied
          ? [NO_PERMISSION]
          : [],
  };
}

function cronButtons(log: string, name: string): Element[] {
  const path = `${logPath(log)}/crons/${encodeURIComponent(name)}`;
  return [
    changeButton('Run now', {
      question: `Run cron ${name} of ${log} now?`,
      effect: "The cron's record is appended once now. Its schedule does not change.",
      verb: 'Run cron',
      path: `${path}/run`,
      done: `A run of cron ${name} was appended`,
    }),
    changeButton('Delete', {
      question: `Delete cron ${name} of ${log}?`,
      effect: 'All future runs are canceled. Jobs that the cron already appended still run.',
      verb: 'Delete cron',
      isFinal: true,
      path,
      method: 'DELETE',
      done: `Cron ${name} was deleted`,
    }),
  ];
}
