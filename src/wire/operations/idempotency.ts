// The ops about idempotency keys.
import * as wire from '../idempotency.ts';
import { emptyResponse, produceResponse } from '../messages.ts';
import { logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

export const APPEND_ONCE = logOperation({
  op: Op.APPEND_ONCE,
  request: wire.appendOnceRequest,
  response: produceResponse,
  permission: 'produce',
  version: null,
  retry: 'always',
  audit: null,
});

export const APPEND_EACH_ONCE = logOperation({
  op: Op.APPEND_EACH_ONCE,
  request: wire.appendEachOnceRequest,
  response: wire.appendEachOnceResponse,
  permission: 'produce',
  version: null,
  retry: 'always',
  audit: null,
});

export const SET_KEY_WINDOW = logOperation({
  op: Op.SET_KEY_WINDOW,
  request: wire.setKeyWindowRequest,
  response: emptyResponse,
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: ({ windowMs }) => ({ windowMs }),
});
