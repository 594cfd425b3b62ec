// Options and helpers shared by the `sidelog forward …` commands.
import { type Client, ErrorCode, SidelogError } from '../../client/client.ts';
import { printable } from '../../text/printable.ts';
import { CliError, type CommandInput, Exit, type ExitCode } from '../command.ts';
import { CONNECTION_OPTIONS, withClient } from '../connection.ts';
import { confirm } from '../log/log.ts';
import { checkName } from '../operands.ts';
import { JSON_OPTION } from '../output/output.ts';
import { writeStderr } from '../output/stdout.ts';

export const COMMON = { ...JSON_OPTION, ...CONNECTION_OPTIONS };
export const YES = { yes: { type: 'boolean', help: 'do not ask for confirmation' } } as const;

/** Asks before a forward sends old records. With `--yes`, the risk to a compacted target is still printed. */
export async function confirmResend(
  values: CommandInput['values'],
  effect: string,
  compactedLog: string | undefined,
): Promise<void> {
  if (compactedLog === undefined) return confirm(values, effect);
  const risk = `records can overwrite newer values in the compacted log ${compactedLog}, and revive erased values`;
  if (values['yes'] === true) writeStderr(`sidelog: old ${risk}\n`);
  else await confirm(values, `${effect}. Old ${risk}`);
}

export async function withForward(
  { values, operands }: CommandInput,
  use: (client: Client, name: string) => Promise<void>,
): Promise<ExitCode> {
  const name = operands[0]!;
  checkName('FORWARD', name);
  await withClient(values, async (client) => {
    try {
      await use(client, name);
    } catch (error) {
      if (!(error instanceof SidelogError) || error.code !== ErrorCode.LOG_NOT_FOUND) throw error;
      // Replace the default message, which advises creating the log. A log created by hand would have no size
      // limit, and would not delete the records that were forwarded.
      const { log, lastError } = await client.forwards.status(name);
      throw new CliError(
        printable(lastError) || `log ${log} of forward ${name} is not set up yet: try again`,
      );
    }
  });
  return Exit.ok;
}
