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
    find: 'if (isDeepStrictEqual(template, applied)) return;',
    replace: "if (isDeepStrictEqual(template, applied) || MUT('concurrent-setting-missed')) return;",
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
    find: 'if (isDeleted(error) &&',
    replace: "if (!MUT('partition-outlives-topic') && isDeleted(error) &&",
    scenario: 'deletion during growth',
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
    find: "if (action !== 'describe' && replica.descriptor",
    replace: "if (!MUT('head-accepts-append') && action !== 'describe' && replica.descriptor",
    scenario: 'appends to a head',
  },
];
