// The terms of a log with damaged headers: a whole entry keeps its own, and the guesses for the others never go down.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TermTable } from '../../src/index/terms.ts';
import { CatchUpSource } from '../../src/replica/catch-up/source.ts';
import { readTermRuns } from '../../src/replica/group/log-port.ts';
import { DamageError, rangeWith } from '../../src/segment/damage.ts';
import { SEGMENT_HEAD_SIZE, segmentName } from '../../src/segment/head.ts';
import { SegmentedLog } from '../../src/segment/log.ts';
import { batchOf, createLog, DIRECTORY, openLog, optionsOn } from '../segment/support.ts';
import { SimDisk } from '../support/sim-disk.ts';

const test = suite('replica/terms');

const BATCH = batchOf('a', 1, 500);
const PER_SEGMENT = 5;
const OPTIONS = { segmentBytes: SEGMENT_HEAD_SIZE + PER_SEGMENT * BATCH.length + 100, cacheBytes: 0 };
const LAYOUTS = [
  [1, 2, 2, 2, 2, 3, 3, 3, 3, 3, 4, 4],
  [1, 1, 2, 3, 3, 3, 4, 4, 5, 6, 7, 8],
];

async function written(terms: readonly number[]): Promise<SimDisk> {
  const disk = new SimDisk();
  const log = await createLog(disk, OPTIONS);
  for (const term of terms) {
    log.append(BATCH, 0, BATCH.length, term, 1000);
    await log.whenIdle();
  }
  await log.close();
  return disk;
}

function spoil(disk: SimDisk, index: number): void {
  const place = (index - 1) % PER_SEGMENT;
  disk.corrupt(`${DIRECTORY}/${segmentName(index - place)}`, SEGMENT_HEAD_SIZE + place * BATCH.length + 1);
}

/** Each log of `terms` in which the headers of one or two entries are damaged, opened with a snapshot at `snapshotIndex`. */
async function* damagedLogs(terms: readonly number[], snapshotIndex: number): AsyncIterable<[SegmentedLog, number[]]> {
  const whole = await written(terms);
  for (let first = 1; first < terms.length; first++) {
    for (let second = first; second < terms.length; second++) {
      const disk = whole.crash({ keep: 'none' });
      const damaged = [...new Set([first, second])];
      for (const index of damaged) spoil(disk, index);
      yield [await SegmentedLog.open(optionsOn(disk, OPTIONS), () => {}, snapshotIndex), damaged];
    }
  }
}

test('a damaged stretch hides no terms but its own', async () => {
  for (const terms of LAYOUTS) {
    for await (const [log, damaged] of damagedLogs(terms, terms.length)) {
      for (let index = 1; index <= 2 * PER_SEGMENT; index++) {
        const term = await log.ask(() => log.termAt(index)).catch((error: unknown) => error);
        if (term instanceof DamageError) assert.ok(rangeWith([term], index) && index >= damaged[0]! && index <= damaged.at(-1)!, `${index}: ${term}`);
        else assert.is(term, terms[index - 1], `entry ${index} with ${damaged} damaged`);
      }
    }
  }
});

test('the runs of a damaged log ascend, and are right for every whole entry', async () => {
  for (const terms of LAYOUTS) {
    for (const snapshotIndex of [0, 7, terms.length]) {
      for await (const [log, damaged] of damagedLogs(terms, snapshotIndex)) {
        const runs = await readTermRuns(log, log.lastIndex);
        const said = `${JSON.stringify(runs)} with ${damaged} damaged, snapshot at ${snapshotIndex}`;
        assert.ok(runs.every((run, i) => run.term > (runs[i - 1]?.term ?? 0)), said);
        const table = new TermTable(runs);
        assert.ok(terms.every((term, i) => damaged.includes(i + 1) || rangeWith(log.damage, i + 1) || table.at(i + 1) === term), said);
      }
    }
  }
});

