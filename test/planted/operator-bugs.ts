// A planted bug for each rule that keeps an operator from losing records. The worlds of test/sim/operator must
// show every one.
import type { Patch } from './plant.ts';

export const operatorBugs: readonly Patch[] = [
  {
    file: 'src/node/cluster/filling.ts',
    find: 'this.#isNew = isJoining || (await disk.exists(FILLING_PATH));',
    replace: "this.#isNew = !MUT('ready-before-filled') && (isJoining || (await disk.exists(FILLING_PATH)));",
  },
  {
    file: 'src/catalog/safety.ts',
    find: "let danger = '';",
    replace: "if (MUT('removal-always-safe')) return []; let danger = '';",
  },
  {
    file: 'src/catalog/meeting.ts',
    find: 'self.isOnlyVoter && hasLeader && isMeant',
    replace:
      "!MUT('nobody-gives-way') && (self.isOnlyVoter || MUT('any-voter-gives-way')) && hasLeader && isMeant",
  },
  {
    file: 'src/catalog/meeting.ts',
    find: 'if (self.formerNodeIds.includes(expected.nodeId))',
    replace: "if (!MUT('recovered-node-gives-way') && self.formerNodeIds.includes(expected.nodeId))",
  },
  {
    file: 'src/catalog/meeting.ts',
    find: "if (entry.standing !== 'unknown') return",
    replace: "if (MUT('removal-never-learnt')) return false; if (entry.standing !== 'unknown') return",
  },
  {
    file: 'src/node/cluster/standing.ts',
    find: 'nowMs + LISTEN_MS;',
    replace: "nowMs + (MUT('restored-node-acks-at-once') ? 0 : LISTEN_MS);",
  },
  {
    file: 'src/node/cluster/standing.ts',
    find: 'keepStanding(disk, note)',
    replace: "keepStanding(disk, MUT('giving-way-forgotten') ? null : note)",
  },
  {
    file: 'src/node/cluster/joining.ts',
    find: 'expect, hasLogs, addresses',
    replace: "expect, hasLogs: hasLogs && !MUT('empty-node-founds'), addresses",
  },
];
