// Records as JSON lines, for `produce --input json` and `consume --format json`. What one record looks like
// is in http/record-json.ts.
import { isUtf8 } from 'node:buffer';
import type { RecordInput } from '../client/client.ts';
import { recordOf } from '../http/record-json.ts';
import { JsonError, readJson, TrailingJsonError } from '../text/json.ts';
import { CliError } from './command.ts';

export { formatJsonRecord } from '../http/record-json.ts';

const ONE_PER_LINE = "each line must be one whole object; `jq -c` makes such lines";

/** Parses one line; null when there is nothing on it. Throws CliError that names the line and the field. */
export function parseJsonRecord(bytes: Buffer, line: number): RecordInput | null {
  try {
    if (!isUtf8(bytes)) throw new RangeError('not UTF-8; save it as UTF-8, or give bytes as {"base64":"…"}');
    if (bytes[0] !== 0x7b && isBlank(bytes)) return null;
    return recordOf(readJson(bytes), '--input text');
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    if (!(error instanceof JsonError)) throw new CliError(`line ${line}: ${error.message}`);
    const advice = error.at >= bytes.length || error instanceof TrailingJsonError ? `; ${ONE_PER_LINE}` : '';
    throw new CliError(`line ${line}: not JSON: ${error.message} (byte ${error.at + 1})${advice}`);
  }
}

/** DOS tools end a file with Ctrl-Z. */
export function isBlank(bytes: Buffer): boolean {
  if (bytes[0]! > 0x20 && bytes[0]! < 0x7f) return false;
  return bytes.length <= 1024 && ['', '\x1a'].includes(bytes.toString('utf8').trim());
}
