// Sizes, durations, addresses and times as people write them, for flags and settings. The parsing functions
// throw RangeError with what is accepted.

const SIZE_UNITS: ReadonlyMap<string, number> = new Map([
  ['b', 1], ['k', 1024], ['kb', 1000], ['kib', 1024], ['m', 1024 ** 2], ['mb', 1000 ** 2], ['mib', 1024 ** 2],
  ['g', 1024 ** 3], ['gb', 1000 ** 3], ['gib', 1024 ** 3], ['t', 1024 ** 4], ['tb', 1000 ** 4], ['tib', 1024 ** 4],
  // The binary size suffixes of Kubernetes.
  ['ki', 1024], ['mi', 1024 ** 2], ['gi', 1024 ** 3], ['ti', 1024 ** 4],
]);

/** Units are lowercase only, because `M` could mean minutes or months. */
const DURATION_UNITS: ReadonlyMap<string, number> = new Map([['ms', 1], ['s', 1000], ['m', 60_000], ['h', 3_600_000], ['d', 86_400_000]]);

/** What is accepted, for error messages. */
const A_SIZE = 'a size with its unit, such as 4096B, 64MiB or 1GiB';
const A_DURATION = 'a duration with its unit, such as 500ms, 30s, 5m, 1h or 7d';
const A_TIME =
  'a time such as 2026-01-31, 2026-01-31T12:00:00Z (UTC unless it says otherwise), ' +
  'or 13 digits of milliseconds since 1970';

/** Months and years are missing because their length varies. */
const UNIT_NAMES: ReadonlyMap<string, number> = new Map([
  ...DURATION_UNITS,
  ...spellings(1, 'millisecond'),
  ...spellings(1000, 'sec', 'second'),
  ...spellings(60_000, 'min', 'minute'),
  ...spellings(3_600_000, 'hr', 'hour'),
  ...spellings(86_400_000, 'day'),
  ...spellings(604_800_000, 'week'),
]);

function spellings(ms: number, ...names: string[]): [string, number][] {
  return names.flatMap((name) => [name, `${name}s`]).map((name) => [name, ms]);
}

const DURATION_TERM = /(\d+(?:\.\d+)?)\s*([a-z]+)(?:,? (?=\d))?/gy;
/** The end of a PostgreSQL interval. Seconds are required, because `1:30` could be hours or minutes. */
const CLOCK_DURATION = /(?<=^| )(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)$/;

/** Bytes from `64MiB`, `1.5g`, `4096B`; only 0 needs no unit. Throws RangeError. */
export function parseSize(text: string): number {
  return parseAmount(text, (unit) => SIZE_UNITS.get(unit.toLowerCase()), A_SIZE);
}

/**
 * Milliseconds from `500ms`, `1.5h`, `1h30m`, `5 minutes` or `1 day 02:30:00`. Only 0 needs no unit.
 * Throws RangeError.
 */
export function parseDuration(text: string): number {
  if (/^0+(\.0+)?$/.test(text.trim())) return 0;
  const [clock = '', hours = 0, minutes = 0, seconds = 0] = CLOCK_DURATION.exec(text.trim()) ?? [];
  let exactMs = (Number(hours) * 3600 + Number(minutes) * 60 + Number(seconds)) * 1000;
  let parsedLength = clock.length;
  for (const [term, amount, unit] of text.trim().matchAll(DURATION_TERM)) {
    exactMs += Number(amount) * (UNIT_NAMES.get(unit!) ?? Number.NaN);
    parsedLength += term.length;
  }
  const ms = Math.round(exactMs);
  const isComplete = parsedLength > 0 && parsedLength === text.trim().length;
  // A duration that rounds to 0 is refused, because 0 often means "no limit".
  if (!isComplete || !Number.isSafeInteger(ms) || (ms === 0 && exactMs > 0)) throw new RangeError(A_DURATION);
  return ms;
}

/** As `parseDuration`, but a plain integer is seconds. HTTP parameters use this form. */
export function parseDurationOrSeconds(text: string): number {
  return parseDuration(/^\d+$/.test(text) ? `${text}s` : text);
}

/** Receives a warning that says how an ambiguous value was interpreted and how to write it. */
export type Warn = (message: string) => void;

