// The ops for a log's budget and drop-read setting.
import * as wire from '../budget.ts';
import { NONE } from '../limits.ts';
import { emptyResponse } from '../messages.ts';
import { actionName, logOperation } from '../operation.ts';
import { Op } from '../ops.ts';

export const SET_BUDGET = logOperation({
  op: Op.SET_BUDGET,
  request: wire.setBudgetRequest,
  response: emptyResponse,
  permission: 'manage',
  version: null,
  retry: 'always',
  audit: ({ budgetBytes, dropRead }) => ({
    budgetBytes: budgetBytes === NONE ? undefined : budgetBytes,
    dropRead: actionName(wire.DropRead, dropRead),
  }),
});

export const DESCRIBE_BUDGET = logOperation({
  op: Op.DESCRIBE_BUDGET,
  request: wire.describeBudgetRequest,
  response: wire.describeBudgetResponse,
  permission: 'describe',
  version: null,
  retry: 'always',
  audit: null,
});
