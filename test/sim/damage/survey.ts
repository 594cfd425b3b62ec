// What one disk holds before it is damaged, and what is certain to survive a set of faults: which entries keep a good
// copy, and whether the end of each log stays known. Where the server may do better, the forecast is pessimistic.
import { BLOCK_SIZE, type SimMedia } from '../../support/sim-media.ts';
import { type DurableFrame, durableFrames, JOURNAL_FILES } from '../journal/parser.ts';
import type { SimNode } from '../node/sim-node.ts';
import type { Fault } from './faults.ts';
import {
  durableLayout,
  type Entry,
  entriesOf,
  HEAD_SIZE,
  type Layout,
  type Segment,
  SLOT_SIZE,
  writtenMarkEnd,
  writtenSlots,
} from './layout.ts';

export const RAFT_STATE_FILES = ['raft-state.a', 'raft-state.b'];
/** The two slots of a journal's header have one block each. */
const JOURNAL_HEADER_SIZE = 2 * BLOCK_SIZE;
export const FRAME_SIZE_MAX = 3 * BLOCK_SIZE;

export interface Forecast {
  /** Whether the replica can still be opened and read. */
  readonly opens: boolean;
  /** Whether it also still knows where its log ends and how it has voted, and can repair itself without a leader. */
  readonly knowsEnd: boolean;
  /** The faults include one that the storage format does not promise to detect or to start with. */
  readonly isExcluded: boolean;
  readonly entries: readonly Entry[];
  /** The entries without a good copy on this disk. */
  readonly damaged: ReadonlySet<Entry>;
}

export interface Setting {
  readonly isSingle: boolean;
  readonly uids: readonly string[];
  /** Only this log is ever trimmed, and so needs its snapshots. */
  readonly trimmedUid: string;
}

export class Survey {
  readonly node: SimNode;
  readonly media: SimMedia;
  readonly frames: readonly DurableFrame[];
  /** By the uid of the log. */
  readonly layouts = new Map<string, Layout>();
  readonly isRunning: boolean;
  readonly #setting: Setting;

  constructor(node: SimNode, setting: Setting) {
    this.node = node;
    this.media = node.disk.media;
    this.frames = durableFrames(this.media);
    this.isRunning = node.process !== null;
    this.#setting = setting;
    for (const uid of setting.uids) this.layouts.set(uid, durableLayout(this.media, uid, this.frames));
  }

  /** Where the next frame of a journal file would begin. */
  nextFrameAt(path: string): number {
    const last = this.frames.findLast((frame) => frame.path === path);
    return last === undefined ? JOURNAL_HEADER_SIZE : endOfFrame(last);
  }

  forecast(uid: string, faults: readonly Fault[]): Forecast {
    const layout = this.layouts.get(uid)!;
    const active = layout.segments.at(-1);
    const entries = entriesOf(layout);
    if (active === undefined) {
      return { opens: false, knowsEnd: false, isExcluded: false, entries, damaged: new Set() };
    }
    const slots = intactSlots(active, faults);
    const markedEnd = Math.max(0, ...slots.map((slot) => slot.markedEnd));
    const holes = this.frames.filter((frame) => touched(faults, frame.path, frame.at, endOfFrame(frame)));
    // After a kill, the page cache may have a later mark.
    const replayedFrom = writtenMarkEnd(this.media.file(active.path)!);
    const isDamaged = ({ path, start, end, frame }: Entry): boolean => {
      if (frame !== undefined && start >= markedEnd && holes.includes(frame)) return true;
      const isReplayed = frame !== undefined && start >= replayedFrom && !this.isRunning;
      return touched(isReplayed ? unreadable(faults) : faults, path, start, end);
    };
    const damaged = new Set(entries.filter(isDamaged));
    const opens = this.#opens(uid, faults, damaged);
    const knowsEnd =
      opens &&
      slots.length > 0 &&
      !this.#needsLeader(uid, faults, damaged) &&
      !touched(unreadable(faults), active.path, markedEnd) &&
      !RAFT_STATE_FILES.every((path) => touched(faults, path)) &&
      this.#journalShowsEnd(active, faults, holes);
    const isExcluded = losesVotesSilently(faults) || this.#looksTorn(active, markedEnd, faults);
    return { opens, knowsEnd, isExcluded, entries, damaged };
  }

