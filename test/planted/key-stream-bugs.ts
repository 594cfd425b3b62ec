// Planted bugs in streams under a key. The simulation runs of `--key-streams` must find every one.
import type { Patch } from './plant.ts';

const FOLDER = 'src/features/key-streams';

export const keyStreamBugs: readonly Patch[] = [
  {
    file: `${FOLDER}/page.ts`,
    find: 'change.previousEnd !== nextOffset',
    replace: "change.previousEnd !== nextOffset && !MUT('stream-read-skips-trimmed-records')",
  },
  {
    file: `${FOLDER}/stream-log.ts`,
    find: "key.toString('latin1')",
    replace: "(MUT('stream-cache-mixes-keys') ? '' : key.toString('latin1'))",
  },
  {
    file: `${FOLDER}/read.ts`,
    find: 'const request = this.#request;',
    replace: `const restarts = MUT('stream-offset-survives-deletion') && this.#request.from === ReadFrom.OFFSET;
      const request = restarts ? { ...this.#request, id, offset: Math.max(start, this.#request.offset) } : this.#request;`,
  },
  {
    file: `${FOLDER}/write.ts`,
    find: 'this.#append(encodeDeletion(key), null);',
    replace: "this.#append(encodeDeletion(key), MUT('deleted-stream-stays-cached') ? old : null);",
  },
  {
    file: `${FOLDER}/format.ts`,
    find: 'stream.closed ? FLAG_CLOSED',
    replace: "stream.closed && !MUT('stream-close-not-stored') ? FLAG_CLOSED",
  },
  {
    file: `${FOLDER}/write.ts`,
    find: '!stream.hasDisplaced',
    replace:
      "!stream.hasDisplaced || (MUT('displaced-producer-forgotten') && this.#request.note.producer.seq === 0)",
  },
  {
    file: `${FOLDER}/stream-log.ts`,
    find: 'return found.searchedTo >= end;',
    replace: "return found.searchedTo >= end || (MUT('stream-cache-not-checked') && found.value !== null);",
  },
  {
    file: `${FOLDER}/write.ts`,
    find: 'modules.committed(this.#deadlineMs)',
    replace: "(MUT('stream-ack-before-commit') ? Promise.resolve() : modules.committed(this.#deadlineMs))",
  },
  {
    file: `${FOLDER}/read.ts`,
    find: 'this.#renews && isRenewalDue',
    replace: "(this.#renews || MUT('link-renews-stream')) && isRenewalDue",
  },
];