/** As `parseSize`, but a plain number is bytes, with a warning. Not for sizes by which data is deleted. */
export function parseSizeOrBytes(text: string, warn: Warn): number {
  if (!isPlainNumber(text)) return parseSize(text);
  const bytes = parseSize(`${text.trim()}B`);
  warn(`${text.trim()} has no unit and is taken as bytes; write ${exactSize(bytes)}`);
  return bytes;
}

/**
 * As `parseDuration`, but a plain number is milliseconds and a unit may be in capitals, both with a warning.
 * Not for durations by which data is deleted.
 */
export function parseDurationOrMs(text: string, warn: Warn): number {
  if (isPlainNumber(text)) {
    const ms = parseDuration(`${text.trim()}ms`);
    warn(`${text.trim()} has no unit and is taken as milliseconds; write ${exactDuration(ms)}`);
    return ms;
  }
  const ms = parseDuration(text.toLowerCase());
  if (text !== text.toLowerCase()) warn(`${text.trim()} is taken as ${exactDuration(ms)}; write it so`);
  return ms;
}

/** True for a number without a unit. 0 is excluded, because it means the same in every unit. */
export function isPlainNumber(text: string): boolean {
  return /^\d+(\.\d+)?$/.test(text.trim()) && Number(text) !== 0;
}

/** A number without a unit is refused: `30` may be meant as days and taken as milliseconds. */
function parseAmount(text: string, unitOf: (name: string) => number | undefined, accepted: string): number {
  const match = /^(\d+(?:\.\d+)?)\s*([a-z]*)$/i.exec(text.trim());
  const amount = Number(match?.[1] ?? Number.NaN);
  if (amount === 0 && match![2] === '') return 0;
  const value = Math.round(amount * (unitOf(match?.[2] ?? '') ?? Number.NaN));
  // An amount that rounds to 0 is refused, because 0 means the opposite: keep everything.
  if (!Number.isSafeInteger(value) || (value === 0 && amount !== 0)) throw new RangeError(accepted);
  return value;
}

/** In the form that `parseSize` accepts, exact to the byte. */
export function exactSize(bytes: number): string {
  return exactAmount(bytes, [['TiB', 1024 ** 4], ['GiB', 1024 ** 3], ['MiB', 1024 ** 2], ['KiB', 1024], ['B', 1]]);
}

/** In the form that `parseDuration` accepts, exact to the millisecond. */
export function exactDuration(ms: number): string {
  return exactAmount(ms, [...DURATION_UNITS].reverse());
}

function exactAmount(value: number, units: readonly (readonly [string, number])[]): string {
  if (value === 0) return '0';
  const [name, size] = units.find(([, unit]) => value % unit === 0)!;
  return `${value / size}${name}`;
}

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** `HOST:PORT`, `[::1]:8400`, `:8400` or `8400` (host 127.0.0.1). Throws RangeError. */
export function parseAddress(text: string): Address {
  const match = /^(?:(?:\[([^\]]+)\]|([^:[\]]*)):)?(\d{1,5})$/.exec(text.trim());
  const port = match === null ? -1 : Number(match[3]);
  if (match === null || port > 65_535) throw new RangeError('HOST:PORT, for example 127.0.0.1:8400 or [::1]:8400');
  const host = match[1] ?? match[2] ?? '';
  return { host: host === '' ? '127.0.0.1' : host, port };
}

export function formatAddress(address: Address): string {
  return address.host.includes(':') ? `[${address.host}]:${address.port}` : `${address.host}:${address.port}`;
}

/** Is this a literal loopback address (127.0.0.0/8, ::1, ::ffff:127.x, or the name localhost)? */
export function isLoopback(host: string): boolean {
  const bare = host.toLowerCase().replace(/^::ffff:/, '');
  return bare === 'localhost' || bare === '::1' || /^127(\.\d{1,3}){3}$/.test(bare);
}

const ISO_TIME =
  /^(\d{4})-(\d\d)-(\d\d)(?:[T ](\d\d):(\d\d)(?::(\d\d)(?:\.(\d+))?)?(?: ?(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?))?)?$/i;

