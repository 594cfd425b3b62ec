// Planted bugs in the key index. The simulation runs of `--key-index` must find every one.
import type { Patch } from './plant.ts';

const FOLDER = 'src/features/key-index';

export const keyIndexBugs: readonly Patch[] = [
  {
    file: `${FOLDER}/read.ts`,
    find: 'if (isUnknown) {',
    replace: "if (isUnknown && !MUT('trimmed-key-looks-absent')) {",
  },
  {
    file: `${FOLDER}/append.ts`,
    find: 'this.#searchedTo = request.conditions.map(({ since }) => since);',
    replace: `if (MUT('trimmed-key-looks-new')) {
        const start = replica.overlay.logStart;
        this.#request = { ...request, conditions: request.conditions.map((one) => ({ ...one, since: Math.max(one.since, start) })) };
      }
      this.#searchedTo = this.#request.conditions.map(({ since }) => since);`,
  },
  {
    file: `${FOLDER}/append.ts`,
    find: 'end = match.record.offset;',
    replace: "if (!MUT('retry-checks-a-later-record')) end = match.record.offset;",
  },
  {
    file: `${FOLDER}/append.ts`,
    find: 'if (!isRetry)',
    replace: "if (!isRetry || MUT('retry-not-recognized'))",
  },
  {
    file: `${FOLDER}/records.ts`,
    find: '!hasKey(records, this.#at, key)',
    replace: "(!hasKey(records, this.#at, key) && !MUT('hash-taken-for-key'))",
  },
  {
    file: `${FOLDER}/scanner.ts`,
    find: 'this.#parts.dropUnfinalTables(log.start);',
    replace: "if (!MUT('table-survives-truncation')) this.#parts.dropUnfinalTables(log.start);",
  },
  {
    file: `${FOLDER}/append.ts`,
    find: 'if (conflict !== null) return this.#answerConflict(conflict);',
    replace: `if (conflict !== null) return this.#answerConflict(conflict);
      if (MUT('no-check-after-search')) return this.#append();`,
  },
  {
    file: `${FOLDER}/follow/local.ts`,
    find: 'absentEnd < index.endOffset ?',
    replace: "absentEnd < index.endOffset && !MUT('follower-skips-uncommitted-row') ?",
  },
  {
    file: `${FOLDER}/follow/watchers.ts`,
    find: 'this.#pending.size === 0',
    replace: "this.#pending.size === 0 || MUT('follower-not-woken')",
  },
];