  #opens(uid: string, faults: readonly Fault[], damaged: ReadonlySet<Entry>): boolean {
    const { folder, generations, segments, snapshots } = this.layouts.get(uid)!;
    if (touched(faults, `${folder}/log.json`)) return false;
    if (generations > 1 && faults.some(({ path }) => path.startsWith(folder))) return false;
    const needsSnapshot = uid === this.#setting.trimmedUid && snapshots.length > 0;
    if (needsSnapshot && snapshots.every((path) => touched(faults, path))) return false;
    if (segments.some((segment) => isWhollyUnreadable(segment, faults))) return false;
    // The values of a damaged head come from the previous segment's mark, or from the first batch.
    return segments.every((segment, i) => {
      const [first] = segment.entries;
      if (isDeleted(segment, faults)) return true;
      if (!isHeadDamaged(segment, faults) || (first !== undefined && !damaged.has(first))) return true;
      return i > 0 && intactSlots(segments[i - 1]!, faults).length > 0;
    });
  }

  /** Only a leader can help a replica that has lost its list of peers, or the oldest head of a trimmed log. */
  #needsLeader(uid: string, faults: readonly Fault[], damaged: ReadonlySet<Entry>): boolean {
    if (this.#setting.isSingle) return false;
    const layout = this.layouts.get(uid)!;
    const mayBeTrimmed = this.isRunning && uid === this.#setting.trimmedUid;
    const oldest = layout.segments.filter(({ firstIndex }, i) => mayBeTrimmed || (i === 0 && firstIndex > 1));
    if (oldest.some((segment) => isHeadDamaged(segment, faults))) return true;
    // A gap is recognized by the mark of the segment before it.
    const hidesGap = (segment: Segment, next: Segment | undefined): boolean =>
      next !== undefined &&
      isDeleted(next, faults) &&
      !isDeleted(segment, faults) &&
      touched(faults, segment.path, 0, HEAD_SIZE);
    if (layout.segments.some((segment, i) => hidesGap(segment, layout.segments[i + 1]))) return true;
    const configuration = entriesOf(layout).findLast(({ isConfiguration }) => isConfiguration);
    if (configuration === undefined) return false;
    const { index, path } = configuration;
    const hasIt = (snapshot: string) => Number(snapshot.slice(-20)) >= index && !touched(faults, snapshot);
    if (layout.snapshots.some(hasIt)) return false;
    // Recovery may miss the entries between two damaged ones.
    const nearby = [...damaged].filter((entry) => entry.path === path);
    return nearby.some((entry) => entry.index <= index) && nearby.some((entry) => entry.index >= index);
  }

  #journalShowsEnd(active: Segment, faults: readonly Fault[], holes: readonly DurableFrame[]): boolean {
    // A running node goes on writing frames, and any of its logs may join.
    if (this.isRunning) return !JOURNAL_FILES.some((path) => touched(faults, path));
    // After a kill, only the page cache may have the mark with which the log has joined.
    const slots = [...active.slots, ...writtenSlots(this.media.file(active.path)!)];
    if (!slots.some(({ isMember }) => isMember)) return true;
    for (const path of JOURNAL_FILES) {
      const hasHeader = [0, BLOCK_SIZE].some((at) => !touched(faults, path, at, at + BLOCK_SIZE));
      // A torn frame may lie there, so the block after the largest frame counts too.
      const next = this.nextFrameAt(path);
      if (!hasHeader || touched(faults, path, next, next + FRAME_SIZE_MAX + BLOCK_SIZE)) return false;
    }
    // A replay waits for a missing copy while any frame is unreadable, because it cannot tell which frame had that copy.
    const isUnreadable = holes.some((hole) =>
      touched(unreadable(faults), hole.path, hole.at, endOfFrame(hole)),
    );
    if (isUnreadable && active.entries.some(({ frame }) => frame !== undefined && holes.includes(frame)))
      return false;
    const lastHole = holes.at(-1);
    return lastHole === undefined || (active.entries.at(-1)?.frame?.number ?? 0) > lastHole.number;
  }

  /** Wrong bytes above the mark look like an unfinished write, unless a replay overwrites them. */
  #looksTorn(active: Segment, markedEnd: number, faults: readonly Fault[]): boolean {
    const wrong = faults.filter(({ kind }) => kind === 'flip' || kind === 'zero');
    if (markedEnd === 0) return this.isRunning && touched(wrong, active.path, HEAD_SIZE);
    if (this.isRunning) return touched(wrong, active.path, markedEnd);
    const unmarked = active.entries.filter(({ start, frame }) => start >= markedEnd && frame === undefined);
    return unmarked.some(({ path, start, end }) => touched(wrong, path, start, end));
  }
}

function endOfFrame({ at, bytes }: DurableFrame): number {
  return at + Math.ceil(bytes.length / BLOCK_SIZE) * BLOCK_SIZE;
}

function touched(faults: readonly Fault[], path: string, start?: number, end?: number): boolean {
  return faults.some((fault) => fault.touches(path, start, end));
}

function unreadable(faults: readonly Fault[]): Fault[] {
  return faults.filter(({ kind }) => kind === 'unreadable');
}

function intactSlots({ path, slots }: Segment, faults: readonly Fault[]) {
  return slots.filter(({ position }) => !touched(faults, path, position, position + SLOT_SIZE));
}

function isDeleted({ path }: Segment, faults: readonly Fault[]): boolean {
  return faults.some((fault) => fault.kind === 'absent' && fault.path === path);
}

/** A node cannot tell such a file from a volume that has failed, so it does not treat the blocks as damage. */
function isWhollyUnreadable({ path, size }: Segment, faults: readonly Fault[]): boolean {
  const blocks = Array.from({ length: Math.ceil(size / BLOCK_SIZE) }, (_, i) => i * BLOCK_SIZE);
  return blocks.every((at) => touched(unreadable(faults), path, at, at + BLOCK_SIZE));
}

function isHeadDamaged({ path }: Segment, faults: readonly Fault[]): boolean {
  return touched(faults, path, 0, SLOT_SIZE) || touched(faults, path, 3 * SLOT_SIZE, HEAD_SIZE);
}

/** With both copies of raft-state damaged, zeros look like free space, and a read error prevents the startup. */
function losesVotesSilently(faults: readonly Fault[]): boolean {
  const inFiles = faults.filter(({ path }) => RAFT_STATE_FILES.includes(path));
  return (
    RAFT_STATE_FILES.every((path) => touched(inFiles, path)) && inFiles.some(({ kind }) => kind !== 'flip')
  );
}
