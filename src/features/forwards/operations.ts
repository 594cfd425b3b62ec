// The private ops that a node sends to a log's leader about its forwards.
import { NONE } from '../../wire/limits.ts';
import { actionName, listForAudit, logOperation } from '../../wire/operation.ts';
import { Op } from '../../wire/ops.ts';
import * as messages from './messages.ts';

export const DESCRIBE_FORWARDS = logOperation({
  op: Op.DESCRIBE_FORWARDS,
  request: messages.describeForwardsRequest,
  response: messages.reportResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
});

/**
 * The server sends this op itself at startup, to create each forward's position. Those requests need only the
 * `describe` permission, which keeps them out of the audit log.
 */
export const CHANGE_FORWARD = logOperation({
  op: Op.CHANGE_FORWARD,
  request: messages.changeForwardRequest,
  response: messages.reportResponse,
  permission: (_, { isServer }) => (isServer ? 'describe' : 'manage'),
  version: null,
  retry: 'certain',
  audit: ({ forward, change, offset }) => ({
    forward,
    action: actionName(messages.Change, change),
    offset: offset === NONE ? undefined : offset,
  }),
});

export const LIST_FORWARD_LETTERS = logOperation({
  op: Op.LIST_FORWARD_LETTERS,
  request: messages.listLettersRequest,
  response: messages.reportResponse,
  permission: 'read',
  version: null,
  retry: 'always',
  audit: ({ forward }) => ({ forward }),
});

export const CHANGE_FORWARD_LETTERS = logOperation({
  op: Op.CHANGE_FORWARD_LETTERS,
  request: messages.changeLettersRequest,
  response: messages.reportResponse,
  permission: 'manage',
  version: null,
  retry: 'certain',
  audit: ({ forward, change, letters }) => ({
    forward,
    action: actionName(messages.LetterChange, change),
    ids: listForAudit(letters) || undefined,
  }),
});
