// Recognizes the operands `[LOG [GROUP]] ID…` of the `sidelog job` commands.
import { decodeJobId, JOB_ID_PREFIX, JobIdError } from '../../../wire/groups/job-id.ts';
import { CliError, type CommandInput, Exit } from '../../command.ts';
import { checkName } from '../../operands.ts';
import { FILTER_OPTIONS } from '../search/filter.ts';

export interface IdOperands {
  readonly log: string | undefined;
  readonly group: string | undefined;
  readonly ids: readonly string[];
}

/** The name of a log or group may also begin with the prefix. A longer operand is treated as an id. */
const NAME_LENGTH_MAX = 40;

export function isJobId(operand: string): boolean {
  return operand.startsWith(JOB_ID_PREFIX) && operand.length > NAME_LENGTH_MAX;
}

/** Returns null if the operands select jobs by offset or by filter. Throws CliError (usage). */
export function idOperandsOf({ operands, values }: CommandInput): IdOperands | null {
  const filter = Object.keys(FILTER_OPTIONS).find((name) => values[name] !== undefined);
  if (operands.length === 2 && filter !== undefined) return null;
  if (!operands.at(-1)!.startsWith(JOB_ID_PREFIX)) return null;
  const start = operands.findIndex((text, at) => at === Math.min(2, operands.length - 1) || isJobId(text));
  if (filter !== undefined) throw new CliError(`give either job ids or --${filter}, not both`, Exit.usage);
  const [log, group] = operands.slice(0, start);
  if (group !== undefined) checkName('GROUP', group);
  const ids = operands.slice(start);
  try {
    for (const id of ids) decodeJobId(id);
  } catch (error) {
    throw error instanceof JobIdError ? new CliError(error.message, Exit.usage) : error;
  }
  return { log, group, ids };
}
