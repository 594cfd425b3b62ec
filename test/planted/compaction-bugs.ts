// Planted bugs in compaction. The simulation runs of `--compaction` must find every one.
import type { Patch } from './plant.ts';

const FOLDER = 'src/features/compaction';
const KEY_INDEX = 'src/features/key-index';

export const compactionBugs: readonly Patch[] = [
  {
    file: 'src/replica/upkeep.ts',
    find: 'if (modules.has(COMPACTION)) return;',
    replace: "if (modules.has(COMPACTION) && !MUT('retention-trims-compacted-log')) return;",
  },
  {
    file: 'src/replica/upkeep.ts',
    find: 'if (descriptor.isCompacted === true) return;',
    replace: "if (descriptor.isCompacted === true && !MUT('retention-trims-compacted-log')) return;",
  },
  {
    file: `${FOLDER}/key-table.ts`,
    find: 'const shift = 4 * entry + HEAD_SIZE - keyStart; for (let at = keyStart; at < keyEnd; at++) if',
    replace: `if (MUT('hash-supersedes-key')) return true;
      const shift = 4 * entry + HEAD_SIZE - keyStart;
      for (let at = keyStart; at < keyEnd; at++) if`,
  },
  {
    file: `${FOLDER}/pass.ts`,
    find: 'await copier.flush(); await this.#trim(trim);',
    replace: `if (MUT('trim-before-copies')) await this.#trim(trim);
      if (MUT('trim-announced-before-copies')) {
        run.store({ ...run.state, trimEnd: trim.end });
        await run.committed();
      }
      await copier.flush();
      if (!MUT('trim-before-copies')) await this.#trim(trim);`,
  },
  {
    file: `${FOLDER}/compactor.ts`,
    find: 'this.#repeatTrim();',
    replace: `{
      const waitsForPass = MUT('trim-announced-before-copies') && this.#run !== null;
      if (!waitsForPass && !MUT('lost-trim-not-repeated')) this.#repeatTrim();
    }`,
  },
  {
    file: `${FOLDER}/copier.ts`,
    find: 'if (candidate.searchedTo < end) doubtful',
    replace: "if (candidate.searchedTo < end && !MUT('no-check-before-copy')) doubtful",
  },
  {
    file: `${FOLDER}/copier.ts`,
    find: '.finish(COPY_BATCH)',
    replace: ".finish(MUT('copy-not-marked') ? {} : COPY_BATCH)",
  },
  {
    file: `${KEY_INDEX}/read.ts`,
    find: 'const firstIsCopy =',
    replace: "const firstIsCopy = !MUT('key-read-hides-copy') &&",
  },
  {
    file: `${KEY_INDEX}/append.ts`,
    find: 'const ignoresCopies =',
    replace: "const ignoresCopies = MUT('copied-key-looks-new') || !MUT('copy-causes-conflict') &&",
  },
  {
    file: `${KEY_INDEX}/read.ts`,
    find: 'return this.#startAtEnd !== this.replica.logStart &&',
    replace: "return !MUT('key-read-races-trim') && this.#startAtEnd !== this.replica.logStart &&",
  },
  {
    file: `${FOLDER}/policy.ts`,
    find: 'if (expiredTombstones > 0 || sharedEnd > 0) return true;',
    replace: "if (expiredTombstones > 0 || sharedEnd > 0 || MUT('copies-cause-copies')) return true;",
  },
  {
    file: `${FOLDER}/policy.ts`,
    find: 'sharedEnd: remainder.nextOffset',
    replace: "sharedEnd: MUT('erasure-ignores-neighbors') ? 0 : remainder.nextOffset",
  },
  // This second guard would resume the passes whenever the leader's own segment is shared.
  {
    file: `${FOLDER}/compactor.ts`,
    find: '#resumeErasure(): void {',
    replace: "#resumeErasure(): void { if (MUT('erasure-ignores-neighbors')) return;",
  },
  {
    file: `${FOLDER}/tail/table-start.ts`,
    find: 'const { end, passedBytes } =',
    replace: `if (MUT('table-start-before-copies')) {
        tail.update({ tableStart: Math.min(wanted, liveKeys.passEnd) });
        tail.store();
      }
      const { end, passedBytes } =`,
  },
  {
    file: `${FOLDER}/erasure-watch.ts`,
    find: 'match < this.#trimIndex',
    replace: "match < this.#trimIndex && !MUT('stopped-node-not-overdue')",
  },
];
