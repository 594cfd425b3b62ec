// Planted bugs in mirrors. The simulation runs of `--mirrors` or `--takeover` must find every one.
import type { Patch } from './plant.ts';

export const mirrorBugs: readonly Patch[] = [
  {
    file: 'src/features/mirrors/copy.ts',
    find: 'replica.modules.appendWith(MIRROR, progress, batch);',
    replace: `if (MUT('mirror-progress-lags')) {
      replica.modules.appendWith(MIRROR, this.progress, batch);
      replica.modules.view(MIRROR).apply(progress);
      } else replica.modules.appendWith(MIRROR, progress, batch);`,
  },
  {
    file: 'src/features/mirrors/copy.ts',
    find: 'if (progress.role === MirrorRole.PROMOTED)',
    replace: `if (MUT('mirror-ignores-promotion')) return { ...progress, role: MirrorRole.MIRROR };
      if (progress.role === MirrorRole.PROMOTED)`,
  },
  {
    file: 'src/replica/judge.ts',
    find: 'if (view.isMirror)',
    replace: "if (view.isMirror && !MUT('mirror-admits-produce'))",
  },
  {
    file: 'src/features/mirrors/copy.ts',
    find: 'this.progress.lost + records',
    replace: "MUT('mirror-loss-not-counted') ? 0 : this.progress.lost + records",
  },
  {
    file: 'src/features/mirrors/copy.ts',
    find: 'next >= loadEnd',
    replace: "next >= loadEnd || MUT('mirror-load-skips-copies')",
  },
  {
    file: 'src/features/mirrors/task.ts',
    find: 'copy.progress.localBase === 0',
    replace: "copy.progress.localBase === 0 || MUT('mirror-sweep-skipped')",
  },
  {
    file: 'src/features/mirrors/sweep.ts',
    find: 'liveKeys.start > copy.progress.localBase',
    replace: "liveKeys.start > copy.progress.localBase && !MUT('mirror-sweep-after-trim')",
  },
  {
    file: 'src/features/mirrors/sweep.ts',
    find: '!isCopy(bytes, at)',
    replace: "(!isCopy(bytes, at) || MUT('mirror-sweep-trusts-copies'))",
  },
  {
    file: 'src/features/mirrors/resume.ts',
    find: '!mirror.followsReplaced',
    replace: "!mirror.followsReplaced && !MUT('mirror-follows-any-history')",
  },
  {
    file: 'src/features/mirrors/positions.ts',
    find: 'const local =',
    replace: "const local = MUT('mirror-position-untranslated') ? offset :",
  },
  {
    file: 'src/features/mirrors/positions.ts',
    find: 'const mayWrite =',
    replace: "const mayWrite = MUT('mirror-position-overwrites') ? true :",
  },
  {
    file: 'src/features/mirrors/task.ts',
    find: 'await copy.committed(); if ( position',
    replace: `if (!MUT('mirror-reports-uncommitted'))
      await copy.committed(); if (position`,
  },
  {
    file: 'src/features/mirrors/task.ts',
    find: 'overlay.modules) === MirrorRole.PROMOTED',
    replace: "overlay.modules) === MirrorRole.PROMOTED && !MUT('mirror-ignores-promotion')",
  },
  {
    file: 'src/features/mirrors/replacement.ts',
    find: 'if (meeting === null)',
    replace: "if (meeting === null || MUT('takeover-by-append-time'))",
  },
  {
    file: 'src/features/mirrors/replacement.ts',
    find: 'role?.role === MirrorRole.MIRROR',
    replace: "!MUT('takeover-does-not-wait') && role?.role === MirrorRole.MIRROR",
  },
  {
    file: 'src/features/mirrors/replacement.ts',
    find: 'meeting.missed + next - offset',
    replace: "MUT('takeover-loss-not-counted') ? 0 : meeting.missed + next - offset",
  },
  {
    file: 'src/features/mirrors/replacement.ts',
    find: 'if (extra > 0) copy',
    replace: "if (extra > 0 && !MUT('takeover-extra-not-reported')) copy",
  },
  {
    file: 'src/features/mirrors/resume.ts',
    find: 'role?.lineage?.spans ?? []',
    replace: "MUT('takeover-forgets-earlier-source') ? [] : (role?.lineage?.spans ?? [])",
  },
  {
    file: 'src/replica/modules/described-readers.ts',
    find: "'offset' in reader) lowest",
    replace: "'offset' in reader && !MUT('standby-drops-jobs')) lowest",
  },
  {
    file: 'src/features/groups/create.ts',
    find: 'return described?.reader.offset ??',
    replace: "return (MUT('promotion-restarts-groups') ? undefined : described?.reader.offset) ??",
  },
  {
    file: 'src/serve/promotion/positions.ts',
    find: 'if (name === SOURCE_READERS) return',
    replace: "if (name === SOURCE_READERS || MUT('promotion-omits-positions')) return",
  },
  {
    file: 'src/features/mirrors/readers/description.ts',
    find: 'localOffsetOf(copy, reader.offset)',
    replace: `MUT('described-offset-untranslated')
      ? Math.min(reader.offset, copy.replica.overlay.nextOffset)
      : localOffsetOf(copy, reader.offset)`,
  },
  {
    file: 'src/features/cron/requests.ts',
    find: 'checkRecord(row.record);',
    replace: `checkRecord(row.record);
      if (MUT('promoted-cron-forgets-due-run')) Object.assign(row, runs.planFrom(timetableOf(row), call.nowMs()));`,
  },
  {
    file: 'src/features/mirrors/schedule-copy.ts',
    find: 'await this.#session.reach(goal.targetEnd);',
    replace: "if (!MUT('schedule-cursor-ahead')) await this.#session.reach(goal.targetEnd);",
  },
  {
    file: 'src/features/mirrors/schedule-copy.ts',
    find: 'this.#storeCursor(this.#series, goal.entered)',
    replace: "this.#storeCursor(this.#series, MUT('schedule-cursor-not-stored') ? NO_CURSOR : goal.entered)",
  },
  {
    file: 'src/features/schedules/copy/store.ts',
    find: 'Math.min(border, replica.committedEnd)',
    replace: "Math.min(MUT('schedule-copy-trimmed-to-end') ? Infinity : border, replica.committedEnd)",
  },
  {
    file: 'src/features/mirrors/standby.ts',
    find: 'await schedule.refresh();',
    replace: "if (!MUT('wait-omits-schedule')) await schedule.refresh();",
  },
];
