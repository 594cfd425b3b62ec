// The files of a data directory as JSON lines (docs/storage-format.md): segments, indexes, snapshots and the
// two journals. Each function returns whether everything could be read.
import { readWholeFile, withOpen } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import { BLOCK_SIZE } from '../../index/mapped-file.ts';
import { ENTRIES_PER_BLOCK, INDEX_MAGIC } from '../../index/offset-index.ts';
import { decodeControl, StateError } from '../../replica/control.ts';
import { SOFT_POSITIONS } from '../../replica/modules/soft-positions.ts';
import { decodeSnapshot } from '../../replica/snapshot.ts';
import { SNAPSHOT_BYTES_MAX } from '../../replica/snapshot-store.ts';
import {
  decodeHead, decodeMark, endBefore, indexFirstIndex, LogEnd, MARK_POSITIONS, needsJournal, SEGMENT_HEAD_SIZE,
  segmentFirstIndex,
} from '../../segment/head.ts';
import type { DurableMark } from '../../segment/head.ts';
import { JournalVersionError, readRecord, RECORD_SIZE } from '../../segment/raft-state/journal-format.ts';
import type { NodeDisk } from '../../segment/disk/node-disk.ts';
import { Scan } from '../../segment/scan.ts';
import { readWriteJournal } from '../../segment/write-journal/contents.ts';
import { decodeCopy, endOfCopy, FRAME_HEAD_SIZE } from '../../segment/write-journal/format.ts';
import {
  appendTime, baseOffset, batchCompression, batchCount, batchIndex, batchSize, batchTerm, bodyLen, isControl, isCopy, producerEpoch,
  producerId, producerSeq,
} from '../../wire/batch.ts';
import { readU32 } from '../../wire/bytes.ts';
import { crc32 } from '../../wire/checksum.ts';
import { BATCH_HEADER_SIZE, ID_SIZE } from '../../wire/limits.ts';
import { CliError } from '../command.ts';
import type { Emit } from './dump.ts';

const CONTROL_NAMES = ['ignored', 'noop', 'config', 'init_producer', 'fence', 'trim', 'positions', 'seal', 'stream'];
/** Lines that may wait for a slow stdout between two reads of the file. */
const LINES_HELD_MAX = 10_000;

/** Head, both slots of the mark, each batch with its position, and why the batches end. */
export async function dumpSegment(disk: Disk, name: string, emit: Emit): Promise<boolean> {
  const firstIndex = segmentFirstIndex(name);
  return withOpen(disk.open(name, 'read'), async (file) => {
    const size = await file.size();
    const bytes = Buffer.alloc(SEGMENT_HEAD_SIZE + BATCH_HEADER_SIZE);
    const read = await file.read(bytes, 0, bytes.length, 0);
    const { head, fault, mark } = decodeHead(bytes, read, firstIndex);
    if (head === null) await emit({ kind: 'head', fault });
    else await emit({ kind: 'head', ...head, logUid: head.logUid.toString('hex') });
    if (read >= SEGMENT_HEAD_SIZE) {
      for (const slot of [0, 1] as const) {
        await emit({ kind: 'mark', slot, position: MARK_POSITIONS[slot], ...markFields(decodeMark(bytes, MARK_POSITIONS[slot], slot, firstIndex)) });
      }
    }
    // Without a head, the first batch tells where the offsets begin.
    const start = head !== null ? endBefore(head) : new LogEnd(SEGMENT_HEAD_SIZE, firstIndex - 1, 0, baseOffset(bytes, SEGMENT_HEAD_SIZE), 0);
    const lines: object[] = [];
    const scan = new Scan(start, {
      file, limit: Math.max(size, start.position), bodiesFrom: 0, controlBodies: true,
      visit: (buffer, at, position) => lines.push(batchFields(buffer, at, position)),
      betweenReads: () => flush(lines, emit, LINES_HELD_MAX), reportsBadBlocks: true,
    });
    await scan.run();
    await flush(lines, emit, 0);
    const holds = mark !== null && !needsJournal(mark) && scan.end.position >= mark.end.position;
    await emit({
      kind: 'end', position: scan.end.position, nextIndex: scan.end.index + 1, nextOffset: scan.end.nextOffset,
      ...(scan.fault === '' ? {} : { then: scan.fault }), fileSize: size,
      verdict: verdictOf(mark, holds),
    });
    return head !== null && holds;
  });
}

