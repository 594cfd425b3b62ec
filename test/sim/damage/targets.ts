// The places that a fault can be aimed at, in every kind of file, and the choice of one fault.
import type { Prng } from '../../support/prng.ts';
import { BLOCK_SIZE } from '../../support/sim-media.ts';
import { JOURNAL_FILES } from '../journal/parser.ts';
import { Fault, type Kind } from './faults.ts';
import { entriesOf, HEAD_SIZE, type Layout, SLOT_SIZE } from './layout.ts';
import { RAFT_STATE_FILES, type Survey } from './survey.ts';

interface Place {
  readonly path: string;
  readonly start?: number;
  readonly end?: number;
}

const frames = (survey: Survey): Place[] =>
  survey.frames.map((frame) => ({ path: frame.path, start: frame.at, end: frame.at + frame.bytes.length }));

const PLACES = {
  entry: (_survey, layout) => entriesOf(layout),
  'last entry': (_survey, layout) => entriesOf(layout).slice(-3),
  'segment end': (_survey, { segments }) =>
    segments.slice(-1).map(({ path, entries }) => {
      const start = entries.at(-1)?.end ?? HEAD_SIZE;
      return { path, start: start - 1, end: start + 2 * BLOCK_SIZE };
    }),
  head: (_survey, { segments }) => segments.map(({ path }) => ({ path, end: SLOT_SIZE })),
  mark: (_survey, { segments }) =>
    segments.slice(-2).map(({ path }) => ({ path, start: SLOT_SIZE, end: 3 * SLOT_SIZE })),
  'older segment': (_survey, { segments }) => segments.slice(1, -1).map(({ path }) => ({ path })),
  index: (_survey, { segments }) =>
    segments.map(({ path, entries }) => ({
      path: path.replace(/seg$/, 'idx'),
      end: 16 + 12 * entries.length,
    })),
  snapshot: (_survey, { snapshots }) => snapshots.map((path) => ({ path })),
  'log.json': (_survey, { folder }) => [{ path: `${folder}/log.json` }],
  CURRENT: (_survey, { folder }) => [{ path: `${folder}/CURRENT` }],
  'raft-state': ({ node, media }) =>
    RAFT_STATE_FILES.filter((path) => media.file(path) !== null).map((path) => ({
      path,
      end: node.disk.contents(path).findLastIndex((byte) => byte !== 0) + 1,
    })),
  'journal header': () =>
    JOURNAL_FILES.flatMap((path) =>
      [0, BLOCK_SIZE].map((start) => ({ path, start, end: start + SLOT_SIZE })),
    ),
  frame: frames,
  'recent frame': (survey) => frames(survey).slice(-4, -1),
  'last frame': (survey) => frames(survey).slice(-1),
  'next frame': (survey) =>
    JOURNAL_FILES.map((path) => {
      const start = survey.nextFrameAt(path);
      return { path, start, end: start + BLOCK_SIZE };
    }),
  'unused journal': (survey) => JOURNAL_FILES.map((path) => ({ path, start: survey.nextFrameAt(path) })),
  folder: (_survey, { folder }) => [{ path: folder }],
  'journal file': () => JOURNAL_FILES.map((path) => ({ path })),
} satisfies Record<string, (survey: Survey, layout: Layout) => Place[]>;

export type Target = keyof typeof PLACES;
export const TARGETS = Object.keys(PLACES) as Target[];
/** These are absent for one startup. An older segment is deleted permanently. All other targets get the other kinds of faults. */
export const ABSENT_TARGETS: readonly Target[] = ['folder', 'journal file'];
export const JOURNAL_TARGETS = TARGETS.filter((target) => /journal|frame/.test(target));

/** Returns null if the disk has no such place. */
export function drawFault(prng: Prng, survey: Survey, uid: string, target: Target, kind: Kind): Fault | null {
  const all: Place[] = PLACES[target](survey, survey.layouts.get(uid)!);
  const places = all.filter(({ path }) => survey.media.find(path) !== null);
  if (places.length === 0) return null;
  const { path, start = 0, end = Infinity } = prng.pick(places);
  if (ABSENT_TARGETS.includes(target)) return survey.isRunning ? null : new Fault('absent', target, path, 0);
  if (target === 'older segment') return new Fault('absent', target, path, 0);
  const limit = Math.min(end, survey.media.file(path)!.size);
  return start < limit ? new Fault(kind, target, path, prng.between(start, limit - 1)) : null;
}
