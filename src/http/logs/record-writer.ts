// Writes records as JSON directly from their bytes into a buffer. Building strings and objects first, as
// `formatJsonRecord` does, takes several times as long, and a large record would need several times its size in heap.
//
// Invariant: the output is byte for byte that of `formatJsonRecord`.
import { isUtf8 } from 'node:buffer';
import type { LogRecord } from '../../client/types.ts';
import { writeJsonString } from '../../text/json-strings.ts';
import { writeAscii, writeDecimal, writeUtf8 } from '../../text/write.ts';
import type { Writer } from '../../wire/bytes.ts';
import type { ScannedRecord } from '../chunk.ts';

type JsonRecord = Omit<LogRecord, 'term' | 'copy'> & {
  readonly copy?: boolean | undefined;
  readonly partition?: number | undefined;
};

/** A name that JSON writes as it is. */
const PLAIN_NAME = /^[\w.-]*$/;

export function writeScannedRecord(w: Writer, record: ScannedRecord): void {
  const { offset, appendTime, clientTime, isCopy: copy } = record;
  const [key, headers, value] = [record.key(), record.headers(), record.value()];
  writeJsonRecord(w, { offset, appendTime, clientTime, copy, key, headers, value });
}

export function writeJsonRecord(w: Writer, record: JsonRecord): void {
  if (record.partition === undefined) writeAscii(w, '{"offset":');
  else writeAscii(w, `{"partition":${record.partition},"offset":`);
  writeDecimal(w, record.offset);
  writeAscii(w, ',"appendTime":');
  writeDecimal(w, record.appendTime);
  if (record.copy === true) writeAscii(w, ',"copy":true');
  if (record.clientTime !== 0) {
    writeAscii(w, ',"clientTime":');
    writeDecimal(w, record.clientTime);
  }
  if (record.key !== null) {
    writeAscii(w, ',"key":');
    writeBytes(w, record.key);
  }
  if (record.headers.length > 0) writeHeaders(w, record.headers);
  writeAscii(w, ',"value":');
  if (record.value === null) writeAscii(w, 'null');
  else writeBytes(w, record.value);
  writeAscii(w, '}');
}

function writeHeaders(w: Writer, headers: LogRecord['headers']): void {
  for (let i = 0; i < headers.length; i++) {
    const { 0: name, 1: value } = headers[i]!;
    writeAscii(w, i === 0 ? ',"headers":[[' : '],[');
    if (PLAIN_NAME.test(name)) {
      writeAscii(w, '"');
      writeAscii(w, name);
      writeAscii(w, '",');
    } else {
      writeUtf8(w, `${JSON.stringify(name)},`);
    }
    writeBytes(w, value);
  }
  writeAscii(w, ']]');
}

function writeBytes(w: Writer, bytes: Buffer): void {
  if (isUtf8(bytes)) {
    writeJsonString(w, bytes, 0, bytes.length);
  } else {
    writeAscii(w, '{"base64":"');
    writeUtf8(w, bytes.toString('base64'));
    writeAscii(w, '"}');
  }
}
