// What `sidelog consume` tells the reader of a compacted log.
import { type Client, ErrorCode, type ReadFrom, SidelogError } from '../../client/client.ts';
import { CliError, Exit } from '../command.ts';
import type { Format } from '../consume/lines.ts';
import { isCompacted } from './describe.ts';
import { writeWarning } from '../output/stdout.ts';

interface Read {
  readonly log: string;
  readonly from: ReadFrom;
  readonly position: string | undefined;
}

/** For a format that cannot mark a copy. The returned format warns on stderr at the first copy. */
export function warningOfCopies(format: Format): Format {
  let hasWarned = false;
  return (w, record) => {
    if (record.copy === true && !hasWarned) {
      hasWarned = true;
      const problem = `record ${record.offset} is a copy that compaction made, and others may follow`;
      writeWarning(`${problem}; --json or {copy} in --template marks them`);
    }
    format(w, record);
  };
}

/**
 * Returns null unless this read has lost records of a log that may be compacted. The usual advice, to continue after
 * those records, would leave deleted keys in the reader's state.
 */
export async function explainLostRecords(client: Client, read: Read, error: unknown): Promise<unknown> {
  if (!(error instanceof SidelogError) || error.detail.range === undefined) return null;
  const { log, from } = read;
  const { code } = error;
  const { range } = error.detail;
  const offset = typeof from === 'object' && 'offset' in from ? from.offset : 0;
  const isOvertaken = code === ErrorCode.OFFSET_OUT_OF_RANGE && offset <= range.committedEnd;
  if (!isOvertaken && code !== ErrorCode.DATA_LOSS) return null;
  const compact = await isCompacted(client, log);
  if (compact === false) return null;
  // Without a response, the server's own message is the only safe advice.
  if (compact === null) return error;
  const message = isOvertaken ? overtakenMessage(read, range.logStart) : damageMessage(log, range);
  return new CliError(`${code}: ${message}`, Exit.failed, { cause: error });
}

function overtakenMessage({ log, position }: Read, logStart: number): string {
  const restart =
    position === undefined
      ? 'read again with --from table'
      : `start again with: sidelog position put ${log} ${position} none`;
  const problem = `compaction has deleted the records of log "${log}" before offset ${logStart}`;
  return `${problem}; this reader may have missed tombstones, so clear the state that it has built, and ${restart}`;
}

function damageMessage(
  log: string,
  { logStart, committedEnd }: { logStart: number; committedEnd: number },
): string {
  const problem = `the offsets ${logStart} to ${committedEnd - 1} of the compacted log "${log}" are unreadable`;
  const risk = 'they may include tombstones, so a reader that skips them can keep deleted keys';
  return `${problem}; ${risk}; read them at another node, or restore the file that "sidelog verify" names`;
}
