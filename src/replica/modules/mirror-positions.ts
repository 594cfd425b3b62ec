// The state module that names the positions which mirrors keep at this log. Other mirrors are not told when they move,
// because the traffic of a fleet would then grow with the square of its size.
//
// Invariant: each name is that of an existing position.
import { type Reader, readList, type Writer, writeList } from '../../wire/bytes.ts';
import { str, struct, type Values } from '../../wire/layout.ts';
import { NONE } from '../../wire/limits.ts';
import { NEEDS_DESCRIPTION } from '../../wire/operations/mirror-readers.ts';
import type { LogReplica } from '../replica.ts';
import type { ModuleState, StateModule } from './module.ts';

const markCodec = struct({ name: str });
type Mark = Values<typeof markCodec>;

class MirrorPositions implements ModuleState<Mark> {
  readonly names = new Set<string>();

  get isEmpty(): boolean {
    return this.names.size === 0;
  }

  apply({ name }: Mark): void {
    this.names.add(name);
  }

  positionsUpdated(updates: readonly { readonly name: string; readonly offset: number }[]): void {
    for (const { name, offset } of updates) if (offset === NONE) this.names.delete(name);
  }

  write(w: Writer): void {
    writeList(w, [...this.names].sort(), (writer, name) => markCodec.write(writer, { name }));
  }

  read(r: Reader): void {
    for (const mark of readList(r, 'names', markCodec.read)) this.apply(mark);
  }
}

export const MIRROR_POSITIONS: StateModule<MirrorPositions, Mark> = {
  id: 48,
  activeVersion: NEEDS_DESCRIPTION.version,
  codec: markCodec,
  create: (): MirrorPositions => new MirrorPositions(),
};

/** Does nothing unless the position exists. The replica must accept writes. */
export function markMirrorPosition({ modules, overlay, writes }: LogReplica, name: string): void {
  writes.flushPositions();
  if (overlay.positions.get(name) !== NONE && !modules.view(MIRROR_POSITIONS).names.has(name))
    modules.stage(MIRROR_POSITIONS, { name });
}