function verdictOf(mark: DurableMark | null, holds: boolean): string {
  if (mark === null) return 'both slots of the mark are bad';
  if (needsJournal(mark)) return 'the write journal that it needs is missing or corrupt';
  return holds ? 'everything below the durable mark holds' : 'damaged below the durable mark';
}

/** The frames of both files that are not settled, each with its copies. */
export async function dumpWriteJournal(disk: Disk, _name: string, emit: Emit): Promise<boolean> {
  const contents = await readWriteJournal(disk);
  if (contents === null) throw new CliError('the server has just removed the write journal');
  const { journalId, frames, damage } = contents;
  await emit({ kind: 'head', journalId, ...(damage !== '' && { fault: damage }) });
  for (const { number, bytes } of frames) {
    await emit({ kind: 'frame', number, size: bytes.length });
    for (let at = FRAME_HEAD_SIZE; at < bytes.length; at = endOfCopy(bytes, at)) {
      const { bytes: batches, ...copy } = decodeCopy(bytes, at);
      await emit({ kind: 'copy', ...copy, size: batches.length });
    }
  }
  return damage === '';
}

async function flush(lines: object[], emit: Emit, keep: number): Promise<void> {
  if (lines.length <= keep) return;
  for (const line of lines.splice(0)) {
    const slow = emit(line);
    if (slow !== null) await slow;
  }
}

function markFields(mark: DurableMark | null): object {
  if (mark === null) return { fault: 'does not hold' };
  const { position: durableEnd, ...end } = mark.end;
  const tag = needsJournal(mark) && mark.tag;
  return { sequence: mark.sequence, durableEnd, ...end, commitIndex: mark.commitIndex, ...tag, ...(mark.hasSuccessor && { hasSuccessor: true }) };
}

function batchFields(buffer: Buffer, at: number, position: number): object {
  const control = isControl(buffer, at);
  const producer = producerId(buffer, at);
  return {
    kind: 'batch', position, size: batchSize(buffer, at), index: batchIndex(buffer, at), term: batchTerm(buffer, at),
    baseOffset: baseOffset(buffer, at), count: batchCount(buffer, at), appendTime: appendTime(buffer, at),
    ...(batchCompression(buffer, at) === 0 ? {} : { compression: batchCompression(buffer, at) }),
    ...(producer === 0 ? {} : { producerId: producer, epoch: producerEpoch(buffer, at), seq: producerSeq(buffer, at) }),
    ...(isCopy(buffer, at) ? { copy: true } : {}),
    ...(control ? { control: controlFields(buffer, at) } : {}),
  };
}

function controlFields(buffer: Buffer, at: number): object {
  const start = at + BATCH_HEADER_SIZE;
  try {
    const { type, ...fields } = decodeControl(buffer, start, start + bodyLen(buffer, at));
    const readable = Object.entries(fields).map(([name, value]) => [name, Buffer.isBuffer(value) ? value.toString('hex') : value]);
    return { type: CONTROL_NAMES[type] ?? type, ...Object.fromEntries(readable) };
  } catch (error) {
    if (!(error instanceof StateError)) throw error;
    return { fault: error.message };
  }
}

const HEAD_SIZE = 16;
const ENTRY_SIZE = 12;

/**
 * Each block with its seal, and each entry. The file does not say how many entries there are: in a block without a
 * seal they continue as long as their positions rise.
 */
