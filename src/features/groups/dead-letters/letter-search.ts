// Finds a dead letter by the number of its death. A group writes its dead letters in that order, so the first
// guess is right unless the log also holds other records, and a binary search finds the dead letter otherwise.
import { NONE } from '../../../wire/limits.ts';
import type { LogRef } from '../../../wire/session/logs.ts';
import type { Dispatcher } from '../dispatcher.ts';
import { type OwnLetter, readLetter } from './letters.ts';

/**
 * Returns the dead letter's offset. Returns null if it no longer waits or has been trimmed, and NONE if the
 * search failed, which can happen after a restore. Rejects with ProtocolError.
 */
export async function locateLetter(dispatcher: Dispatcher, number: number): Promise<number | null> {
  const { letters: ledger } = dispatcher.group;
  if (number < ledger.progress.number || ledger.outOfTurn.has(number)) return null;
  const state = await dispatcher.letters.logState();
  if (state === null) return null;
  const { log, logUid, logStart } = state;
  let low = Math.max(
    logStart,
    ledger.progress.logUid === logUid.toString('hex') ? ledger.progress.offset : 0,
  );
  let high = state.nextOffset;
  for (
    let at = Math.max(low, high - (ledger.written - number));
    low < high;
    at = Math.floor((low + high) / 2)
  ) {
    const letter = await firstLetter(dispatcher, { log, logUid }, at, high);
    if (letter?.number === number) return letter.letterOffset;
    if (letter !== null && letter.number < number) low = letter.letterOffset + 1;
    else high = at;
  }
  return logStart > 0 ? null : NONE;
}

/** Returns the group's first dead letter from offset `from` to before `end`. */
async function firstLetter(
  { group, letters }: Dispatcher,
  ref: LogRef,
  from: number,
  end: number,
): Promise<OwnLetter | null> {
  for (let offset = from; offset < end;) {
    const chunk = await letters.read(ref, offset);
    for (; offset < Math.min(chunk.end, end); offset++) {
      const letter = readLetter(group, chunk, offset);
      if (letter !== null && group.letters.hasHad(letter.number, letter.logUid)) return letter;
    }
  }
  return null;
}
