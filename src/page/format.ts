// Formats numbers, sizes, durations and times for display.

export const UNKNOWN = '–';

const SIZE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB', 'EiB'];
const TIME_UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
] as const;
/** Control characters other than tab and line ends, and the marks that change the direction of writing. */
const INVISIBLE = /(?![\t\n\r])[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

export function number(value: number): string {
  return value.toLocaleString('en', { maximumFractionDigits: value < 100 ? 1 : 0 });
}

export function counted(count: number, noun: string): string {
  return `${number(count)} ${noun}${count === 1 ? '' : 's'}`;
}

export function size(bytes: number, unit = 0): string {
  return bytes < 1024 ? `${number(bytes)} ${SIZE_UNITS[unit]}` : size(bytes / 1024, unit + 1);
}

/** Formats a duration in its two largest units: `3 min 20 s`. */
export function duration(ms: number): string {
  const at = TIME_UNITS.findIndex(([, length]) => ms >= length);
  if (at < 0) return `${number(ms)} ms`;
  const [name, length] = TIME_UNITS[at]!;
  const [nextName, nextLength] = TIME_UNITS[at + 1] ?? ['', Number.POSITIVE_INFINITY];
  const rest = Math.floor((ms % length) / nextLength);
  return `${Math.floor(ms / length)} ${name}${rest > 0 ? ` ${rest} ${nextName}` : ''}`;
}

const padded = (value: number, digits = 2): string => String(value).padStart(digits, '0');

/** Formats a date in the browser's time zone. */
export function day(ms: number): string {
  const date = new Date(ms);
  return `${date.getFullYear()}-${padded(date.getMonth() + 1)}-${padded(date.getDate())}`;
}

/** Formats a time in the browser's time zone, with the date unless it is today. */
export function moment(ms: number): string {
  const date = new Date(ms);
  const clock = [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) => padded(part));
  const time = `${clock.join(':')}.${padded(date.getMilliseconds(), 3)}`;
  return day(ms) === day(Date.now()) ? time : `${day(ms)} ${time}`;
}

/** Like `moment`, without the milliseconds. */
export const toSeconds = (ms: number): string => moment(ms).replace(/\.\d+$/, '');

/**
 * Formats a time as ISO 8601, in the browser's time zone like all other times. A client's time may be outside the
 * range of Date, and is then shown as a number.
 */
export function isoTime(ms: number): string {
  const aheadMinutes = -new Date(ms).getTimezoneOffset();
  const local = new Date(ms + aheadMinutes * 60_000).toJSON();
  if (local === null || aheadMinutes === 0) return local ?? String(ms);
  const minutes = Math.abs(aheadMinutes);
  const zone = `${aheadMinutes < 0 ? '-' : '+'}${padded(Math.floor(minutes / 60))}:${padded(minutes % 60)}`;
  return local.replace('Z', zone);
}

/** Escapes the characters in user text that would be invisible or would reorder the surrounding text. */
export function visible(text: string): string {
  return text.replace(INVISIBLE, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
