// The viewer's location in the dashboard. All of it is in the URL fragment, so that Back works and records
// can be linked to.
import { meansUnixMs, parseDuration, parseTime } from '../text/units.ts';
import { type Child, element } from './dom.ts';
import { day, visible } from './format.ts';
import { CONTEXT_LENGTH } from './sight.ts';

/** Selects jobs of a queue. The fields are also the parameters of the API's job search. */
export interface Filter {
  /** Without a group, the screen lists the log's records that have this key. */
  readonly key?: string | undefined;
  readonly keyBase64?: string | undefined;
  readonly task?: string | undefined;
  readonly error?: string | undefined;
  /** An error as the summary shows it. */
  readonly cause?: string | undefined;
}

export interface Route extends Filter {
  /** The log name, or '' for the overview. */
  readonly log: string;
  /** The page ends before this offset. Without it and without `time`, the page follows the log. */
  readonly before?: number | undefined;
  /** A time in Unix milliseconds. The server finds the record for that time. */
  readonly time?: number | undefined;
  /** The offset of the record, job or dead letter that is shown in full. */
  readonly open?: number | undefined;
  /** If `group` or `forward` is set, the screen shows that group or forward of the log. */
  readonly group?: string | undefined;
  readonly forward?: string | undefined;
  /** The state whose jobs are listed, and where the page of the list begins. */
  readonly state?: string | undefined;
  readonly from?: number | undefined;
  /** Where the page of found jobs or scheduled records begins. */
  readonly cursor?: string | undefined;
  /** A job id, which needs no log. */
  readonly job?: string | undefined;
}

/** Names from a link are untrusted and become segments of request paths, so `..` must not match. */
const NAME = /^[\w-][\w.-]*$/;

/** The API's names of job states, and the displayed words. Links contain the words, and both are accepted. */
const STATE_WORDS = [
  { name: 'held', word: 'running' },
  { name: 'delayed', word: 'retrying' },
];

const stateNameOf = (text?: string): string | undefined =>
  STATE_WORDS.find(({ word }) => word === text)?.name ?? text;
const stateWordOf = (text?: string): string | undefined =>
  STATE_WORDS.find(({ name }) => name === text)?.word ?? text;

export function currentRoute(): Route {
  const [log = '', query] = location.hash.slice(2).split(/\?(.*)/s);
  const parameters = new URLSearchParams(query);
  const job = parameters.get('job');
  if (job && !job.startsWith('.')) return { log: '', job };
  const whole = (name: string): number | undefined => {
    const text = parameters.get(name) ?? '';
    return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
  };
  const name = (key: string): string | undefined => {
    const text = parameters.get(key) ?? '';
    return NAME.test(log) && NAME.test(text) ? text : undefined;
  };
  const state = stateNameOf(
    name('state')
      ?.toLowerCase()
      .replace(/^done$/, 'finished'),
  );
  const jobs = { group: name('group'), forward: name('forward'), state, from: whole('from') };
  const text = (key: string): string | undefined => (NAME.test(log) && parameters.get(key)) || undefined;
  const keys = { key: text('key'), keyBase64: text('keyBase64') };
  const search = {
    ...keys,
    task: text('task'),
    error: text('error'),
    cause: text('cause'),
    cursor: text('cursor'),
  };
  return { log, ...jobs, ...search, before: whole('before'), time: whole('time'), open: whole('open') };
}

export function filterOf({ key, keyBase64, task, error, cause }: Filter): Filter {
  return { key, keyBase64, task, error, cause };
}

export const isFiltered = (route: Route): boolean => Object.values(filterOf(route)).some(Boolean);

/** The group that makes a log an SQS queue. */
export const SQS_GROUP = 'sqs';
/** The group that makes a log a task queue. */
export const TASK_GROUP = 'tasks';

/** A queue has the name of its log. The group distinguishes the queues of one log. */
export function queueLabel({ log, group }: { log: string; group: string }): string {
  return group === SQS_GROUP ? `queue ${log}` : `queue ${log} (${group})`;
}

/** The title of the queue, forward, key search or schedule that the route shows, or '' for other screens. */
export function subjectOf({ log, group, forward, key, state, job }: Route): string {
  if (job !== undefined) return 'job';
  if (group !== undefined) return group === SQS_GROUP ? log : group;
  if (forward !== undefined) return forward;
  if (key !== undefined) return `key ${visible(key)}`;
  return state === 'scheduled' || state === 'recurring' ? 'schedule' : '';
}

export function queryOf(values: Record<string, string | number | undefined>): string {
  const given = Object.entries(values).filter(([, value]) => value !== undefined);
  const parameters = new URLSearchParams(given.map(([name, value]) => [name, `${value}`]));
  return parameters.toString().replaceAll('+', '%20');
}

export function hrefOf({ log, ...place }: Route): string {
  const query = queryOf({ ...place, state: stateWordOf(place.state) });
  return `#/${log}${query && `?${query}`}`;
}

export const linkTo = (route: Route, text: Child): Element => element('a', { href: hrefOf(route) }, text);

export const logLink = (log: string, text: Child = log): Element => linkTo({ log }, text);

/** The route that opens a record, with a few newer records above it. */
export function routeTo(log: string, offset: number): Route {
  return { log, before: offset + 1 + CONTEXT_LENGTH, open: offset };
}

/**
 * Parses an offset, an age (`5m`) or a time, which is local unless it names a zone. Returns null for other
 * input.
 */
export function parseWhere(log: string, typed: string, serverNowMs: number, endOffset: number): Route | null {
  const text = typed.trim();
  const digits = text.replace(/,(?=\d{3}\b)/g, '');
  if (/^\d+$/.test(text) && meansUnixMs(Number(text), endOffset)) return { log, time: Number(text) };
  if (/^\d{1,14}$/.test(digits)) return routeTo(log, Number(digits));
  for (const parse of [parseLocalTime, parseTime, (ago: string) => serverNowMs - parseAgo(ago)]) {
    try {
      const time = parse(text);
      if (!Number.isNaN(time)) return { log, time: Math.max(0, Math.round(time)) };
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
    }
  }
  return null;
}

const parseAgo = (text: string): number => parseDuration(text.replace(/ ago$/, ''));

/** The dashboard shows local times, so it reads them too. A time without a date is today. NaN if invalid. */
function parseLocalTime(text: string): number {
  const match = /^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/.exec(
    text,
  );
  if (match === null || text === '') return Number.NaN;
  const [, date = day(Date.now()), hour = '0', rest = ':00', zone = ''] = match;
  // Date.parse turns the 30th of February into a day of March.
  if (!new Date(date).toJSON()?.startsWith(date)) return Number.NaN;
  return Date.parse(`${date}T${hour.padStart(2, '0')}${rest}${zone}`);
}
