// Soft positions, which make drop-read wait for a reader that has stored no position, and the private op that sets them.
import { answer, bool, layout, name, oneOf, u64 } from '../layout.ts';
import { logUidTlv } from '../messages.ts';
import { logOperation, needs } from '../operation.ts';
import { Op } from '../ops.ts';

export const NEEDS_SOFT_POSITIONS = needs(10, 'a soft position');

/** The kind of reader that a soft position waits for. These numbers are also stored. */
export const SoftReader = { POSITION: 0, KAFKA_GROUP: 1, MIRROR: 2 } as const;
export type SoftReader = (typeof SoftReader)[keyof typeof SoftReader];
export const softReader = oneOf(...Object.values(SoftReader));

export const SoftAction = {
  /** Creates the soft position at the log's start. If it exists, this only records that its reader is present. */
  HOLD: 0,
  /** Creates the soft position at `offset`, or moves it there. */
  MOVE: 1,
  DELETE: 2,
  /** Records that the ordinary position of this name belongs to a mirror. */
  MARK: 3,
} as const;
export type SoftAction = (typeof SoftAction)[keyof typeof SoftAction];

/** Creates nothing unless the log has drop-read, and no position of this name. */
export const SOFT_POSITION = logOperation({
  op: Op.SOFT_POSITION,
  request: layout(
    { log: name, name, reader: softReader, action: oneOf(...Object.values(SoftAction)), offset: u64 },
    { logUid: logUidTlv },
  ),
  /** Whether the log has this soft position now. */
  response: answer({ exists: bool }),
  permission: 'consume',
  version: NEEDS_SOFT_POSITIONS,
  retry: 'always',
  audit: null,
});
