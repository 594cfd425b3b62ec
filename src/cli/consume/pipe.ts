// Keeps `consume --position` from emptying a drop-read log into a pipe. The position advances as soon as the pipe
// accepts a record, and the log then deletes that record, even if the pipe's reader fails.
import { fstatSync } from 'node:fs';
import { type Client, ErrorCode, SidelogError } from '../../client/client.ts';
import { CliError } from '../command.ts';
import { explain } from '../connection.ts';

const STDOUT = 1;
const REMEDY =
  "use --exec 'COMMAND', which advances only if the command succeeds, redirect to a file, or add --accept-loss";
/** Reading would fail with the same error, so `--accept-loss` is no remedy. */
const READ_ERRORS: readonly string[] = [ErrorCode.LOG_NOT_FOUND, ErrorCode.FORBIDDEN];

/** Throws CliError if stdout is a pipe, unless all of the logs are known to keep the records that were read. */
export async function refuseLossyPipe(client: Client, logs: readonly string[]): Promise<void> {
  const stdout = fstatSync(STDOUT);
  if (!stdout.isFIFO() && !stdout.isSocket()) return;
  await Promise.all(logs.map((log) => refuseDropRead(client, log)));
}

/** Throws CliError if the log deletes what was read, or if that cannot be checked. */
export async function refuseDropRead(client: Client, log: string): Promise<void> {
  const { dropRead } = await client.logs.settings(log).catch((error: unknown) => {
    if (!(error instanceof SidelogError) || READ_ERRORS.includes(error.code)) throw error;
    const { message } = explain(error) as CliError;
    const problem = `cannot check whether log "${log}" deletes what is read into this pipe: ${message}`;
    throw new CliError(`${problem}; try again, or ${REMEDY}`);
  });
  if (!dropRead) return;
  const risk = `log "${log}" deletes the records that were read, even if the reader of this pipe fails`;
  throw new CliError(`${risk}; ${REMEDY}`);
}
