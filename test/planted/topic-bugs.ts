// Planted bugs in partitioned topics. Each must fail the scenario of test/sim/topics/scenarios.ts whose title contains
// `scenario`.
import type { Patch } from './plant.ts';

const GROWTH = 'src/serve/topics/growth.ts';
const REMOVAL = 'src/serve/topics/removal.ts';

export const topicBugs: readonly (Patch & { readonly scenario: string })[] = [
  {
    file: GROWTH,
    find: 'requireValidCount(name, value);',
    replace: `requireValidCount(name, value);
      if (MUT('count-raised-first'))
        await directory.alter(directory.find(name), { ...NO_CHANGE, partitions: { from, to: value } });`,
    scenario: 'single node finishes growth',
  },
  {
    file: GROWTH,
    find: '.slice(from)',
    replace: ".slice(MUT('growth-recreates-partition') ? 0 : from)",
    scenario: 'single node keeps a missing partition',
  },
  {
    file: GROWTH,
    find: 'await applyTemplate(service, template, place);',
    replace: "if (!MUT('partition-lacks-settings')) await applyTemplate(service, template, place);",
    scenario: 'single node finishes a creation',
  },
  {
    file: 'src/kafka/requests/topics.ts',
    find: 'const resumes = count === 0 &&',
    replace: "const resumes = !MUT('creation-not-resumed') && count === 0 &&",
    scenario: 'single node finishes a creation',
  },
  {
    file: GROWTH,
    find: 'if (isDeepStrictEqual(template, applied)) return positions.skipped;',
    replace:
      "if (isDeepStrictEqual(template, applied) || MUT('concurrent-setting-missed')) return positions.skipped;",
    scenario: 'changed concurrently',
  },
  {
    file: 'src/replica/settings.ts',
    find: 'if (topic.partitionCount === from ||',
    replace: "if (MUT('count-overwritten') || topic.partitionCount === from ||",
    scenario: 'two concurrent creations',
  },
  {
    file: GROWTH,
    find: 'if (isDeleted(error))',
    replace: "if (!MUT('partition-outlives-topic') && isDeleted(error))",
    scenario: 'created after a deletion',
  },
  {
    file: REMOVAL,
    find: 'await deletePartitions(directory, head); await directory.delete(place);',
    replace: `if (!MUT('head-deleted-first')) await deletePartitions(directory, head);
      await directory.delete(place);`,
    scenario: 'single node finishes a deletion',
  },
  {
    file: REMOVAL,
    find: 'await runAll(missing, (index) => {',
    replace: `if (MUT('head-undeleted-first')) await directory.undelete(name, deleted.uid);
      await runAll(missing, (index) => {`,
    scenario: 'single node finishes an undeletion',
  },
  {
    file: 'src/node/topics.ts',
    find: 'return series === head.settings.series &&',
    replace: "return (series === head.settings.series || MUT('series-ignored')) &&",
    scenario: 'single node keeps a missing partition',
  },
  {
    file: 'src/serve/caller.ts',
    find: "if (action !== 'describe' && place!.log",
    replace: "if (!MUT('head-accepts-append') && action !== 'describe' && place!.log",
    scenario: 'appends to a head',
  },
  {
    file: 'src/serve/topics/obstacles.ts',
    find: 'if (untilMs > lockedUntilMs(replica))',
    replace: "if (untilMs > lockedUntilMs(replica) && !MUT('growth-takes-no-lock'))",
    scenario: 'either a growth or a cron',
  },
  {
    file: 'src/serve/topics/obstacles.ts',
    find: 'step === GrowthStep.BEGIN',
    replace: "step === GrowthStep.BEGIN || MUT('second-lock-expires')",
    scenario: 'new leader with an older catalog',
  },
  {
    file: 'src/serve/topics/growth.ts',
    find: 'if (from === 1)',
    replace: "if (from === 1 && !MUT('growth-checks-once'))",
    scenario: 'count does not rise',
  },
  {
    file: 'src/node/directory.ts',
    find: 'if (this.#places.has(name))',
    replace: "if (this.#places.has(name) && !MUT('node-shares-first-name'))",
    scenario: 'either a growth or a new log',
  },
  {
    file: 'src/catalog/log-rules.ts',
    find: 'holder.uid === uid) return null',
    replace: "holder.uid === uid || MUT('catalog-shares-first-name')) return null",
    scenario: 'either a growth or a new log',
  },
  {
    file: 'src/serve/topics/refusals.ts',
    find: 'if (!settings.isGrown)',
    replace: "if (!settings.isGrown || MUT('older-catalog-is-refused'))",
    scenario: 'node with an older catalog',
  },
  {
    file: 'src/serve/service.ts',
    find: '?.uid !== place.log.uid) return',
    replace: "?.uid !== place.log.uid || MUT('refusal-overtakes')) return",
    scenario: 'native producer',
  },
  {
    file: 'src/serve/topics/settings.ts',
    find: 'if (source !== undefined)',
    replace: "if (source !== undefined && !MUT('new-head-lacks-settings'))",
    scenario: 'loss of its grown log',
  },
];
