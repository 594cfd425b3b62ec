// What each log does during a round. The mixed logs find combinations. The others repeat one kind of write, so that
// no other write's sync hides an early ack, and so that each kind meets the fault first in some log.
import { sizeOf } from '../restarts/model.ts';
import { appendSome, repeat } from '../restarts/steps.ts';
import type { TrackedLog } from '../restarts/tracked-log.ts';
import type { BurstWriter } from './bursts.ts';

export interface Role {
  readonly title: string;
  /** Runs before each round, without a fault. */
  prepare?(log: TrackedLog): Promise<void>;
  /** `i` counts the bursts of a round from 0. */
  burst(writer: BurstWriter, i: number): Promise<unknown>;
  /** The log is idle after this many bursts. By default it is busy until the crash. */
  readonly burstsMax?: number;
  readonly beginsAtCrash?: boolean;
}

/** Fits the smallest max_batch. */
const BATCH_SIZE_MAX = 65_000;
const BATCH_SIZE_MIN = 300;
/** Later bursts are small, which bounds the data that is written while a slow hook runs. */
const LARGE_BURSTS = 8;

function sizes({ log: { random } }: BurstWriter, count: number, min: number, max: number): number[] {
  return Array.from({ length: count }, () => random.between(min, max));
}

function smallAppends(writer: BurstWriter): Promise<void> {
  return writer.append(sizes(writer, writer.log.random.between(1, 4), BATCH_SIZE_MIN, 2_000), 'a');
}

/** More than one segment is in flight, so a roll finds unsynced batches before it and behind it. */
function segmentOfAppends(writer: BurstWriter): Promise<void> {
  return writer.append(sizes(writer, 20, 55_000, BATCH_SIZE_MAX), 'a');
}

function mixedBurst(writer: BurstWriter, i: number): Promise<unknown> {
  const { random, model } = writer.log;
  const [appending, idle] = random.below(2) === 0 ? ['a', 'b'] : ['b', 'a'];
  const batchSizes = sizes(
    writer,
    random.between(2, 10),
    BATCH_SIZE_MIN,
    i < LARGE_BURSTS ? BATCH_SIZE_MAX : 2_000,
  );
  const oneIn = (count: number, write: () => Promise<void>): Promise<void> | null =>
    random.below(count) === 0 ? write() : null;
  return Promise.all([
    oneIn(4, () => writer.trim(random.below(model.kept.length))),
    random.below(8) === 0 ? writer.raiseFence() : writer.append(batchSizes, appending),
    oneIn(2, () => writer.putPosition()),
    oneIn(4, () => writer.initProducer(idle)),
    oneIn(8, () => writer.alter()),
    writer.reader.fetch(),
  ]);
}

function createAppendDelete(writer: BurstWriter): Promise<void> {
  const { log } = writer;
  if (!log.exists) return writer.create();
  return log.model.end === 0n || log.random.below(3) === 0 ? smallAppends(writer) : writer.delete();
}

/** Keeps about one segment, so that the checks stay short. */
async function trimOldSegments(log: TrackedLog): Promise<void> {
  if (sizeOf(log.model.kept) > 2_000_000) await log.trim(log.model.kept.at(-15)!.baseOffset);
  if (!log.model.producers.has('a')) await log.initProducer('a');
}

export const ROLES: readonly Role[] = [
  {
    title: 'segment roll',
    prepare: trimOldSegments,
    burst: (writer) => writer.reader.follow(() => segmentOfAppends(writer)),
    burstsMax: 1,
  },
  {
    title: 'segment roll and trim during the crash',
    prepare: trimOldSegments,
    burst: (writer) => Promise.all([writer.trim(writer.log.model.kept.length - 1), segmentOfAppends(writer)]),
    burstsMax: 2,
    beginsAtCrash: true,
  },
  { title: 'mixed', burst: mixedBurst },
  { title: 'mixed', burst: mixedBurst },
  { title: 'mixed, then idle', burst: mixedBurst, burstsMax: 3 },
  {
    title: 'appends and reads',
    prepare: trimOldSegments,
    burst: (writer) => writer.reader.follow(() => Promise.all([smallAppends(writer), writer.reader.fetch()])),
  },
  { title: 'appends, then idle', prepare: trimOldSegments, burst: smallAppends, burstsMax: 2 },
  { title: 'positions', prepare: appendSome, burst: (writer) => writer.putPosition() },
  { title: 'fences', burst: (writer) => writer.raiseFence() },
  { title: 'producers', prepare: (log) => log.appendAs('a'), burst: (writer) => writer.initProducer('a') },
  { title: 'settings', burst: (writer) => writer.alter() },
  {
    title: 'trims',
    prepare: (log) => repeat(20 - log.model.kept.length, () => log.append()),
    burst: (writer) => writer.trim(0),
  },
  { title: 'created and deleted', burst: createAppendDelete },
  { title: 'created and deleted, then idle', burst: createAppendDelete, burstsMax: 2 },
];
