// Tells the user of `group delete` which jobs a new group would repeat or miss.
import type { GroupDescription } from '../../client/client.ts';
import { OPEN_SHOWN_MAX } from '../../wire/groups/groups.ts';
import { counted } from '../output/output.ts';

export function notesAfterDeletion(
  { backlog, canceled, deadWaiting, lowestOffset, nextOffset, open }: GroupDescription,
  { logStart, committedEnd }: { logStart: number; committedEnd: number },
  /** Whether the server starts the next group of this name at this one's oldest unfinished job. */
  isRemembered: boolean,
): string[] {
  const notes: string[] = [];
  const from = `--from ${lowestOffset}`;
  if (deadWaiting > 0)
    notes.push(`its ${counted(deadWaiting, 'dead letter')} can be read, but no longer retried`);
  if (!isRemembered && lowestOffset > logStart) {
    const passed = `${counted(lowestOffset - logStart, 'record')} that this one had passed`;
    notes.push(`a new group would run ${passed}, unless it is created with ${from}`);
  }
  // Only retried dead letters can be unfinished below the lowest offset.
  const retried = open.filter(({ offset }) => offset < lowestOffset).length;
  const atLeast = retried === OPEN_SHOWN_MAX ? 'at least ' : '';
  // The second term ignores most records that were appended after the group was described.
  const finished = Math.min(
    committedEnd - lowestOffset - (backlog - retried),
    nextOffset - lowestOffset + canceled,
  );
  if (finished > 0) {
    const repeated = `${atLeast}${counted(finished, 'finished job')}`;
    const condition = isRemembered ? '' : ` even with ${from}`;
    notes.push(`jobs finished out of order, so a new group would repeat ${repeated}${condition}`);
  }
  if (retried > 0) {
    const missed = `${atLeast}${counted(retried, 'unfinished job')}`;
    const condition = isRemembered ? '' : `with ${from}, `;
    notes.push(`${condition}a new group would miss ${missed} that this one was retrying from dead letters`);
  }
  return notes;
}
