// Bugs in the checkpoints and output of tasks. test/sim/tasks/bugs.test.ts must find each with its check.
import type { Patch } from './plant.ts';

const JOURNAL = 'src/client/tasks/journal.ts';
const WRITER = 'src/client/tasks/journal-writer.ts';
const LEDGER = 'src/client/tasks/output-ledger.ts';
const STEP_RUN = 'src/client/tasks/step-run.ts';
const HISTORY = 'src/client/tasks/history.ts';
const OUTPUT = 'src/client/tasks/output.ts';
const FORMAT = 'src/wire/groups/task-format.ts';

export const taskBugs: readonly (Patch & { check: string })[] = [
  {
    file: WRITER,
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
    file: WRITER,
    check: 'rerun',
    find: '{ [key]: history.nextOffset }',
    replace: "{ [key]: MUT('mark-is-unconditional') ? Infinity : history.nextOffset }",
  },
  {
    file: WRITER,
    check: 'value',
    find: 'if (!(await this.#tryAppend(records, conditions)))',
    replace: `if (MUT('write-is-unconditional')) for (const key in conditions) conditions[key] = Infinity;
      if (!(await this.#tryAppend(records, conditions)))`,
  },
  {
    file: WRITER,
    check: 'rerun',
    find: 'this.#isStale(this.#confirmedAtMs)',
    replace: "!MUT('frozen-attempt-starts-step') && this.#isStale(this.#confirmedAtMs)",
  },
  {
    file: WRITER,
    check: 'rerun',
    find: 'this.#confirmedAtMs = sentMs; return true;',
    replace:
      "this.#confirmedAtMs = MUT('old-response-confirms') ? this.#store.nowMs() : sentMs; return true;",
  },
  {
    file: JOURNAL,
    check: 'value',
    find: 'chain.length > 1); await this.#writer.written;',
    replace: "chain.length > 1); if (!MUT('step-returns-before-stored')) await this.#writer.written;",
  },
  {
    file: JOURNAL,
    check: 'value',
    find: 'this.#valueOf(fromJson(await call.record) as StepCheckpoint)',
    replace: `((value) => MUT('value-not-decoded') ? { ...value, date: new Date(0) } : value)(
      this.#valueOf(fromJson(await call.record) as StepCheckpoint))`,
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
    file: WRITER,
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
    find: 'await store.read(mark.outputKey, from, Math.min(pageSize, U16_MAX));',
    replace: `await store.read(mark.outputKey, from, Math.min(pageSize, U16_MAX)).catch((error) => {
      if (!MUT('trimmed-output-replayed') || error.code !== 'OFFSET_OUT_OF_RANGE') throw error;
      return { records: [], nextOffset: Infinity };
    });`,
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
    file: WRITER,
    check: 'output',
    find: 'if (step.emitted !== 0)',
    replace: "if (step.emitted !== 0 && !MUT('step-output-not-replayed'))",
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'queueReplay(stored, namesOf(scope))',
    replace: "queueReplay(stored, MUT('replay-forgets-outer-step') ? [] : namesOf(scope))",
  },
  {
    file: HISTORY,
    check: 'output',
    find: 'const step = { name, record, offset, mark, emitted, from, isNested };',
    replace: `const step = { name, record, offset, mark, emitted, from, isNested };
      if (MUT('interrupted-output-replayed')) step.from = records[0].offset;`,
  },
  {
    file: HISTORY,
    check: 'output',
    find: 'outputKeyOf(checkpoint.logUid,',
    replace: "outputKeyOf(MUT('restore-loses-step-output') ? job.logUid : checkpoint.logUid,",
  },
  {
    file: WRITER,
    check: 'output',
    find: 'else if (history.nextSeq > 0)',
    replace: `else if (history.nextSeq > 0 && MUT('retry-without-reset')) this.#ledger.reset();
      else if (history.nextSeq > 0)`,
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'this.#writer.failure ?? step.refusal;',
    replace: "MUT('step-stored-after-failed-emit') ? null : (this.#writer.failure ?? step.refusal);",
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'await this.#writer.written; if (failure !== null)',
    replace: `if (!MUT('done-before-output-stored')) await this.#writer.written;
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
  {
    file: JOURNAL,
    check: 'overlap',
    find: 'thrown !== null && this.#runningSteps > 0',
    replace: "thrown !== null && this.#runningSteps > 0 && !MUT('failed-attempt-does-not-wait')",
  },
  {
    file: JOURNAL,
    check: 'overlap',
    find: "if (this.#phase === 'waiting' &&",
    replace: "if (!MUT('awaited-step-cannot-emit') && this.#phase === 'waiting' &&",
  },
  {
    file: JOURNAL,
    check: 'cut-off',
    find: '(this.#hasReadSignalOutsideSteps || step.mayUseSignal)',
    replace: `((this.#hasReadSignalOutsideSteps && !MUT('signal-outside-steps-ignored')) ||
      (step.mayUseSignal && !MUT('signal-inside-step-ignored')))`,
  },
  {
    file: STEP_RUN,
    check: 'cut-off',
    find: 'this.chain.some((step) => step.#hasReadSignal)',
    replace: "(!MUT('signal-of-outer-step-ignored') && this.chain.some((step) => step.#hasReadSignal))",
  },
  {
    file: WRITER,
    check: 'cancel',
    find: 'this.#isStale(this.#leaseCheckedAtMs)',
    replace: "!MUT('old-cancel-check-trusted') && this.#isStale(this.#leaseCheckedAtMs)",
  },
  {
    file: WRITER,
    check: 'cancel',
    find: 'if (this.#leaseCheck !== null)',
    replace: "if (this.#leaseCheck !== null && !MUT('cancel-check-not-awaited'))",
  },
  {
    file: WRITER,
    check: 'output',
    find: 'if (records.length > 0) return true;',
    replace: "if (records.length > 0) return !MUT('later-output-kept');",
  },
  {
    file: HISTORY,
    check: 'output',
    find: '&& mark.outputKey === outputKey',
    replace: "&& (MUT('output-kept-across-restore') || mark.outputKey === outputKey)",
  },
  {
    file: LEDGER,
    check: 'output',
    find: '&& this.#unaccounted.size === 0',
    replace: "&& (MUT('partial-output-called-complete') || this.#unaccounted.size === 0)",
  },
  {
    file: LEDGER,
    check: 'output',
    find: '&& hasEarlierSteps',
    replace: "&& (MUT('missing-output-called-complete') || hasEarlierSteps)",
  },
  {
    file: LEDGER,
    check: 'output',
    find: 'this.#hasReset ? await this.dropUnreplayed()',
    replace: "this.#hasReset ? (MUT('new-value-follows-unreplayed-step') ? [] : await this.dropUnreplayed())",
  },
  {
    file: JOURNAL,
    check: 'output',
    find: 'thrown === null && failure === null',
    replace: "thrown === null && failure === null && !MUT('skipped-step-stays-in-output')",
  },
  {
    file: HISTORY,
    check: 'cost',
    find: 'unread + 1;',
    replace: "MUT('retry-reads-all-later-output') ? Infinity : unread + 1;",
  },
];
