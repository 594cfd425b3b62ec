// Where the viewer is. All of it is in the URL's fragment, so that Back works and a record can be linked to.
import { type Child, element } from './dom.ts';
import { day } from './format.ts';
import { CONTEXT_LENGTH } from './sight.ts';

export interface Route {
  /** '' = the overview. */
  readonly log: string;
  /** The page ends before this offset. Without it and without `time`, the page follows the log. */
  readonly before?: number | undefined;
  /** Unix ms; the server finds its record. */
  readonly time?: number | undefined;
  /** The offset of the record, job or dead letter that is shown in full. */
  readonly open?: number | undefined;
  /** With one of these two, the screen is that of the log's group or forward. */
  readonly group?: string | undefined;
  readonly forward?: string | undefined;
  /** Which of its jobs are listed, and where their page begins. */
  readonly state?: string | undefined;
  readonly from?: number | undefined;
}

/** Anybody can write a link, and its names become parts of paths: `..` must not be one. */
const NAME = /^[\w-][\w.-]*$/;
const UNIT_MS: Readonly<Record<string, number>> = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export function currentRoute(): Route {
  const [log = '', query] = location.hash.slice(2).split('?');
  const parameters = new URLSearchParams(query);
  const whole = (name: string): number | undefined => {
    const text = parameters.get(name) ?? '';
    return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
  };
  const name = (key: string): string | undefined => {
    const text = parameters.get(key) ?? '';
    return NAME.test(log) && NAME.test(text) ? text : undefined;
  };
  const jobs = { group: name('group'), forward: name('forward'), state: name('state'), from: whole('from') };
  return { log, ...jobs, before: whole('before'), time: whole('time'), open: whole('open') };
}

/** The name of the group or forward whose screen this is; '' = it is another screen. */
export const subjectOf = ({ group, forward }: Route): string => group ?? forward ?? '';

export function queryOf(values: Record<string, string | number | undefined>): string {
  const given = Object.entries(values).filter(([, value]) => value !== undefined);
  return new URLSearchParams(given.map(([name, value]) => [name, `${value}`])).toString();
}

export function hrefOf({ log, ...place }: Route): string {
  const query = queryOf(place);
  return `#/${log}${query && `?${query}`}`;
}

export const linkTo = (route: Route, text: Child): Element => element('a', { href: hrefOf(route) }, text);

export const logLink = (log: string, text: Child = log): Element => linkTo({ log }, text);

/** A record, opened, with a few newer ones above it. */
export function routeTo(log: string, offset: number): Route {
  return { log, before: offset + 1 + CONTEXT_LENGTH, open: offset };
}

/** From an offset, how long ago (`5m`), or a time, which is local unless it names a zone. Null for others. */
export function parseWhere(log: string, typed: string, serverNowMs: number): Route | null {
  const text = typed.trim();
  const digits = text.replace(/,(?=\d{3}\b)/g, '');
  if (/^\d{1,14}$/.test(digits)) return routeTo(log, Number(digits));
  const ago = /^(\d+(?:\.\d+)?) ?([smhd])(?:in)?(?: ago)?$/.exec(text);
  const time = ago ? serverNowMs - Number(ago[1]) * UNIT_MS[ago[2]!]! : parseTime(text);
  return Number.isNaN(time) ? null : { log, time: Math.max(0, Math.round(time)) };
}

function parseTime(text: string): number {
  const match = /^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d\d?)(:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:\d\d)?)?$/.exec(
    text,
  );
  if (match === null || text === '') return Number.NaN;
  const [, date = day(Date.now()), hour = '0', rest = ':00', zone = ''] = match;
  // Date.parse turns the 30th of February into a day of March.
  if (!new Date(date).toJSON()?.startsWith(date)) return Number.NaN;
  return Date.parse(`${date}T${hour.padStart(2, '0')}${rest}${zone}`);
}
