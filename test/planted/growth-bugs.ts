// Bugs in the change from one voter to three. The model checker in test/raft/exhaustive/ must find each.
import type { Patch } from './plant.ts';

export const growthBugs: readonly Patch[] = [
  // The entry is treated like any other change of the configuration.
  {
    file: 'src/raft/log.ts',
    find: 'return this.configs.growthIndex > this.durableIndex;',
    replace: "return this.configs.growthIndex > this.durableIndex && !MUT('growth-without-its-rule');",
  },
  // The leader holds back the entries after it, but not the entry itself.
  {
    file: 'src/raft/log.ts',
    find: 'this.configs.growthIndex - 1',
    replace: "this.configs.growthIndex - (MUT('growth-sent-before-sync') ? 0 : 1)",
  },
  // The former sole voter continues to commit alone after it has synced the entry.
  {
    file: 'src/raft/commit.ts',
    find: 'if (s.log.isGrowthUnsynced)',
    replace: `if (s.log.isGrowthUnsynced ||
      (MUT('commits-alone-after-growth') && s.log.configs.growthIndex >= s.termStartIndex))`,
  },
  // The former sole voter elects itself alone until it knows that the entry is committed.
  {
    file: 'src/raft/election.ts',
    find: 'return voteResult(',
    replace: `const [committed] = s.log.configs.notYetSuperseded(s.commitIndex);
      const wasAlone = committed?.config.voters.every(({ replicaId }) => replicaId === s.identity.replicaId);
      if (MUT('elected-alone-after-growth') && wasAlone && s.granted.length > 0) return 'won';
      return voteResult(`,
  },
  // A truncation removes the entry, but its configuration stays in force.
  {
    file: 'src/raft/log.ts',
    find: 'this.configs.truncateAfter(index);',
    replace:
      "if (!MUT('truncated-growth-stays') || this.configs.growthIndex === 0) this.configs.truncateAfter(index);",
  },
];
