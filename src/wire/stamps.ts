// What a forward with `stamp` adds to a record: the node that sends it, and when it was appended there. Each
// hop of a chain adds its own pair behind those that the record has, so only the last pair is that node's word.
import { Writer } from './bytes.ts';
import { U16_MAX } from './limits.ts';
import { encodeRecord, RecordReader } from './record.ts';

export const NODE_HEADER = 'sidelog-node';
/** Unix ms, in decimal. */
export const APPEND_TIME_HEADER = 'sidelog-append-time';

/** The same records, which are well formed, with a stamp on each. */
export function stamped(records: Buffer, node: string, appendTime: number): Buffer {
  const stamp = [
    [NODE_HEADER, Buffer.from(node)],
    [APPEND_TIME_HEADER, Buffer.from(String(appendTime))],
  ] as const;
  const w = new Writer(2 * records.length);
  const reader = new RecordReader().reset(records, 0, records.length);
  while (reader.next()) {
    const own = reader.headers();
    // A record whose list of headers is full travels without.
    const headers = own.length + stamp.length > U16_MAX ? own : [...own, ...stamp];
    encodeRecord(w, { key: reader.key(), value: reader.value(), clientTime: reader.clientTime, headers });
  }
  return w.view();
}
