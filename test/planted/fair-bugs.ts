// Planted bugs against fair groups and limits per key. The simulations of `--fair` must find every one.
import type { Patch } from './plant.ts';

const ROWS = 'src/replica/modules/groups/group-rows.ts';
const LANES = 'src/features/groups/lanes/lanes.ts';

export const fairBugs: readonly Patch[] = [
  {
    file: ROWS,
    find: 'isFinished(offset: number): boolean {',
    replace:
      "isFinished(offset: number): boolean { if (MUT('skipped-job-is-done') && this.skipped.has(offset)) return true;",
  },
  {
    file: ROWS,
    find: 'this.outcomes!.record(start, end, outcome)',
    replace: "MUT('trimmed-skipped-job-is-done') || this.outcomes!.record(start, end, outcome)",
  },
  {
    file: ROWS,
    find: 'this.skipped.firstFrom(0)',
    replace: "MUT('skipped-job-dropped-as-read') ? Infinity : this.skipped.firstFrom(0)",
  },
  {
    file: 'src/replica/modules/groups/group-snapshot.ts',
    find: 'group.skipped.write(w);',
    replace:
      "(MUT('skipped-jobs-not-in-snapshot') ? new group.skipped.constructor() : group.skipped).write(w);",
  },
  {
    file: ROWS,
    find: 'this.outcomes!.retain(',
    replace: "if (!MUT('late-outcome-forgotten')) this.outcomes!.retain(",
  },
  {
    file: LANES,
    find: 'this.suspects.setVisible(key, hasRoom);',
    replace: "this.suspects.setVisible(key, hasRoom || MUT('suspect-ignores-key-limit'));",
  },
  {
    file: LANES,
    find: 'this.repeated.setVisible(key, hasRoom);',
    replace: "this.repeated.setVisible(key, hasRoom || MUT('repeated-ignores-key-limit'));",
  },
  {
    file: LANES,
    find: 'isNext && this.admits(key)',
    replace: "isNext && (MUT('fifo-receive-ignores-key-limit') || this.admits(key))",
  },
  {
    file: LANES,
    find: 'return lane.rows === 0 ||',
    replace: "return (MUT('job-overtakes-retry') ? lane.held : lane.rows) === 0 ||",
  },
  {
    file: LANES,
    find: 'lane.held += held;',
    replace: "lane.held += held; if (MUT('freed-lane-not-listed') && held < 0 && lane.size > 0) return;",
  },
  {
    file: 'src/features/groups/lanes/lane-order.ts',
    find: 'lane.held * RANK_PER_HELD',
    replace: "(MUT('lanes-take-plain-turns') ? 0 : lane.held) * RANK_PER_HELD",
  },
  {
    file: 'src/features/groups/dispatcher.ts',
    find: 'if (!group.fairness.fair ||',
    replace: "if (MUT('suspects-go-first') || !group.fairness.fair ||",
  },
  {
    file: 'src/features/groups/lanes/lane-picker.ts',
    find: 'if (!mayOpen) {',
    replace: "if (!mayOpen || (MUT('retries-go-first') && this.lanes.fairness.fair && schedule.nextReady)) {",
  },
];
