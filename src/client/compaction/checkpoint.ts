// A table reader's checkpoint. Apps treat it as opaque, but every library uses the same format.
import { refused } from '../../wire/record.ts';

const FORMAT = /^([0-9a-f]{32}):([0-9]{1,16})$/;

export interface Checkpoint {
  /** Hex. */
  readonly logUid: string;
  readonly nextOffset: number;
}

export function formatCheckpoint(logUid: string, nextOffset: number): string {
  return `${logUid}:${nextOffset}`;
}

/** @throws TypeError */
export function parseCheckpoint(given: unknown): Checkpoint {
  const [, logUid, digits] = (typeof given === 'string' && FORMAT.exec(given)) || [];
  const nextOffset = Number(digits);
  if (logUid !== undefined && Number.isSafeInteger(nextOffset)) return { logUid, nextOffset };
  throw refused('checkpoint', given, 'the checkpoint of an event that readTable has yielded');
}
