// Tells a backup of a cluster node what the node's server has stored about its replicas (sync-note.ts).
import type { Disk } from '../../index/disk.ts';
import { DiskError } from '../../index/disk.ts';
import { ignoreError } from '../../wire/errors.ts';
import { findIdentity, IdentityError, type NodeIdentity } from '../identity.ts';
import { readStanding } from '../standing-note.ts';
import type { Gap } from './copies.ts';
import type { CopyFacts } from './copy-facts.ts';
import type { BackupPorts, Patience } from './patience.ts';
import { readSyncNote, stalenessOf, type SyncNote } from './sync-note.ts';

export const NO_SYNC_NOTE =
  'the backup cannot check whether this node is in sync, which release 0.10 and earlier do not record';

export function identityOf(source: Disk): Promise<NodeIdentity | null> {
  return findIdentity(source).catch(ignoreError([IdentityError, DiskError], null));
}

/** Resolves with null if the node's latest startup has stored no note. */
export async function currentSyncNote(source: Disk): Promise<SyncNote | null> {
  const note = await readSyncNote(source);
  return note?.start === (await identityOf(source))?.starts.at(-1) ? note : null;
}

/** Waits for a running node that is catching up. Resolves with the reason why its data is stale, or ''. */
export async function awaitSync({ source, wallMs }: BackupPorts, patience: Patience): Promise<string> {
  for (;;) {
    const note = await currentSyncNote(source);
    if (note === null) return '';
    const mayCatchUp = !note.isStopped && note.problem !== '' && (await retirementOf(source)) === '';
    if (!mayCatchUp || !patience.awaits('lag')) return stalenessOf(note, wallMs?.() ?? 0);
    await patience.pause(note.problem);
  }
}

/** Resolves with the reason why the node is out of service, or ''. Rejects with DiskError. */
export async function retirementOf(source: Disk): Promise<string> {
  const note = await readStanding(source);
  if (note === null || note.state === 'restored') return '';
  return 'this node is out of service, because it was removed, replaced or fenced';
}

/**
 * Returns a gap if a copy has progress that the server had not seen when it last confirmed its replicas. Another
 * replica may then lack the records that a consumer appended before it stored that progress.
 */
export function progressGap(note: SyncNote | null, copies: readonly CopyFacts[]): Gap | null {
  if (note === null) return { kind: 'unchecked', uid: null, message: NO_SYNC_NOTE };
  const ends = new Map(note.ends.map(({ uid, index }) => [uid, index]));
  const unconfirmed = copies.filter(({ descriptor, progress }) => {
    const end = ends.get(descriptor.uid);
    // The server does not know where a closed log ends.
    return (
      progress !== null && (end === undefined ? progress.timeMs >= note.checkedMs : progress.index > end)
    );
  });
  const open = unconfirmed.find(({ descriptor }) => ends.has(descriptor.uid));
  const copy = open ?? unconfirmed[0];
  if (copy === undefined) return null;
  const message = `this node's replicas may lack records that the consumers of log "${copy.descriptor.name}" have appended`;
  if (note.isStopped) return { kind: 'unchecked', uid: null, message };
  return { kind: open === undefined && note.problem === '' ? 'doubt' : 'lag', uid: null, message };
}
