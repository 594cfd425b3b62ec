// The ops about origin cursors and the senders that move them.
import { NONE } from '../limits.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';
import { appendOriginRequest, appendOriginResponse, ORIGIN_SIZE_MAX } from '../forwards/origin.ts';
import { SenderAction, sendersRequest, sendersResponse } from '../forwards/senders.ts';

/** A repeat of a successful append would fail with CURSOR_MISMATCH. With `next` NONE the op only reads. */
export const APPEND_ORIGIN = logOperation({
  op: Op.APPEND_ORIGIN,
  request: appendOriginRequest,
  response: appendOriginResponse,
  permission: 'produce',
  version: null,
  retry: ({ next }) => (next === NONE ? 'always' : 'certain'),
  audit: null,
});

/** Listing needs `read`, so that a sender, which has only `produce`, cannot see the other senders. */
export const SENDERS = logOperation({
  op: Op.SENDERS,
  request: sendersRequest,
  response: sendersResponse,
  permission: ({ action }) => (action === SenderAction.LIST ? 'read' : 'manage'),
  version: null,
  retry: ({ action }) => (action === SenderAction.LIST ? 'always' : 'certain'),
  audit: ({ action, origin }) =>
    action === SenderAction.LIST
      ? { action: 'list' }
      : { action: 'forget', origin: origin.slice(0, ORIGIN_SIZE_MAX) },
});
