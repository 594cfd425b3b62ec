// The private op of `sidelog log unfence`.
import { answer, layout, name, u64 } from '../layout.ts';
import { logUidTlv } from '../messages.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

/** A retry after an unknown outcome could remove a newer fence. */
export const UNFENCE = logOperation({
  op: Op.UNFENCE,
  request: layout({ log: name }, { logUid: logUidTlv }),
  response: answer({ highestToken: u64 }),
  permission: 'manage',
  version: null,
  retry: 'certain',
  audit: null,
});