export async function dumpIndex(disk: NodeDisk, name: string, emit: Emit): Promise<boolean> {
  const firstIndex = indexFirstIndex(name);
  const file = await disk.open(name, 'read');
  let holds = true;
  try {
    const size = await file.size();
    const block = Buffer.alloc(BLOCK_SIZE);
    let lastPosition = -1;
    for (let number = 0; (number + 1) * BLOCK_SIZE <= size; number++) {
      await file.read(block, 0, BLOCK_SIZE, number * BLOCK_SIZE);
      const sealed = Math.min(readU32(block, 4), ENTRIES_PER_BLOCK);
      const isBlock = readU32(block, 0) === INDEX_MAGIC;
      const sealHolds = isBlock && sealed > 0 && readU32(block, 8) === crc32(block, HEAD_SIZE, HEAD_SIZE + sealed * ENTRY_SIZE);
      if (isBlock && sealed > 0 && !sealHolds) holds = false;
      await emit({ kind: 'block', position: number * BLOCK_SIZE, seal: !isBlock ? 'empty' : sealed === 0 ? 'none' : sealHolds ? 'holds' : 'does not hold', sealedEntries: sealed });
      for (let i = 0; isBlock && i < (sealed || ENTRIES_PER_BLOCK); i++) {
        const at = HEAD_SIZE + i * ENTRY_SIZE;
        const position = readU32(block, at);
        if (sealed === 0 && position <= lastPosition) break;
        lastPosition = position;
        const slow = emit({ kind: 'entry', index: firstIndex + number * ENTRIES_PER_BLOCK + i, position, offsetDelta: readU32(block, at + 4), msDelta: readU32(block, at + 8) });
        if (slow !== null) await slow;
      }
    }
    if (size % BLOCK_SIZE !== 0) await emit({ kind: 'rest', position: size - (size % BLOCK_SIZE), size: size % BLOCK_SIZE });
    return holds;
  } finally {
    await file.close();
  }
}

const JOURNAL_SIZE_MAX = 64 * 1024 * 1024;
const AT_SNAPSHOT_UID = 8;

export async function dumpSnapshot(disk: NodeDisk, name: string, emit: Emit): Promise<boolean> {
  const bytes = await readWholeFile(disk, name, SNAPSHOT_BYTES_MAX);
  try {
    const state = decodeSnapshot(bytes, Buffer.from(bytes.subarray(AT_SNAPSHOT_UID, AT_SNAPSHOT_UID + ID_SIZE)));
    const { appliedIndex, appliedTerm, appliedTime, nextOffset, logStart, fence } = state;
    await emit({ kind: 'snapshot', logUid: state.logUid.toString('hex'), appliedIndex, appliedTerm, appliedTime, nextOffset, logStart, fence });
    for (let producer = state.producers.oldest; producer !== null; producer = producer.newer) {
      await emit({ kind: 'producer', name: producer.name, id: producer.id, epoch: producer.epoch, nextSeq: producer.window.next, usedIndex: producer.usedIndex });
    }
    for (const position of state.positions.list()) await emit({ kind: 'position', ...position });
    for (const position of state.modules.of(SOFT_POSITIONS).list()) await emit({ kind: 'soft-position', ...position });
    return true;
  } catch (error) {
    if (!(error instanceof StateError) && !(error instanceof RangeError)) throw error;
    await emit({ kind: 'fault', reason: (error as Error).message });
    return false;
  }
}

export async function dumpJournal(disk: NodeDisk, name: string, emit: Emit): Promise<boolean> {
  const bytes = await readWholeFile(disk, name, JOURNAL_SIZE_MAX);
  let holds = true;
  let freeFrom = -1;
  for (let position = 0; position + RECORD_SIZE <= bytes.length; position += RECORD_SIZE) {
    const record = parsed(bytes, position, name);
    if (record === 'free') {
      if (freeFrom < 0) freeFrom = position;
      continue;
    }
    if (record === 'bad') {
      holds = false;
      await emit({ kind: 'fault', position, reason: 'the record does not hold' });
    } else if (record.kind === 'head') {
      await emit({ kind: 'head', position, sequence: record.sequence, records: record.baseCount, incomplete: record.incomplete });
    } else {
      await emit({ kind: 'state', position, sequence: record.sequence, ...record.entry, logUid: record.entry.logUid.toString('hex') });
    }
  }
  if (freeFrom >= 0) await emit({ kind: 'free', position: freeFrom, size: bytes.length - freeFrom });
  return holds;
}

function parsed(bytes: Buffer, position: number, name: string): ReturnType<typeof readRecord> {
  try {
    return readRecord(bytes, position, name);
  } catch (error) {
    if (error instanceof JournalVersionError) throw new CliError(error.message);
    throw error;
  }
}
