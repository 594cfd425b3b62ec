// The op with which clients watch and control forwards.
import {
  ForwardAction,
  type ForwardControlRequest,
  forwardControlRequest,
  forwardControlResponse,
} from '../forwards/forward-control.ts';
import type { Operation } from '../operation.ts';
import { Op } from '../ops.ts';

const READ_ONLY: readonly number[] = [
  ForwardAction.LIST,
  ForwardAction.STATUS,
  ForwardAction.WAIT,
  ForwardAction.LIST_DEAD,
];

/** The request names no log. The node finds the forward's log and sends an op of features/forwards/operations.ts. */
export const FORWARD_CONTROL: Operation<ForwardControlRequest, { json: Buffer }> = {
  op: Op.FORWARD_CONTROL,
  request: forwardControlRequest,
  response: forwardControlResponse,
  retry: ({ action }) => (READ_ONLY.includes(action) ? 'always' : 'certain'),
};
