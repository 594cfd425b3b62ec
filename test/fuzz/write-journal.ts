// The files of the write journal, as a startup reads and replays them. Some inputs get correct checksums after they
// were spoiled, so that they reach the code behind those checks.
import * as assert from 'uvu/assert';
import { decodeHead, encodeHead, encodeMark, endBefore, MARK_POSITIONS } from '../../src/segment/head.ts';
import { readWriteJournal } from '../../src/segment/write-journal/contents.ts';
import {
  COPY_HEAD_SIZE,
  encodeCopyHead,
  encodeHeader,
  FRAME_HEAD_SIZE,
  headerSize,
  type Layout,
  PAGE_SIZE,
  sealFrame,
  WRITE_JOURNAL_PATHS,
} from '../../src/segment/write-journal/format.ts';
import { planReplay } from '../../src/segment/write-journal/replay.ts';
import { buildBatch, stampBatch } from '../../src/wire/batch.ts';
import { SimDisk } from '../support/sim-disk.ts';
import type { Target } from './fuzzer.ts';
import type { Mutator } from './mutator.ts';

const JOURNAL_ID = 77;
const FILE_BYTES = 4 * PAGE_SIZE;
const HEAD = { logUid: Buffer.alloc(16), firstIndex: 5, firstOffset: 9, termBefore: 1, appendTimeBefore: 0 };

/** The head of a segment that is member 1. */
function joinedHead(): Buffer {
  const bytes = encodeHead(HEAD);
  const tag = { journalId: JOURNAL_ID, member: 1 };
  encodeMark(bytes, MARK_POSITIONS[0], 2, endBefore(HEAD), 0, HEAD.firstIndex, tag);
  return bytes;
}

function frameOf(mutator: Mutator, layout: Layout, number: number): Buffer {
  const batch = buildBatch([{ value: Buffer.from('value'), clientTime: 0 }]);
  const index = mutator.chance(0.9) ? HEAD.firstIndex + number - 1 : mutator.pick([0, 1, 2 ** 40]);
  stampBatch(batch, 0, index, 1, HEAD.firstOffset + number - 1, 0);
  const head = Buffer.alloc(COPY_HEAD_SIZE);
  encodeCopyHead(head, 0, 1, number, PAGE_SIZE + (number - 1) * batch.length, batch.length);
  const copy = Buffer.concat([head, batch]);
  const copies = (mutator.chance(0.3) ? mutator.spoil(copy) : copy).subarray(0, PAGE_SIZE - FRAME_HEAD_SIZE);
  const frame = Buffer.alloc(PAGE_SIZE);
  copies.copy(frame, FRAME_HEAD_SIZE);
  sealFrame(
    frame,
    FRAME_HEAD_SIZE + copies.length,
    layout,
    mutator.chance(0.9) ? number : mutator.pick([0, 1, 9]),
  );
  return frame;
}

export const writeJournal: Target = {
  name: 'write-journal',
  inputsInTest: 300,
  make(mutator) {
    const layout = { journalId: JOURNAL_ID, isPatterned: mutator.chance(0.5) };
    const header = Buffer.alloc(headerSize(layout));
    const rest = Buffer.alloc(2 * PAGE_SIZE - header.length);
    encodeHeader({
      ...layout,
      settledFrame: mutator.pick([0, 0, 2]),
      fileBytes: FILE_BYTES,
    }).copy(header);
    const [a, b, c, d] = [1, 2, 3, 4].map((number) => frameOf(mutator, layout, number));
    const files = Buffer.concat([header, a!, b!, rest, header, c!, d!, rest]);
    return mutator.chance(0.3) ? mutator.spoil(files) : files;
  },
  async take(input) {
    const disk = new SimDisk();
    disk.place(WRITE_JOURNAL_PATHS[0]!, input.subarray(0, FILE_BYTES));
    disk.place(WRITE_JOURNAL_PATHS[1]!, input.subarray(FILE_BYTES));
    const contents = (await readWriteJournal(disk))!;
    const numbers = contents.frames.map(({ number }) => number);
    if (contents.damage === '')
      assert.ok(
        numbers.every((number, i) => number === numbers[0]! + i),
        'a hidden gap',
      );

    const bytes = joinedHead();
    const { firstIndex } = HEAD;
    const plan = planReplay(
      { firstIndex, bytes, mark: decodeHead(bytes, bytes.length, firstIndex).mark },
      contents,
    );
    for (const { position } of plan?.batches ?? [])
      assert.ok(position >= PAGE_SIZE, 'a copy overwrites the head');
    if (contents.damage !== '' && !numbers.some((number) => number > contents.lastMissing))
      assert.is(plan?.marks ?? null, null, 'a journal without a frame after its damage releases a segment');
  },
};
