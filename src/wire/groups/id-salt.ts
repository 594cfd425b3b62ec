// The salt of a log's derived job ids: the `webhook-id` of a push, and the MessageId of a record without a stored one.
// An offset and an append time are not unique, because two servers can append at the same offset in one millisecond.
import { str, struct, u64, type Values } from '../layout.ts';

export type IdSalt = Values<typeof idSalt>;
/** Jobs below `fromOffset` may have been delivered before the log had a salt, so they keep their unsalted ids. */
export const idSalt = struct({ salt: str, fromOffset: u64 });

/** Returns the salt of the job at `offset`, or '' if it has none. */
export function saltAt(ofLog: IdSalt | null | undefined, offset: number): string {
  return ofLog && offset >= ofLog.fromOffset ? ofLog.salt : '';
}