const MONTHS = ['Jan', 'Feb', 'Mar', 'Apr', 'May', 'Jun', 'Jul', 'Aug', 'Sep', 'Oct', 'Nov', 'Dec'];
/** The default format of git, and RFC 2822. Both need a zone: without one, git prints local time. */
const NAMED_MONTH_TIMES = [
  /^[A-Z][a-z]{2} (?<month>\w{3}) (?<day>\d\d?) (?<clock>[\d:.]+) (?<year>\d{4}) (?<zone>\S+)$/,
  /^(?:[A-Z][a-z]{2}, )?(?<day>\d\d?) (?<month>\w{3}) (?<year>\d{4}) (?<clock>[\d:.]+) (?<zone>\S+)$/,
];

/** Rewrites a time that names its month in ISO order. Any other text is returned unchanged. */
function inIsoOrder(text: string): string {
  const parts = NAMED_MONTH_TIMES.map((format) => format.exec(text)?.groups).find(Boolean);
  if (parts === undefined) return text;
  const month = String(MONTHS.indexOf(parts.month!) + 1).padStart(2, '0');
  return `${parts.year}-${month}-${parts.day!.padStart(2, '0')} ${parts.clock} ${parts.zone}`;
}

/** A smaller number would be a time before 2017, which no record has. */
const UNIX_SECONDS_MIN = 1_500_000_000;

/** Returns the unit in which a number that was given as an offset could be a Unix time, or null. */
export function unixTimeUnit(number: number): 'seconds' | 'milliseconds' | null {
  if (number >= UNIX_SECONDS_MIN && number < 1e10) return 'seconds';
  return number >= UNIX_SECONDS_MIN * 1000 && number < 1e13 ? 'milliseconds' : null;
}

/** Whether a number that may be an offset or a time means Unix milliseconds, in a log that ends at `endOffset`. */
export function meansUnixMs(number: number, endOffset: number): boolean {
  return unixTimeUnit(number) === 'milliseconds' && endOffset < 1e12;
}

/** As `parseTime`, for a URL query, in which an unescaped plus sign arrives as a space. */
export function parseQueryTime(text: string): number {
  return parseTime(text.replace(/(?<=:.*) (?=\d\d(?::?\d\d)?$)/, '+'));
}

/**
 * Unix milliseconds from a time in ISO 8601 or as PostgreSQL and git print it, or from Unix milliseconds like
 * those of `appendTime`. A time without a zone is UTC. Throws RangeError, also for days that do not exist.
 */
export function parseTime(text: string): number {
  // Other lengths are ambiguous: 10 digits may be seconds, 12 YYYYMMDDhhmm, and 14 YYYYMMDDhhmmss.
  if (/^\d{13}$/.test(text)) return Number(text);
  const match = ISO_TIME.exec(inIsoOrder(text));
  if (match === null) throw new RangeError(A_TIME);
  const [year, month, day, hour, minute, second] = match.slice(1, 7).map((digits) => Number(digits ?? 0)) as [number, number, number, number, number, number];
  const ms = Date.UTC(year, month - 1, day, hour, minute, second, Math.floor(Number(`0.${match[7] ?? 0}`) * 1000));
  // Date.UTC turns the 30th of February into the 2nd of March.
  const exists = new Date(ms).getUTCMonth() === month - 1 && day > 0 && hour < 24 && minute < 60 && second < 60;
  const time = ms - zoneOffsetMs(match[8] ?? 'Z');
  if (!exists || !(time >= 0)) throw new RangeError(A_TIME);
  return time;
}

/** The offset of `Z`, `UTC`, `+01`, `+02:00` or `-0530`; NaN for a zone that does not exist. */
function zoneOffsetMs(zone: string): number {
  if (/^[a-z]/i.test(zone)) return 0;
  const [hours, minutes] = [Number(zone.slice(1, 3)), Number(zone.slice(3).replace(':', ''))];
  if (hours > 14 || minutes > 59) return Number.NaN;
  return (zone.startsWith('-') ? -1 : 1) * (hours * 60 + minutes) * 60_000;
}

export function formatSize(bytes: number): string {
  if (bytes < 1024) return `${bytes} B`;
  const units = ['KiB', 'MiB', 'GiB', 'TiB'];
  let value = bytes;
  let unit = -1;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit++;
  }
  return `${value < 10 ? value.toFixed(1) : value.toFixed(0)} ${units[unit]}`;
}
