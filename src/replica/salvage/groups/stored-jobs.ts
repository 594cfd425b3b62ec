// Completes salvaged groups from records: keys come from the jobs, and written dead letters from the dead-letter log.
import { baseOffset, batchCount, batchSize, isControl } from '../../../wire/batch.ts';
import { splitDeadHeaders } from '../../../wire/dead-letter.ts';
import { ProtocolError } from '../../../wire/errors.ts';
import { contentOf, RowState } from '../../../wire/groups/groups.ts';
import { hashOfKey } from '../../../wire/groups/key-hash.ts';
import { type GroupRows, NO_KEY } from '../../modules/groups/group-rows.ts';
import { bytesOf, chunkOf } from '../../records/chunk.ts';

type Content = NonNullable<ReturnType<typeof contentOf>>;

/** Sets the keys of the rows that were opened on demand for this batch. */
export function restoreKeys(group: GroupRows, buffer: Buffer, at: number): void {
  const first = baseOffset(buffer, at);
  const end = Math.min(group.next, first + batchCount(buffer, at));
  if (!group.tracksKeys || group.nextUnfinished(first) >= end) return;
  for (const [offset, { key }] of recordsOf(buffer, at)) {
    const row = group.get(offset);
    if (row?.key === NO_KEY && key != null) row.key = hashOfKey(key, 0, key.length);
  }
}

/**
 * Counts the group's dead letters in this batch of its dead-letter log, so that no number is used twice. Removes the
 * rows that still wait for these dead letters.
 */
export function adoptLetters(group: GroupRows, logUid: string, buffer: Buffer, at: number): void {
  const { letters } = group;
  for (const [letterOffset, { headers }] of recordsOf(buffer, at)) {
    const { facts } = splitDeadHeaders(headers);
    const uid = facts['log-uid'] ?? '';
    const isOwn = facts.series === group.series && (uid === logUid || uid === letters.logUid);
    const number = /^\d{1,15}$/.test(facts.number ?? '') ? Number(facts.number) : -1;
    if (!isOwn || number < letters.written) continue;
    if (uid !== letters.logUid) letters.noteUid(uid, number);
    letters.written = number + 1;
    const row = /^\d{1,15}$/.test(facts.offset ?? '') ? group.get(Number(facts.offset)) : undefined;
    if (row?.state !== RowState.DYING || letterOffset <= row.letterOffset) continue;
    group.removeDead(row.offset, number);
    if (number < letters.progress.number || letters.outOfTurn.has(number))
      group.outcomes?.discard(number, number + 1);
  }
}

/** Yields the readable records of an intact entry, with their offsets. */
export function* recordsOf(buffer: Buffer, at: number): Generator<[number, Content]> {
  if (isControl(buffer, at)) return;
  try {
    const chunk = chunkOf([buffer.subarray(at, at + batchSize(buffer, at))]);
    for (let offset = chunk.first; offset < chunk.end; offset++) {
      const stored = chunk.at(offset);
      const content = stored.fault === '' ? contentOf(bytesOf(stored)) : null;
      if (content !== null) yield [offset, content];
    }
  } catch (error) {
    // This Node.js lacks the batch's compression.
    if (!(error instanceof ProtocolError)) throw error;
  }
}
