// `sidelog dump FILE`: the content of a file of a data directory, one JSON line per element. It is for people
// who look into damage: it changes nothing, takes no lock, and reads as far as the file can be understood.
import { existsSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { DiskError } from '../../index/disk.ts';
import { NodeDisk } from '../../segment/disk/node-disk.ts';
import { JournalOverlay } from '../../segment/write-journal/overlay.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, ExitCode } from '../command.ts';
import { dumpIndex, dumpJournal, dumpSegment, dumpSnapshot, dumpWriteJournal } from './dump-files.ts';
import { isStdoutGone, writeStdout } from '../output/stdout.ts';

/** Prints a line; waits when stdout is slow. */
export type Emit = (line: object) => Promise<void> | null;

/** Ends a dump that nobody reads any more. */
class ReaderLeft extends Error {}

/** Returns whether everything up to the durable end could be understood. */
type Dump = (disk: NodeDisk, name: string, emit: Emit) => Promise<boolean>;

const KINDS: readonly { readonly pattern: RegExp; readonly dump: Dump }[] = [
  { pattern: /^\d{20}\.seg$/, dump: dumpReplayedSegment },
  { pattern: /^\d{20}\.idx$/, dump: dumpIndex },
  { pattern: /^snapshot-\d{20}(\.damaged)?$/, dump: dumpSnapshot },
  { pattern: /^raft-state\.[ab]$/, dump: dumpJournal },
  { pattern: /^write-journal\.[ab]$/, dump: dumpWriteJournal },
];

/** A segment is in logs/UID/GENERATION of its data directory, whose write journal may have its latest batches. */
function dumpReplayedSegment(folder: NodeDisk, name: string, emit: Emit): Promise<boolean> {
  const root = new NodeDisk(join(folder.root, '..', '..', '..'), 'heap');
  return dumpSegment(new JournalOverlay(folder, root), name, emit);
}

export const dumpCommand: Command = {
  name: 'dump',
  operands: 'FILE',
  summary: 'print the content of a file of the data directory',
  arity: [1, 1],
  options: {},
  details: `FILE is a segment (*.seg), an index (*.idx), a snapshot (snapshot-*), a raft-state file or a write-journal
file. Prints a JSON line for the head, the marks and each batch, entry or record, with its position in the file.
A segment is shown as it would be after a replay of the write journal. Exits 1 if something is invalid.
(node.json, log.json and CURRENT are text.)`,
  run: ({ operands }) => dump(operands[0]!),
};

async function dump(path: string): Promise<ExitCode> {
  if (!existsSync(path) || !statSync(path).isFile()) throw new CliError(`${path}: there is no such file`, Exit.usage);
  const name = basename(path);
  const kind = KINDS.find(({ pattern }) => pattern.test(name));
  if (kind === undefined) {
    const kinds = 'a segment, an index, a snapshot, a raft-state file or a write-journal file';
    throw new CliError(`${path}: the name is none of ${kinds}`, Exit.usage);
  }
  const emit: Emit = (line) => {
    if (isStdoutGone()) throw new ReaderLeft();
    return writeStdout(`${JSON.stringify(line)}\n`);
  };
  try {
    return (await kind.dump(new NodeDisk(dirname(path), 'heap'), name, emit)) ? Exit.ok : Exit.failed;
  } catch (error) {
    // As in `sidelog dump FILE | head`.
    if (error instanceof ReaderLeft) return Exit.ok;
    if (error instanceof DiskError) throw new CliError(`${path}: ${error.message}`, Exit.failed, { cause: error });
    throw error;
  }
}
