// A log's budget and drop-read setting (docs/protocol/budget.md).
import { type BudgetDescription, type DescribeBudgetRequest, DropRead } from '../wire/budget.ts';
import { ErrorCode, nullIf } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import { DESCRIBE_BUDGET, SET_BUDGET } from '../wire/operations/budget.ts';
import type { ClientContext } from './call.ts';
import { invoke } from './invoke.ts';
import type { LogSettings } from './types.ts';

export function hasBudgetSettings({ budgetBytes, dropRead }: LogSettings): boolean {
  return budgetBytes !== undefined || dropRead !== undefined;
}

/** An omitted setting keeps its value. */
export async function setBudget(context: ClientContext, log: string, settings: LogSettings): Promise<void> {
  const { budgetBytes = NONE, dropRead } = settings;
  const change = dropRead === undefined ? DropRead.UNCHANGED : dropRead ? DropRead.ON : DropRead.OFF;
  await invoke(context, SET_BUDGET, { log, budgetBytes, dropRead: change });
}

export function describeBudget(
  context: ClientContext,
  log: string,
  options: Omit<DescribeBudgetRequest, 'log'> = {},
): Promise<BudgetDescription> {
  return invoke(context, DESCRIBE_BUDGET, { log, ...options });
}

/** Rejects with UNSUPPORTED_FEATURE if the server lacks the budget ops. The log need not exist. */
export async function requireBudgets(context: ClientContext, log: string): Promise<void> {
  if (context.link.server?.features.budget) return;
  await describeBudget(context, log).catch(nullIf(ErrorCode.LOG_NOT_FOUND));
}
