// The headers that a forward with `stamp` adds to a record: the sending node, and the append time on that
// node. Each hop in a chain appends its own pair after the existing headers, so the sending node vouches only
// for the last pair.
import { Writer } from '../bytes.ts';
import { U16_MAX } from '../limits.ts';
import { encodeRecord, RecordReader } from '../record.ts';

export const NODE_HEADER = 'sidelog-node';
/** The value is Unix ms in decimal. */
export const APPEND_TIME_HEADER = 'sidelog-append-time';

/** Returns a copy of the records with a stamp added to each. `records` must be well formed. */
export function stamped(records: Buffer, node: string, appendTime: number): Buffer {
  const stamp = [
    [NODE_HEADER, Buffer.from(node)],
    [APPEND_TIME_HEADER, Buffer.from(String(appendTime))],
  ] as const;
  const w = new Writer(2 * records.length);
  const reader = new RecordReader().reset(records, 0, records.length);
  while (reader.next()) {
    const own = reader.headers();
    // A record with no room for more headers is sent without a stamp.
    const headers = own.length + stamp.length > U16_MAX ? own : [...own, ...stamp];
    encodeRecord(w, { key: reader.key(), value: reader.value(), clientTime: reader.clientTime, headers });
  }
  return w.view();
}
