// The state modules of a mirror (features/mirrors/): the mark that refuses local appends, the progress in the source,
// and the names of the positions that were copied from there.
import type { Reader, Writer } from '../../wire/bytes.ts';
import { oneOf, str, struct, u8, u64, u64OrNone, type Values } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import { MirrorRole } from '../../wire/operations/mirrors.ts';
import { NEEDS_SOFT_POSITIONS } from '../../wire/operations/soft-positions.ts';
import type { LogReplica } from '../replica.ts';
import type { ModuleState, StateModule } from './module.ts';
import { currentOf, type ModuleViews, wholeModule } from './whole-state.ts';

const progressCodec = struct({
  role: oneOf(MirrorRole.MIRROR, MirrorRole.PROMOTED),
  /** In hex. It is empty before the first contact, and once the log with that uid is known to have lost records. */
  sourceUid: str,
  isTable: u8,
  /** The next offset in the source, and the source's append time of the last record that was read. */
  next: u64,
  lastTime: u64,
  /** `next` and the local end when the mirror last jumped to another offset in the source. */
  sourceBase: u64,
  localBase: u64,
  /** The source's offset at which the load of a table is complete, or NONE outside a load. */
  loadEnd: u64OrNone,
  /** The number of records that the mirror has missed, and the Unix time at which that number last rose. */
  lost: u64,
  lostMs: u64,
  /** A Unix time at which the mirror had every record, or 0. */
  currentMs: u64,
});
export type Progress = Readonly<Values<typeof progressCodec>>;

export const MIRROR = wholeModule<Progress>(24, 8, progressCodec);

/** The id under which a mirror has its soft position at the source. */
export const MIRROR_ID = wholeModule(45, NEEDS_SOFT_POSITIONS.version, struct({ id: str }));

export const NO_PROGRESS: Progress = {
  role: MirrorRole.MIRROR,
  sourceUid: '',
  isTable: 0,
  next: 0,
  lastTime: 0,
  sourceBase: 0,
  localBase: 0,
  loadEnd: NONE,
  lost: 0,
  lostMs: 0,
  currentMs: 0,
};

export function roleOf(modules: ModuleViews): MirrorRole {
  return currentOf(modules, MIRROR)?.role ?? MirrorRole.NONE;
}

/**
 * Whether a mirror's table is incomplete, which includes the time before its first contact. Returns undefined for a
 * log that is not a mirror.
 */
export function isMirrorLoading({ state, context, descriptor }: LogReplica): boolean | undefined {
  const { modules, nextOffset } = state;
  const progress = currentOf(modules, MIRROR);
  if (progress === null) return (nextOffset === 0 && context.isNamedByMirror?.(descriptor)) || undefined;
  if (progress.role === MirrorRole.PROMOTED) return undefined;
  return progress.loadEnd !== NONE || (progress.sourceUid === '' && nextOffset === 0);
}

const ownership = struct({ name: str, isCopied: u8 });
type Ownership = Values<typeof ownership>;

/** A name is added before the first copy of its position, and removed before a local client's write. */
class CopiedPositions implements ModuleState<Ownership> {
  readonly names = new Set<string>();

  get isEmpty(): boolean {
    return this.names.size === 0;
  }

  apply({ name, isCopied }: Ownership): void {
    if (isCopied) this.names.add(name);
    else this.names.delete(name);
  }

  write(w: Writer): void {
    w.u32(this.names.size);
    for (const name of [...this.names].sort()) w.str(name);
  }

  read(r: Reader): void {
    for (let left = r.u32('names'); left > 0; left--) this.names.add(r.str('name'));
  }
}

export const COPIED_POSITIONS: StateModule<CopiedPositions, Ownership> = {
  id: 25,
  activeVersion: 8,
  codec: ownership,
  create: () => new CopiedPositions(),
};
