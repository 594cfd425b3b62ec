// What `sidelog consume` tells the reader of a compacted log.
import { type Client, ErrorCode, type LogRecord, type ReadFrom, SidelogError } from '../../client/client.ts';
import { CliError, Exit } from '../command.ts';
import { isCompacted } from './describe.ts';

type Format = (record: LogRecord) => Buffer | string;

interface Read {
  readonly log: string;
  readonly from: ReadFrom;
  readonly position: string | undefined;
}

/** For a format that cannot mark a copy. The returned format warns on stderr at the first copy. */
export function warningOfCopies(format: Format): Format {
  let hasWarned = false;
  return (record) => {
    if (record.copy === true && !hasWarned) {
      hasWarned = true;
      const problem = `record ${record.offset} is a copy that compaction made, and others may follow`;
      process.stderr.write(`sidelog: warning: ${problem}; --json or {copy} in --template marks them\n`);
    }
    return format(record);
  };
}

/**
 * Returns null unless a pass has overtaken this read. The usual advice, to continue at the log's start, would leave
 * deleted keys in the reader's state.
 */
export async function explainOvertaken(client: Client, read: Read, error: unknown): Promise<CliError | null> {
  if (!(error instanceof SidelogError) || error.code !== ErrorCode.OFFSET_OUT_OF_RANGE) return null;
  const { log, from, position } = read;
  const { range } = error.detail;
  const offset = typeof from === 'object' && 'offset' in from ? from.offset : 0;
  if (range === undefined || offset > range.committedEnd || !(await isCompacted(client, log))) return null;
  const restart =
    position === undefined
      ? 'read again with --from table'
      : `start again with: sidelog position put ${log} ${position} none`;
  const problem = `compaction has deleted the records of log "${log}" before offset ${range.logStart}`;
  const advice = `this reader may have missed tombstones, so clear the state that it has built, and ${restart}`;
  return new CliError(`${error.code}: ${problem}; ${advice}`, Exit.failed, { cause: error });
}
