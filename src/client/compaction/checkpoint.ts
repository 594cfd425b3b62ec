// A table reader's checkpoint. Apps treat it as opaque, but every library uses the same format.
import { refused } from '../../wire/record.ts';

const FORMAT = /^([0-9a-f]{32}):([0-9]{1,16})(?::([0-9]{1,15}))?$/;

export interface Checkpoint {
  /** Hex. */
  readonly logUid: string;
  readonly nextOffset: number;
  /** The term of the record before `nextOffset`, if the reader knew it. */
  readonly prevTerm: number | undefined;
}

export function formatCheckpoint(logUid: string, nextOffset: number, prevTerm?: number): string {
  return prevTerm === undefined ? `${logUid}:${nextOffset}` : `${logUid}:${nextOffset}:${prevTerm}`;
}

/** @throws TypeError */
export function parseCheckpoint(given: unknown): Checkpoint {
  const [, logUid, digits, term] = (typeof given === 'string' && FORMAT.exec(given)) || [];
  const nextOffset = Number(digits);
  const prevTerm = term === undefined ? undefined : Number(term);
  if (logUid !== undefined && Number.isSafeInteger(nextOffset)) return { logUid, nextOffset, prevTerm };
  throw refused('checkpoint', given, 'the checkpoint of an event that readTable has yielded');
}
