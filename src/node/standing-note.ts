// `standing.json` marks a data directory that must not acknowledge records. Without it, a retired node would
// acknowledge records again after a restart, unless another node happened to reach it.
import { type Disk, readWholeFile, replaceFile, unlinkIfThere } from '../index/disk.ts';
import { tryOr } from '../wire/errors.ts';

const PATH = 'standing.json';
const BYTES_MAX = 64 * 1024;

/** Why a node is permanently out of service. */
export interface Retirement {
  readonly state: 'gave-way' | 'superseded' | 'removed';
  /**
   * The node's address when it was retired. The cluster's clients connect to that address, so the node serves
   * nothing there.
   */
  readonly address: string;
  /** A node of the surviving cluster. */
  readonly peer: string;
}

/**
 * `restored` means that the node must first listen for its former cluster. `damaged` means that the note
 * cannot be parsed.
 */
export type StandingNote = Retirement | { readonly state: 'restored' } | { readonly state: 'damaged' };

/** Resolves with null if there is no note. Rejects with DiskError. */
export async function readStanding(disk: Disk): Promise<StandingNote | null> {
  if (!(await disk.exists(PATH))) return null;
  const text = (await readWholeFile(disk, PATH, BYTES_MAX)).toString();
  const { state, address, peer } = tryOr(() => JSON.parse(text), null, SyntaxError) ?? {};
  if (state === 'restored') return { state };
  const isRetirement = ['gave-way', 'superseded', 'removed'].includes(state);
  if (isRetirement && typeof address === 'string' && typeof peer === 'string') {
    return { state, address, peer };
  }
  return { state: 'damaged' };
}

/** Stores the note, or removes it if `note` is null. Rejects with DiskError. */
export async function keepStanding(disk: Disk, note: StandingNote | null): Promise<void> {
  if (note !== null) return replaceFile(disk, PATH, Buffer.from(`${JSON.stringify(note)}\n`));
  await unlinkIfThere(disk, PATH);
  await disk.syncDirectory('');
}

/** Returns a message that tells the operator what happened and what to do. */
export function explainStanding(note: StandingNote): string {
  if (note.state === 'restored') {
    return 'it was restored from a backup, and is checking whether a running cluster expects another node at this address';
  }
  if (note.state === 'damaged') {
    return (
      `${PATH} is damaged, so this node may have been removed and accepts no writes. ` +
      'To rejoin, start it with an empty --data-dir; to continue with its files, see sidelog recover'
    );
  }
  const causes = {
    'gave-way': `this node has retired, because a running cluster expects another node at ${note.address}`,
    superseded:
      `this node has retired, because ${note.peer} was recovered into a new cluster, ` +
      'which may lack acknowledged records that this directory has',
    removed: 'this node was removed from its cluster, or replaced',
  };
  return (
    `${causes[note.state]}. It accepts no writes and keeps its files: to read them, start it at another ` +
    `address. To rejoin, start it with another, empty --data-dir and --join ${note.peer}`
  );
}
