// The ops of the key index.
import * as wire from '../keys.ts';
import { emptyResponse, produceResponse } from '../messages.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

/** The handler also requires `consume`, because a refusal reveals that a key exists. */
export const APPEND_IF = logOperation({
  op: Op.APPEND_IF,
  request: wire.appendIfRequest,
  response: produceResponse,
  permission: 'produce',
  version: null,
  retry: ({ appendId }) => (appendId === 0 ? 'certain' : 'always'),
  audit: null,
});

export const FETCH_KEY = logOperation({
  op: Op.FETCH_KEY,
  request: wire.fetchKeyRequest,
  response: wire.fetchKeyResponse,
  permission: 'read',
  version: null,
  retry: 'always',
  audit: null,
});

export const SET_KEY_INDEX = logOperation({
  op: Op.SET_KEY_INDEX,
  request: wire.setKeyIndexRequest,
  response: emptyResponse,
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: ({ enabled }) => ({ action: enabled === 1 ? 'enable' : 'disable' }),
});

export const DESCRIBE_KEY_INDEX = logOperation({
  op: Op.DESCRIBE_KEY_INDEX,
  request: wire.describeKeyIndexRequest,
  response: wire.describeKeyIndexResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
});
