// `standing.json`: a data directory's note that it must not ack records. Without it, a node that was sent away
// would ack again at its next start, if no other node reaches it then.
import { type Disk, readWholeFile, replaceFile, unlinkIfThere } from '../index/disk.ts';

const PATH = 'standing.json';
const BYTES_MAX = 64 * 1024;

/** Why a node is out of service for good. */
export interface Retirement {
  readonly state: 'gave-way' | 'superseded' | 'removed';
  /** Where it was then. Clients of the cluster come to that address, so nothing is served there. */
  readonly address: string;
  /** A node of the cluster that goes on. */
  readonly peer: string;
}

/** `restored`: it has to listen for its former cluster first. `damaged`: the note cannot be read. */
export type StandingNote = Retirement | { readonly state: 'restored' } | { readonly state: 'damaged' };

/** Null when there is none. Rejects with DiskError. */
export async function readStanding(disk: Disk): Promise<StandingNote | null> {
  if (!(await disk.exists(PATH))) return null;
  const text = (await readWholeFile(disk, PATH, BYTES_MAX)).toString();
  try {
    const { state, address, peer } = JSON.parse(text) ?? {};
    if (state === 'restored') return { state };
    const isRetirement = ['gave-way', 'superseded', 'removed'].includes(state);
    if (isRetirement && typeof address === 'string' && typeof peer === 'string') {
      return { state, address, peer };
    }
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
  }
  return { state: 'damaged' };
}

/** Null removes the note. Rejects with DiskError. */
export async function keepStanding(disk: Disk, note: StandingNote | null): Promise<void> {
  if (note !== null) return replaceFile(disk, PATH, Buffer.from(`${JSON.stringify(note)}\n`));
  await unlinkIfThere(disk, PATH);
  await disk.syncDirectory('');
}

/** What happened and what to do about it, for people. */
export function explainStanding(note: StandingNote): string {
  if (note.state === 'restored') {
    return 'it was restored from a backup, and first listens whether a running cluster expects it here';
  }
  if (note.state === 'damaged') {
    return (
      `${PATH} is damaged, so this node may have been removed and takes no writes. ` +
      'To rejoin, start it with an empty --data-dir; to go on with its files, see sidelog recover'
    );
  }
  const causes = {
    'gave-way': `this node gave way to a running cluster that expects another node at ${note.address}`,
    superseded:
      `this node gave way, because ${note.peer} was recovered into a new cluster, ` +
      'which may lack acknowledged records that this directory has',
    removed: 'this node was removed from its cluster, or replaced',
  };
  return (
    `${causes[note.state]}. It takes no writes and keeps its files: to read them, start it at another ` +
    `address. To rejoin, start it with another, empty --data-dir and --join ${note.peer}`
  );
}
