import { BatchBuilder } from '../../src/wire/batch.ts';
import { Writer } from '../../src/wire/bytes.ts';
import { NOTE_HEADER, NOTED_PRODUCER, type StreamNote, streamNote } from '../../src/wire/streams/stream.ts';

/** One batch of these values, at least one; it is a plain one if the note says nothing. Each record gets `headers`. */
export function buildStreamBatch(
  values: readonly Uint8Array[],
  note: StreamNote,
  headers?: readonly [string, Uint8Array][],
): Buffer {
  const builder = new BatchBuilder();
  const isPlain = note.made === null && note.producer === null && note.streamSeq === '' && !note.closes;
  for (const value of values) {
    const isFirst = builder.count === 0;
    builder.add(
      isFirst && !isPlain
        ? { value, headers: [[NOTE_HEADER, bytesOfNote(note)], ...(headers ?? [])] }
        : { value, headers },
    );
  }
  return builder.finish(isPlain ? {} : { producerId: NOTED_PRODUCER });
}

function bytesOfNote(note: StreamNote): Buffer {
  const w = new Writer();
  streamNote.write(w, note);
  return w.copy();
}
