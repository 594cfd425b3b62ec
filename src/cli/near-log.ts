// "There is no log …; did you mean …?"
import { ErrorCode, SidelogError } from '../client/client.ts';
import { nearest } from '../text/nearest.ts';
import { CliError, type OptionValues } from './command.ts';
import { withClient } from './connection.ts';

/** For LOG_NOT_FOUND the server is asked for its logs, and the error names the one that was probably meant. */
export async function withNearLog(error: CliError, log: string, values: OptionValues): Promise<CliError> {
  if (!isNotFound(error.cause)) return error;
  try {
    const logs = await withClient(values, (client) => client.logs.list());
    // Dead letters outlive their log, and are not what its name means.
    const names = logs.map((one) => one.log).filter((name) => !isDeadLogOf(log, name));
    // If it is there, another log of the command is missing.
    const meant = names.includes(log) ? null : nearest(log, names);
    return meant === null
      ? error
      : new CliError(`LOG_NOT_FOUND: there is no log "${log}"; did you mean ${meant}?`, error.exitCode, {
          cause: error,
        });
  } catch {
    return error;
  }
}

function isDeadLogOf(log: string, name: string): boolean {
  return name.startsWith(`${log}.`) && name.endsWith('.dead');
}

function isNotFound(cause: unknown): boolean {
  return cause instanceof SidelogError && cause.code === ErrorCode.LOG_NOT_FOUND;
}
