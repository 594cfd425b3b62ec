// Structured log lines: one JSON object per line, or a short form for a terminal. It never throws. Repeated
// lines and long fields are cut: a client or disk that fails all the time must not fill the log.
import { EVENTS } from './events/events.ts';
import { printable } from './printable.ts';

const LEVELS = { debug: 10, info: 20, warn: 30, error: 40 } as const;
export type LogLevel = keyof typeof LEVELS;

export type LogFields = Record<string, string | number | boolean | null | undefined | readonly object[]>;

export const isLevel = (word: string): word is LogLevel => Object.hasOwn(LEVELS, word);

export interface Logger {
  /** The least level that is logged. */
  readonly level: LogLevel;
  /** Changes it, and logs who did, whatever the level is. */
  setLevel(level: LogLevel, by: string): void;
  log(level: LogLevel, event: string, fields?: LogFields): void;
}

/** Characters of one field. */
const TEXT_SIZE_MAX = 4096;
/** Lines of the same event about the same log within a window; level debug is not limited. */
const REPEATS_MAX = 10;
const REPEATS_WINDOW_MS = 10_000;

/**
 * A logger that passes whole lines to `write`. When `write` returns false the line is lost, and the next one says how
 * many were. `pretty` is for people, JSON for programs.
 */
export function createLogger(write: (line: string) => boolean, format: 'json' | 'pretty', least: LogLevel): Logger {
  const formatLine = format === 'json' ? jsonLine : prettyLine;
  const line: typeof formatLine = (level, event, fields) => formatLine(level, event, explained(level, event, fields));
  let lost = 0;
  const say: Say = (level, event, fields) => {
    if (lost > 0 && write(line('warn', 'log lines lost', { lines: lost }))) lost = 0;
    if (lost > 0 || !write(line(level, event, fields))) lost++;
  };
  const repeats = new Repeats(say);
  return {
    get level() {
      return least;
    },
    setLevel(level, by) {
      if (level !== least) say('info', 'log level changed', { from: least, to: level, by });
      least = level;
    },
    log(level, event, fields = {}) {
      if (LEVELS[level] < LEVELS[least]) return;
      if (level !== 'debug' && !repeats.admits(level, event, fields)) return;
      say(level, event, fields);
    },
  };
}

/** Adds the event's declared texts. A field that the caller supplies keeps its value, even an empty one. */
function explained(level: LogLevel, event: string, fields: LogFields): LogFields {
  const declared = EVENTS[event];
  const message = fields['message'] ?? declared?.message;
  if (LEVELS[level] < LEVELS.warn) return { ...fields, message };
  const effect = fields['effect'] ?? declared?.effect;
  return { ...fields, message, effect, remedy: fields['remedy'] ?? declared?.remedy };
}

type Say = (level: LogLevel, event: string, fields: LogFields) => void;

interface Repeat {
  readonly level: LogLevel;
  readonly event: string;
  readonly log: LogFields[string];
  count: number;
}

/** Counts equal events in a window, and logs at its end how many lines were left out. */
class Repeats {
  readonly #say: Say;
  readonly #counts = new Map<string, Repeat>();

  constructor(say: Say) {
    this.#say = say;
  }

  admits(level: LogLevel, event: string, { log }: LogFields): boolean {
    if (this.#counts.size === 0) setTimeout(() => this.#endWindow(), REPEATS_WINDOW_MS).unref();
    const key = `${event}\n${String(log)}`;
    const repeat = this.#counts.get(key) ?? { level, event, log, count: 0 };
    this.#counts.set(key, repeat);
    return ++repeat.count <= REPEATS_MAX;
  }

  #endWindow(): void {
    const ended = [...this.#counts.values()];
    this.#counts.clear();
    for (const { level, event, log, count } of ended) {
      if (count > REPEATS_MAX) this.#say(level, event, { log, repeated: count - REPEATS_MAX, effect: 'this many similar lines were left out' });
    }
  }
}

function jsonLine(level: LogLevel, event: string, fields: LogFields): string {
  return `${printable(JSON.stringify({ time: new Date().toISOString(), level, event, ...cut(fields) }))}\n`;
}

function prettyLine(level: LogLevel, event: string, fields: LogFields): string {
  const details = Object.entries(cut(fields)).filter(([, value]) => value !== undefined).map(([key, value]) => `${key}=${printable(shown(value))}`);
  const time = new Date().toISOString().slice(11, 23);
  return `${time} ${level.toUpperCase().padEnd(5)} ${event}${details.length > 0 ? `  ${details.join(' ')}` : ''}\n`;
}

/** Quoted if it has spaces, quotes or control characters. */
function shown(value: LogFields[string]): string {
  if (typeof value === 'object') return JSON.stringify(value);
  if (typeof value !== 'string' || /^[^\s"\p{Cc}]+$/u.test(value)) return String(value);
  return JSON.stringify(value);
}

function cut(fields: LogFields): LogFields {
  const entries = Object.entries(fields).map(([key, value]) => (
    [key, typeof value === 'string' && value.length > TEXT_SIZE_MAX ? `${value.slice(0, TEXT_SIZE_MAX)}…` : value] as const
  ));
  return Object.fromEntries(entries);
}
