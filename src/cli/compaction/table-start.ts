// `sidelog consume --from table`.
import type { Client } from '../../client/client.ts';
import { CliError } from '../command.ts';

/**
 * Returns the offset below which no record is live. The caller must fetch the log's end afterwards, with the same
 * client, whose first fetch ties the name to one log. Throws CliError if the log may have lost keys.
 */
export async function findTableStart(client: Client, log: string): Promise<number> {
  const { logStart } = await client.fetch(log, { from: 'next', linearizable: true });
  if (client.server?.features.compaction === true && (await client.logs.settings(log)).compact) {
    return (await client.logs.compaction(log)).tableStart ?? logStart;
  }
  if (logStart === 0) return 0;
  const problem = `log "${log}" is not compacted, and its records before offset ${logStart} were deleted`;
  throw new CliError(`${problem}, so a table could lack keys; --from earliest prints the remaining records`);
}