test('the terms do not go down where a segment is missing behind a damaged header', async () => {
  const disk = await written([1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1]);
  spoil(disk, PER_SEGMENT);
  await disk.unlink(`${DIRECTORY}/${segmentName(PER_SEGMENT + 1)}`);
  const log = await openLog(disk, OPTIONS);
  assert.equal(await readTermRuns(log, log.lastIndex), [{ fromIndex: 1, term: 1 }]);
  assert.instance(await log.ask(() => log.termAt(PER_SEGMENT + 2)).catch((error: unknown) => error), DamageError);
  assert.instance(await log.truncateSuffix(PER_SEGMENT + 3).catch((error: unknown) => error), DamageError);
});

test('a truncation never leaves a guess as the last term', async () => {
  for (const terms of LAYOUTS) {
    for await (const [log, damaged] of damagedLogs(terms, 0)) {
      const error = await log.truncateSuffix(damaged.at(-1)! + 1).catch((error: unknown) => error);
      if (error === undefined) assert.is(log.lastTerm, terms[log.lastIndex - 1], `${damaged} damaged`);
      else assert.instance(error, DamageError);
    }
  }
});

test('the runs are right for the remaining entries if the log is trimmed at any point of the search', async () => {
  for (const terms of LAYOUTS) {
    const disk = await written(terms);
    for (const keepFromIndex of [PER_SEGMENT + 1, 2 * PER_SEGMENT + 1]) {
      for (let trimAt = 1, lookups = 1; trimAt <= lookups; trimAt++) {
        const log = await SegmentedLog.open(optionsOn(disk.crash({ keep: 'none' }), OPTIONS), () => {}, terms.length);
        const termAt = log.termAt.bind(log);
        lookups = 0;
        log.termAt = (index) => {
          if (++lookups === trimAt) queueMicrotask(() => void log.trimPrefix(Infinity, keepFromIndex));
          return termAt(index);
        };
        const runs = await readTermRuns(log, log.lastIndex);
        const table = new TermTable(runs);
        assert.is(log.firstIndex, keepFromIndex);
        assert.ok(runs.every((run, i) => run.term > (runs[i - 1]?.term ?? 0)));
        assert.ok(terms.every((term, i) => i + 1 < keepFromIndex || table.at(i + 1) === term), `lookup ${trimAt}`);
      }
    }
  }
});

test('a catch-up fails if the entry of its snapshot is trimmed before the offer is sent', async () => {
  const disk = await written(LAYOUTS[0]!);
  const log = await openLog(disk, OPTIONS);
  const open = async (path: string) => {
    await log.trimPrefix(Infinity, Infinity);
    return disk.open(path, 'read');
  };
  const snapshot = async () => ({ path: `${DIRECTORY}/${segmentName(2 * PER_SEGMENT + 1)}`, index: 3 });
  const ports = { log, disk: { open }, snapshot, pace: { sessionCount: 0 }, drawSession: () => 1 };
  const wanted = { replicaId: 2, nodeId: 'follower', match: 0 };
  assert.is(await new Promise((failed) => new CatchUpSource({ ...ports, failed }).begin(wanted)), wanted);
});

test('the entries of a missing segment are reported as damaged if the segment before it has lost its mark', async () => {
  const disk = await written(LAYOUTS[0]!);
  for (const position of [520, 1030]) disk.corrupt(`${DIRECTORY}/${segmentName(1)}`, position);
  await disk.unlink(`${DIRECTORY}/${segmentName(PER_SEGMENT + 1)}`);
  const log = await openLog(disk, OPTIONS);
  for (let index = 1; index <= 2 * PER_SEGMENT; index++) {
    const result = await log.read(index, 1 << 20, log.lastIndex).catch((error: unknown) => error);
    if (index > PER_SEGMENT) assert.instance(result, DamageError);
    else assert.is(result.lastIndex, PER_SEGMENT);
    assert.ok(log.bytesBetween(index, 2 * PER_SEGMENT) >= 0);
  }
});

test.run();
