// The private op with which `sidelog log promote` ends a mirror, and with which a node asks for a log's role.
import { answer, layout, listOf, name, oneOf, str } from '../layout.ts';
import { logUidTlv } from '../messages.ts';
import { logOperation, needs } from '../operation.ts';
import { Op } from '../ops.ts';

export const NEEDS_MIRRORS = needs(8, 'a mirror');

/** These numbers are also stored. PROMOTED is permanent. */
export const MirrorRole = { NONE: 0, MIRROR: 1, PROMOTED: 2 } as const;
export type MirrorRole = (typeof MirrorRole)[keyof typeof MirrorRole];

/** Returns the log's committed role, and can promote it first. The promotion of a head includes its partitions. */
export const MIRROR_ROLE = logOperation({
  op: Op.MIRROR_ROLE,
  request: layout({ log: name, promotes: oneOf(0, 1) }, { logUid: logUidTlv }),
  response: answer({ role: oneOf(...Object.values(MirrorRole)), sourceUid: str, warnings: listOf(str) }),
  permission: ({ promotes }) => (promotes === 1 ? 'manage' : 'describe'),
  version: NEEDS_MIRRORS,
  retry: 'always',
  audit: () => ({ action: 'promote' }),
});
