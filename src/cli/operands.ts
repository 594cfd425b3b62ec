// Operands that several commands take, checked before anything is connected.
import type { Client, LogDescription, ReadFrom } from '../client/client.ts';
import { parseTime } from '../text/units.ts';
import { ErrorCode, hasCode } from '../wire/errors.ts';
import { isNameRange } from '../wire/layout.ts';
import { CliError, Exit } from './command.ts';

/** Placeholders of operands that are names: of a log, or of something in one. */
const NAMES: ReadonlySet<string> = new Set(['LOG', 'NAME']);

/** Checks the operands that are names, by their placeholders (`LOG NAME OFFSET`). Throws CliError (usage). */
export function checkNames(placeholders: string, operands: readonly string[]): void {
  for (const [i, placeholder] of placeholders.split(' ').entries()) {
    if (NAMES.has(placeholder) && operands[i] !== undefined) checkName(placeholder, operands[i]);
  }
}

/** The name of a log, position or producer. Throws CliError (usage). */
export function checkName(what: string, text: string): void {
  const bytes = Buffer.from(text);
  if (isNameRange(bytes, 0, bytes.length)) return;
  // A placeholder in front would read like an error code.
  const option = NAMES.has(what) ? '' : `${what}: `;
  const rule = '1 to 200 of the characters A-Z a-z 0-9 . _ - and no dot in front';
  throw new CliError(`${option}"${text}" is not a name; expected ${rule}`, Exit.usage);
}

/** WHERE a read begins: `12`, `earliest`, `next`, `time:2026-01-31T12:00:00Z`, `position:NAME`. Throws RangeError. */
export function parseWhere(text: string, accepted = 'N, earliest, next, time:ISO or position:NAME'): ReadFrom {
  if (text === 'earliest' || text === 'next') return text;
  if (text === 'end') return 'next';
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return { offset: Number(text) };
  if (text.startsWith('position:') && text.length > 'position:'.length) return { position: text.slice('position:'.length) };
  if (text.startsWith('time:')) return { time: parseTime(text.slice('time:'.length)) };
  throw new RangeError(accepted);
}

/**
 * Where a command trims a log or puts a reader. The server takes an offset beyond the end as the end, so a digit too many
 * would delete every record; here it is refused.
 */
export type Place = number | 'end';

/** Checks an operand before anything is connected. Throws CliError (usage). */
export function placeOperand(text: string): Place {
  if (text === 'next') return 'end';
  const offset = Number(text);
  if (text === 'end' || (/^\d+$/.test(text) && Number.isSafeInteger(offset))) return text === 'end' ? text : offset;
  throw new CliError(`"${text}" is not an offset; expected a whole number, or end`, Exit.usage);
}

/**
 * Describes a log once the node has caught up: what it has so far says nothing about what a command would delete.
 * `isCurrent` is false when that cannot be known, for example without the right to consume.
 */
export async function describeNow(client: Client, log: string): Promise<LogDescription & { isCurrent: boolean }> {
  const known = await client.logs.describe(log, { linearizable: false });
  if (known.leader === client.server?.node) return { ...known, isCurrent: true };
  const end = await client.fetch(log, { from: 'next', linearizable: true }).then(({ committedEnd }) => committedEnd, () => Infinity);
  const now = await client.logs.describe(log, { linearizable: false });
  return { ...now, isCurrent: now.committedEnd >= end };
}

/** The offset that is meant, after the server was asked where the log ends. Throws CliError when it is beyond that, or may be. */
export async function offsetWithin(client: Client, log: string, place: Place): Promise<number> {
  const { committedEnd, isCurrent, leader } = await describeNow(client, log);
  if (place !== 'end' && place <= committedEnd) return place;
  if (committedEnd === 0) await refuseIfTopic(client, log);
  if (!isCurrent) throw new CliError(`this node cannot say where log "${log}" ends; ask its leader${leader && `, ${leader}`}`);
  if (place === 'end') return committedEnd;
  throw new CliError(`offset ${place} is beyond the end of log "${log}", which is ${committedEnd}; to mean all records, say end`);
}

/** The head of a partitioned topic looks empty, but refuses a read with a message that names the partitions. */
async function refuseIfTopic(client: Client, log: string): Promise<void> {
  await client.fetch(log, { from: 'next', linearizable: false }).catch((error: unknown) => {
    if (hasCode(error, ErrorCode.INVALID_ARGUMENT) && error.detail.reason === 'partitioned') throw error;
  });
}
