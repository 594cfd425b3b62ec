// Planted bugs in the write journal. The simulation runs of `--journal` must find every one.
import type { Patch } from './plant.ts';

const FOLDER = 'src/segment/write-journal';
const WRITER = 'src/segment/segment-writer.ts';
const SETUP = 'src/node/write-journal/setup.ts';

/** The bug skips a statement. */
function skipped(file: string, bug: string, statement: string, before = '', after = ''): Patch {
  return {
    file,
    find: `${before} ${statement} ${after}`.trim(),
    replace: `${before} if (!MUT('${bug}')) { ${statement} } ${after}`,
  };
}

export const journalBugs: readonly Patch[] = [
  skipped(`${FOLDER}/files.ts`, 'journal-frame-not-synced', 'await active.file.sync();'),
  {
    file: `${FOLDER}/replay.ts`,
    find: 'const isComplete = await writeAndSync(file, plan.batches);',
    replace: `let isComplete = true;
      if (MUT('replay-skips-segment-sync')) {
        for (const { position, bytes } of plan.batches) await file.write(bytes, 0, bytes.length, position);
      } else if (!MUT('journal-not-replayed')) isComplete = await writeAndSync(file, plan.batches);`,
  },
  skipped(
    WRITER,
    'checkpoint-skips-segment-sync',
    'if (segment.synced.index < segment.end.index) await this.#sync(segment.file!);',
  ),
  {
    file: WRITER,
    find: 'await this.#sync(segment.file!); this.#member!.noteSettled(',
    replace: `if (!(mayStay && MUT('checkpoint-skips-mark-sync'))) await this.#sync(segment.file!);
      this.#member!.noteSettled(`,
  },
  {
    file: `${FOLDER}/replay.ts`,
    find: 'const last = missing.at(-1);',
    replace: "const last = MUT('replay-keeps-old-mark') ? undefined : missing.at(-1);",
  },
  {
    file: `${FOLDER}/journal.ts`,
    find: 'member: ++this.#lastMember',
    replace:
      "member: MUT('member-number-reused') ? (member.first ??= ++this.#lastMember) : ++this.#lastMember",
  },
  skipped(
    'src/segment/truncate.ts',
    'truncation-keeps-copies',
    'segment.leaveJournal();',
    'segment.forgetAfter(end.index);',
  ),
  {
    file: `${FOLDER}/member.ts`,
    find: 'return isContinuous &&',
    replace: "return (isContinuous || MUT('journaled-after-unsynced-bytes')) &&",
  },
  skipped(`${FOLDER}/member.ts`, 'failed-log-loses-copies', 'this.#journal.keepFor(this.segment.path);'),
  {
    file: 'src/node/write-journal/startup-replay.ts',
    find: "if (failure !== '') return",
    replace: `if (MUT('failed-replay-removes-journal')) return removeWriteJournal(disk).then(() => null);
      if (failure !== '') return`,
  },
  {
    file: 'src/segment/recovery/recovery.ts',
    find: 'if (!needsJournal(decoded.mark)) return read;',
    replace: `if (needsJournal(decoded.mark) && MUT('reopened-without-copies')) {
        segment.leaveJournal();
        decoded.mark.tag = segment.tag;
      }
      if (!needsJournal(decoded.mark)) return read;`,
  },
  {
    file: `${FOLDER}/contents.ts`,
    find: 'gap <= first.gap ||',
    replace: "(gap <= first.gap && !MUT('corrupt-frame-ends-journal')) ||",
  },
  {
    file: `${FOLDER}/contents.ts`,
    find: 'if (image === null) return `',
    replace: "if (image === null) return MUT('missing-journal-file-ignored') ? '' : `",
  },
  {
    file: `${FOLDER}/files.ts`,
    find: 'await file.sync(); await wipe(file, layout, headerSize(layout), spare.position);',
    replace: `if (!MUT('wiped-before-header')) await file.sync();
      if (!MUT('journal-not-wiped')) await wipe(file, layout, headerSize(layout), spare.position);`,
  },
  {
    file: `${FOLDER}/end.ts`,
    find: 'const end = at + (head === null ?',
    replace: `if (MUT('torn-frame-is-damage') && head !== null) return true;
      const end = at + (head === null ?`,
  },
  {
    file: SETUP,
    find: 'isVersionStored: () =>',
    replace: "isVersionStored: async () => MUT('journal-before-stored-version') ||",
  },
  {
    file: 'src/node/backup/back-up.ts',
    find: 'source: new JournalOverlay(given.source)',
    replace: "source: MUT('backup-ignores-journal') ? given.source : new JournalOverlay(given.source)",
  },
  {
    file: SETUP,
    find: 'if (config.isShared)',
    replace: "if (config.isShared && !MUT('journal-on-shared-disk'))",
  },
];
