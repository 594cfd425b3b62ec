// Shows the source's positions in a plain mirror. They come from its description, or from a source that has none.
//
// Invariant: drop-read never deletes a record here that a reader of the source still needs.
import { COPIED_POSITIONS } from '../../replica/modules/mirror.ts';
import { assert } from '../../wire/assert.ts';
import { NONE } from '../../wire/limits.ts';
import { MirrorRole, SOURCE_READERS } from '../../wire/operations/mirrors.ts';
import type { Copy } from './copy.ts';
import type { SourceLog } from './source.ts';

interface Position {
  readonly name: string;
  readonly offset: number;
}

/** For a source without a description. `own` is the mirror's position there, which is not copied. */
export async function copyPositions(copy: Copy, source: SourceLog, own: string | null): Promise<void> {
  const listed = (await source.positions()).filter(({ name }) => name !== own);
  if (!copy.replica.overlay.stream.rules.dropRead) return store(copy, listed);
  // Groups and forwards have no position.
  const needed = (await source.role())?.neededOffset ?? (await neededByOlderSource(copy, source, listed));
  const offsets = [needed, listed.find(({ name }) => name === SOURCE_READERS)?.offset ?? NONE];
  const offset = Math.min(...offsets.filter((one) => one !== NONE));
  const others = listed.filter(({ name }) => name !== SOURCE_READERS);
  store(copy, offset === Infinity ? others : [{ name: SOURCE_READERS, offset }, ...others]);
}

/**
 * A source without a role (`SourceLog.role`) does not report its groups and forwards, but has deleted nothing that they
 * need. It may also have deleted records that nobody has read, so the mirror keeps all records until it has a
 * reader.
 */
async function neededByOlderSource(
  copy: Copy,
  source: SourceLog,
  listed: readonly Position[],
): Promise<number> {
  const { logStart } = await source.range();
  const { positions, modules } = copy.replica.state;
  // A copied position that the source no longer lists is about to be deleted.
  const copied = copy.replica.modules.view(COPIED_POSITIONS).names;
  const hasLocalPosition = positions.list().some(({ name }) => !copied.has(name));
  if (listed.length > 0 || hasLocalPosition || modules.lowestOffset !== Infinity) return logStart;
  const { sourceBase, localBase } = copy.progress;
  return Math.max(0, sourceBase + copy.replica.overlay.logStart - localBase);
}

/** Translates a reader's offset in the source. The result is at most the mirror's end. */
export function localOffsetOf(copy: Copy, offset: number): number {
  const { next, sourceBase, localBase, isTable } = copy.progress;
  const { logStart, nextOffset } = copy.replica.overlay;
  // The place of an offset in a table or before the last jump is unknown, so its reader starts over.
  const local = isTable || offset < sourceBase ? logStart : localBase + Math.min(offset, next) - sourceBase;
  return Math.min(local, nextOffset);
}

function store(copy: Copy, listed: readonly Position[]): void {
  storePositions(
    copy,
    listed.map(({ name, offset }) => ({ name, offset: localOffsetOf(copy, offset) })),
  );
}

/** Makes the copied positions equal to `wanted`, except for those that a local client has written. */
export function storePositions(copy: Copy, wanted: readonly Position[]): void {
  const { modules, overlay, writes, state } = copy.replica;
  assert(copy.progress.role === MirrorRole.MIRROR, 'only a mirror copies positions');
  const { names } = modules.view(COPIED_POSITIONS);
  const { dropRead } = overlay.stream.rules;
  // An added partition has a position at 0 for each reader of its topic, including the local ones.
  const deleted = new Set([...names].filter((name) => !dropRead || overlay.positions.get(name) !== 0));
  if (names.has(SOURCE_READERS)) deleted.add(SOURCE_READERS);
  for (const { name, offset: local } of wanted) {
    deleted.delete(name);
    const current = overlay.positions.get(name);
    const mayWrite = current === NONE ? overlay.positions.size < state.positions.limit : names.has(name);
    if (!mayWrite || current === local) continue;
    // A position that lets drop-read delete records is how a full disk gets room.
    if (!copy.hasRoomForEntry && !(dropRead && local > current)) continue;
    if (!names.has(name)) modules.stage(COPIED_POSITIONS, { name, isCopied: 1 });
    writes.stagePosition(name, local);
  }
  for (const name of deleted) writes.stagePosition(name, NONE);
  writes.flushPositions();
  for (const name of deleted) modules.stage(COPIED_POSITIONS, { name, isCopied: 0 });
}
