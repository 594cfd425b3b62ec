// Checks a copy of the disk as a power cut would leave it: by a restart, by a backup, and by a restart after damage.
// The copy's operations take no simulated time, so the run continues unchanged.
import type { Disk } from '../../../src/index/disk.ts';
import { backUp } from '../../../src/node/backup/back-up.ts';
import { LogFiles, LOGS, TRASH } from '../../../src/node/logs/files.ts';
import { openOffline } from '../../../src/node/offline.ts';
import { replayWriteJournal } from '../../../src/node/write-journal/startup-replay.ts';
import type { SegmentedLog } from '../../../src/segment/log.ts';
import { LogState } from '../../../src/segment/log-options.ts';
import type { Prng } from '../../support/prng.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { demand } from '../core/failure.ts';
import { GENERATION } from './log-driver.ts';
import type { LogModel } from './model.ts';
import { copiesOf, durableFrames, JOURNAL_FILES, markedEnd, PAGE } from './parser.ts';

const yieldTurn = (): Promise<void> => Promise.resolve();

type Inspection = (disk: SimDisk, models: readonly LogModel[], prng: Prng) => Promise<void>;

const INSPECTIONS: readonly Inspection[] = [restart, restart, takeBackup, corruptSegment, corruptJournal];

export function inspectAfterPowerCut(
  live: SimDisk,
  liveModels: readonly LogModel[],
  prng: Prng,
): Promise<void> {
  const disk = new SimDisk();
  disk.media = live.after({ keep: prng.pick(['none', 'random', 'random']) }).media;
  const models = liveModels.filter(({ exists }) => exists).map((model) => model.copy());
  return prng.pick(INSPECTIONS)(disk, models, prng.fork());
}

/** Call when a checkpoint is about to drop the frames of the file at `path`. */
export function checkSettled({ media }: SimDisk, path: string): void {
  const frames = durableFrames(media).filter((frame) => frame.path === path);
  for (const [segmentPath, segment] of media.files()) {
    const last = segmentPath.endsWith('.seg') ? copiesOf(segment, frames).at(-1) : undefined;
    const isCovered = last === undefined || last.position + last.bytes.length <= markedEnd(segment);
    demand(
      isCovered,
      'marks',
      () => `copies of ${segmentPath} are dropped, and its mark on disk is below them`,
    );
  }
}

async function restart(disk: SimDisk, models: readonly LogModel[]): Promise<void> {
  await replay(disk);
  for (const model of models) await model.check(await open(disk, model), 'I7');
}

async function takeBackup(source: SimDisk, models: readonly LogModel[]): Promise<void> {
  const target = new SimDisk();
  await new LogFiles(target).prepare();
  await backUp({ source, target, yieldTurn, sleep: yieldTurn, monotonicMs: () => 0 });
  for (const model of models) {
    if (await source.exists(`${LOGS}/${model.uid}`)) await model.check(await open(target, model), 'backup');
  }
}

/** The log must not take a corrupt entry for a torn write, and end before it. */
async function corruptSegment(disk: SimDisk, models: readonly LogModel[], prng: Prng): Promise<void> {
  const candidates = models.filter(({ guarded }) => guarded > 0);
  if (candidates.length === 0) return;
  const model = prng.pick(candidates);
  const entry = model.entries[Math.max(0, model.guarded - prng.between(1, 6))]!;
  const corrupt = (): void => {
    for (const [path] of disk.media.files()) {
      const at = path.includes(model.uid) && path.endsWith('.seg') ? disk.contents(path).indexOf(entry) : -1;
      if (at >= 0) disk.corrupt(path, at + entry.length - 1);
    }
  };
  const isAfterReplay = prng.chance(0.5);
  if (!isAfterReplay) corrupt();
  await replay(disk);
  if (isAfterReplay) {
    disk.media = disk.after({ keep: 'none' }).media;
    corrupt();
  }
  const { lastIndex } = await open(disk, model);
  const problem = (): string => `${model.uid} silently ends at ${lastIndex} instead of ${model.guarded}`;
  demand(lastIndex >= model.guarded, 'damage', problem);
}

/** Each log is complete, reports damage below its true end, or says that its end is unknown. One bad slot loses nothing. */
async function corruptJournal(disk: SimDisk, models: readonly LogModel[], prng: Prng): Promise<void> {
  const all = durableFrames(disk.media);
  // Without the pattern, corruption of the last frame cannot be told from a torn write.
  const isPatterned = all[0]?.bytes.toString('latin1', 0, 4) !== 'SLJF';
  const frames = isPatterned ? all : all.slice(0, -1);
  if (frames.length === 0) return;
  const { path, at, bytes } = prng.pick(frames);
  const kind = prng.pick(['frame', 'frame', 'slot', 'header', 'file', 'files']);
  if (kind === 'frame') disk.corrupt(path, at + prng.next(bytes.length));
  if (kind === 'slot') disk.corrupt(path, prng.next(1024));
  if (kind === 'header')
    for (const slot of [0, isPatterned ? PAGE : 512]) disk.corrupt(path, slot + prng.next(512));
  if (kind === 'file') disk.vanish(path);
  if (kind === 'files') for (const one of JOURNAL_FILES) disk.vanish(one);
  await replay(disk, kind !== 'slot');
  for (const model of models) {
    const log = await open(disk, model);
    if (kind === 'frame' && log.state !== LogState.READ_ONLY) await model.checkAroundDamage(log);
    else if (kind === 'slot' || log.state !== LogState.READ_ONLY) await model.check(log, 'damage');
  }
}

async function replay(disk: SimDisk, isDamaged = false): Promise<void> {
  const kept = await replayWriteJournal(disk, () => {});
  const isAllowed = kept === null || (isDamaged && kept.isStillNeeded !== null);
  demand(isAllowed, 'replay', () => `a replay on a working disk keeps the journal: ${kept!.reason}`);
}

async function open(disk: Disk, { uid }: LogModel): Promise<SegmentedLog> {
  const root = (await disk.exists(`${TRASH}/${uid}`)) ? TRASH : LOGS;
  const directory = `${root}/${uid}/${GENERATION}`;
  return openOffline(disk, directory, Buffer.from(uid, 'hex'), Number.MAX_SAFE_INTEGER, yieldTurn);
}
