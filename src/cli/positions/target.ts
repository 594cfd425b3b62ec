// Parses the WHERE operand of `sidelog position seek`.
import { CliError, Exit } from '../command.ts';
import { type Moment, parseMoment } from '../consume/moment.ts';

/** An offset of null deletes the position. */
export type Target =
  | { readonly kind: 'start' | 'end' }
  | { readonly kind: 'time'; readonly moment: Moment }
  | { readonly kind: 'offset'; readonly offset: number | null }
  | { readonly kind: 'list'; readonly offsets: ReadonlyMap<number, number | null> };

const ACCEPTED =
  'start, end, an age such as 10m, a time such as 2026-01-31T12:00:00Z, an offset, a list such as 0=12,1=30, or none';

/** Throws CliError (usage). */
export function parseTarget(text: string): Target {
  if (text === 'start' || text === 'earliest') return { kind: 'start' };
  if (text === 'end' || text === 'next' || text === 'latest') return { kind: 'end' };
  // Thirteen digits are Unix milliseconds.
  if (/^(none|\d{1,12})$/.test(text)) return { kind: 'offset', offset: offsetOf(text) };
  if (text.includes('=')) return { kind: 'list', offsets: parseList(text) };
  try {
    return { kind: 'time', moment: parseMoment(text) };
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw invalidTarget(text);
  }
}

function parseList(text: string): Map<number, number | null> {
  const offsets = new Map<number, number | null>();
  for (const item of text.split(',')) {
    const [, partition, offset] = /^(\d{1,3})=(none|\d{1,15})$/.exec(item) ?? [];
    if (offset === undefined) throw invalidTarget(text);
    if (offsets.has(Number(partition)))
      throw new CliError(`WHERE must name partition ${partition} only once`, Exit.usage);
    offsets.set(Number(partition), offsetOf(offset));
  }
  return offsets;
}

function offsetOf(text: string): number | null {
  return text === 'none' ? null : Number(text);
}

function invalidTarget(text: string): CliError {
  return new CliError(`WHERE must be ${ACCEPTED}, not "${text}"`, Exit.usage);
}
