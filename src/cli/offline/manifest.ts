// `backup.json`, which `sidelog backup` writes last, and which says where each log of the backup ends.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { readInputFileSync } from '../../files/input-file.ts';
import { ACTIVE_VERSION_MAX } from '../../node/active-version.ts';
import type { BackupPart } from '../../node/backup/combine.ts';
import type { CopiedLog } from '../../node/backup/copy-logs.ts';
import { whyUnfinished } from '../../node/unfinished.ts';
import { messageOf } from '../../segment/damage.ts';
import { tryOr } from '../../wire/errors.ts';
import { CliError, Exit } from '../command.ts';

export const MANIFEST = 'backup.json';
/** In the backup of a cluster node. */
export const CATALOG = 'catalog.json';
export const MANIFEST_SIZE_MAX = 64 * 1024 * 1024;
export const FORMAT = 1;
/** The format of a manifest that has `activeVersion`. Builds that would ignore that field refuse this format. */
export const FORMAT_WITH_VERSION = 2;

export interface Manifest {
  readonly format: number;
  /** When the backup began. It has everything that the node had by then. */
  readonly time: string;
  readonly ofCluster: boolean;
  /** Missing = 1. */
  readonly activeVersion?: number | undefined;
  readonly logs: CopiedLog[];
  /** What is missing or damaged, a line each. */
  readonly faults: string[];
  /** What could not be checked, a line each. Missing in the backups of earlier releases. */
  readonly warnings?: string[];
  /** Why the node may have lacked acknowledged records. Such a backup is still consistent. */
  readonly stale?: string;
  /** What `restore` needs to combine this backup with those of other nodes. Missing in the backups of release 0.10. */
  readonly part?: Pick<BackupPart, 'catalogIndex' | 'damagedUids' | 'isOrdered' | 'isStopped' | 'endedMs'>;
}

/** Throws CliError. */
export function readManifest(folder: string): Manifest {
  const unfinished = whyUnfinished(
    tryOr(() => readdirSync(folder), []),
    folder,
  );
  if (unfinished !== '') throw new CliError(unfinished, Exit.usage);
  try {
    const manifest = JSON.parse(
      readInputFileSync(join(folder, MANIFEST), MANIFEST_SIZE_MAX).toString(),
    ) as Manifest;
    const { format, activeVersion = 1 } = manifest;
    const isKnownVersion = Number.isInteger(activeVersion) && activeVersion <= ACTIVE_VERSION_MAX;
    const isKnown = (format === FORMAT || format === FORMAT_WITH_VERSION) && isKnownVersion;
    if (isKnown && Array.isArray(manifest.faults) && manifest.logs.every(({ logUid }) => logUid))
      return manifest;
    throw new Error(`${MANIFEST} is of another version`);
  } catch (error) {
    throw new CliError(
      `${folder} is no finished backup (${messageOf(error)}): give a folder that "sidelog backup" has made`,
      Exit.usage,
    );
  }
}

/** The better choice than accepting the faults of this backup. Another node may have what a cluster node's backup lacks. */
export function alternativeTo({ part }: Manifest): string {
  return part === undefined
    ? 'use another backup'
    : 'restore it together with the backups of the other nodes';
}
