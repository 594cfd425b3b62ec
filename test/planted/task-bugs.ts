// Bugs in the checkpoints and output of tasks. test/sim/tasks/bugs.test.ts must find each with its check.
import type { Patch } from './plant.ts';

const JOURNAL = 'src/client/tasks/journal.ts';
const HISTORY = 'src/client/tasks/history.ts';
const OUTPUT = 'src/client/tasks/output.ts';
const FORMAT = 'src/wire/task-format.ts';

export const taskBugs: readonly (Patch & { check: string })[] = [
  {
    file: JOURNAL,
    check: 'progress',
    find: 'if (history.isSuperseded)',
    replace: "if (history.isSuperseded && !MUT('higher-fence-ignored'))",
  },
  {
    file: HISTORY,
    check: 'progress',
    find: 'checkpoint.logUid === job.logUid &&',
    replace: "(MUT('fence-compared-across-restore') || checkpoint.logUid === job.logUid) &&",
  },
  {
    file: JOURNAL,
    check: 'rerun',
    find: '{ [key]: history.nextOffset }',
    replace: "{ [key]: MUT('mark-is-unconditional') ? Infinity : history.nextOffset }",
  },
  {
    file: JOURNAL,
    check: 'value',
    find: 'if (!(await this.#tryAppend(records, conditions)))',
    replace: `if (MUT('write-is-unconditional')) for (const key in conditions) conditions[key] = Infinity;
      if (!(await this.#tryAppend(records, conditions)))`,
  },
  {
    file: JOURNAL,
    check: 'rerun',
    find: '#mayBeStale(): boolean {',
    replace: "#mayBeStale(): boolean { if (MUT('frozen-attempt-starts-step')) return false;",
  },
  {
    file: JOURNAL,
    check: 'rerun',
    find: 'this.#confirmedAtMs = sentMs; return true;',
    replace:
      "this.#confirmedAtMs = MUT('old-response-confirms') ? this.#store.nowMs() : sentMs; return true;",
  },
  {
    file: JOURNAL,
    check: 'value',
    find: 'await this.#written; return fromJson(json);',
    replace: `if (!MUT('step-returns-before-stored')) await this.#written;
      return MUT('first-value-not-decoded') ? value : fromJson(json);`,
  },
  {
    file: HISTORY,
    check: 'rerun',
    find: 'nextSeq === records.length',
    replace: "(MUT('gap-ignored') || nextSeq === records.length)",
  },
  {
    file: HISTORY,
    check: 'rerun',
    find: 'records.length === 0 &&',
    replace: "!MUT('empty-journal-trusted') && records.length === 0 &&",
  },
  {
    file: JOURNAL,
    check: 'rerun',
    find: 'seq: history.nextSeq,',
    replace: "seq: MUT('mark-hides-expiry') && !history.isComplete ? 0 : history.nextSeq,",
  },
  {
    file: HISTORY,
    check: 'progress',
    find: 'store.hasExpired(job.appendTime)',
    replace: "store.hasExpired(MUT('any-trim-expires-job') ? -Infinity : job.appendTime)",
  },
  {
    file: HISTORY,
    check: 'output',
    find: 'if (logStart > firstOffset)',
    replace: "if (logStart > firstOffset && !MUT('trimmed-output-replayed'))",
  },
  {
    file: FORMAT,
    check: 'value',
    find: 'appendTime: number): string {',
    replace: "appendTime: number): string { if (MUT('checkpoints-ignore-append-time')) appendTime = 0;",
  },
  {
    file: JOURNAL,
    check: 'key',
    find: 'const job = this.#job;',
    replace: `const job = { ...this.#job };
      if (MUT('key-changes-at-restore')) job.queue += job.logUid;
      if (MUT('key-ignores-append-time')) job.appendTime = 0;`,
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'of stored.output)',
    replace: "of MUT('step-output-not-replayed') ? [] : stored.output)",
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'this.#queueOutput(json, outer)',
    replace: "this.#queueOutput(json, MUT('replay-forgets-outer-step') ? [] : outer)",
  },
  {
    file: HISTORY,
    check: 'output',
    find: 'offset > step.markOffset',
    replace: "(MUT('interrupted-output-replayed') || offset > step.markOffset)",
  },
  {
    file: HISTORY,
    check: 'output',
    find: 'outputKeyOf(checkpoint.logUid,',
    replace: "outputKeyOf(MUT('restore-loses-step-output') ? job.logUid : checkpoint.logUid,",
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'if (history.nextSeq > 0)',
    replace: `if (history.nextSeq > 0 && MUT('retry-without-reset')) this.#hasReset = true;
      else if (history.nextSeq > 0)`,
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'if (this.#failure !== null) throw this.#failure; const json',
    replace: `if (this.#failure !== null && !MUT('step-stored-after-failed-emit')) throw this.#failure;
      const json`,
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'await this.#written; if (failure !== null)',
    replace: `if (!MUT('done-before-output-stored')) await this.#written;
      if (failure !== null && !MUT('caught-failure-is-done'))`,
  },
  {
    file: OUTPUT,
    check: 'output',
    find: 'linearizable: true',
    replace: "linearizable: !MUT('reader-ends-on-stale-replica')",
  },
  {
    file: OUTPUT,
    check: 'output',
    find: '#hasReset = false;',
    replace: "#hasReset = MUT('reader-accepts-trimmed-output');",
  },
];
