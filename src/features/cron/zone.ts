// The UTC offsets of a time zone, from the time zone database of Node.js.
//
// UTC never uses `Intl`, because its first use costs about 8 MiB of memory.
import { UTC } from '../../wire/schedules/cron.ts';
import { invalidField, tryOr } from '../../wire/errors.ts';
import { DAY_MS } from './expression.ts';

/** How a zone's offset changes during one UTC day. No zone changes twice within two days. */
interface Transition {
  /** The first instant with the offset `afterMs`. If the offset does not change, this is the day's end. */
  readonly at: number;
  readonly beforeMs: number;
  readonly afterMs: number;
}

export interface Zone {
  /** `day` counts UTC days since 1970-01-01. */
  transitionOn(day: number): Transition;
}

const CACHED_DAYS_MAX = 512;

const UTC_ZONE: Zone = { transitionOn: (day) => ({ at: (day + 1) * DAY_MS, beforeMs: 0, afterMs: 0 }) };

/** The keys are lower case, so the number of zones in the database bounds the size. */
const zones = new Map<string, Zone>([[UTC.toLowerCase(), UTC_ZONE]]);

/** @throws FieldError if the zone is unknown */
export function zoneNamed(name: string): Zone {
  const key = name.toLowerCase();
  let zone = zones.get(key);
  if (zone === undefined) {
    zone = new NamedZone(formatFor(name));
    zones.set(key, zone);
  }
  return zone;
}

function formatFor(name: string): Intl.DateTimeFormat {
  // Intl also accepts abbreviations, but it reads BST as Bangladesh and IST as India.
  if (/^[A-Za-z]+(\/[\w+-]+)+$/.test(name)) {
    const options = { timeZone: name, timeZoneName: 'longOffset' } as const;
    const format = tryOr(() => new Intl.DateTimeFormat('en-US', options), null, RangeError);
    if (format !== null) return format;
  }
  const advice = 'use UTC or an IANA name such as Europe/Berlin or America/New_York';
  throw invalidField('zone', `unknown time zone ${JSON.stringify(name)}: ${advice}`);
}

class NamedZone implements Zone {
  readonly #format: Intl.DateTimeFormat;
  readonly #days = new Map<number, Transition>();

  constructor(format: Intl.DateTimeFormat) {
    this.#format = format;
  }

  transitionOn(day: number): Transition {
    let transition = this.#days.get(day);
    if (transition === undefined) {
      if (this.#days.size === CACHED_DAYS_MAX) this.#days.clear();
      transition = this.#search(day);
      this.#days.set(day, transition);
    }
    return transition;
  }

  /** A change exactly at midnight UTC belongs to the day that it starts. */
  #search(day: number): Transition {
    let before = day * DAY_MS - 1;
    let after = before + DAY_MS;
    const beforeMs = this.#days.get(day - 1)?.afterMs ?? this.#offsetAt(before);
    const afterMs = this.#offsetAt(after);
    if (beforeMs === afterMs) return { at: after + 1, beforeMs, afterMs };
    while (after - before > 1) {
      const middle = Math.floor((before + after) / 2);
      if (this.#offsetAt(middle) === beforeMs) before = middle;
      else after = middle;
    }
    return { at: after, beforeMs, afterMs };
  }

  #offsetAt(ms: number): number {
    // The text ends with "GMT" or with an offset such as "GMT+05:30".
    const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d+):(\d+)/.exec(this.#format.format(ms)) ?? [];
    return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000;
  }
}
