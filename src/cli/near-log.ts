// Suggests a similar name when a log does not exist: "There is no log …; did you mean …?"
import { ErrorCode, SidelogError } from '../client/client.ts';
import { nearest } from '../text/nearest.ts';
import { CliError, type OptionValues } from './command.ts';
import { withClient } from './connection.ts';

/** For LOG_NOT_FOUND, lists the server's logs and returns an error that suggests the closest name. */
export async function withNearLog(error: CliError, log: string, values: OptionValues): Promise<CliError> {
  if (!isNotFound(error.cause)) return error;
  try {
    const logs = await withClient(values, (client) => client.logs.list());
    // Dead-letter logs outlive their source log, but they are not what the user meant by its name.
    const names = logs.map((one) => one.log).filter((name) => !isDeadLogOf(log, name));
    // If this log exists, the missing log is another one that the command uses.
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
  return name.startsWith(`${log}.`) && /\.(dead|results)(-\d+)?$/.test(name);
}

function isNotFound(cause: unknown): boolean {
  return cause instanceof SidelogError && cause.code === ErrorCode.LOG_NOT_FOUND;
}
