// The server faults of keys, idempotency keys, origin cursors and budgets.
import { budgetMutants } from './budget.ts';
import { conditionMutants } from './conditions.ts';
import { idempotencyMutants } from './idempotency.ts';
import { keyIndexMutants } from './key-index.ts';
import { originMutants } from './origins.ts';

export const keyMutants = [
  ...keyIndexMutants,
  ...conditionMutants,
  ...idempotencyMutants,
  ...originMutants,
  ...budgetMutants,
];
