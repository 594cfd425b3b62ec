// Damages the log of a simulated node, and accepts the loss as `sidelog verify --accept-loss` does.
import { acceptLossOf, findLogs } from '../../../src/node/offline.ts';
import { World } from '../../replica/support.ts';
import { preview } from '../../sim/remedies/commands.ts';
import { type StoredEntry, type StoredLog, storedLogs } from '../../sim/remedies/stored-log.ts';
import type { SimDisk } from '../../support/sim-disk.ts';

export function storedLog({ disk }: World, name: string): StoredLog {
  return storedLogs(disk).find((log) => log.name === name)!;
}

export function destroy(disk: SimDisk, entries: readonly StoredEntry[]): void {
  for (const { path, start } of entries) disk.corrupt(path, start + 8);
}

/** Stops the node, applies the damage and the remedy, and starts a new node. `effects` receives the announcements. */
export async function acceptDamage(
  world: World,
  damage: (disk: SimDisk) => void,
  effects: string[] = [],
): Promise<World> {
  const { disk, clock, config } = world;
  await world.stop();
  damage(disk);
  effects.push(...[...(await preview(disk)).values()].flat());
  for (const found of await findLogs(disk)) await acceptLossOf(found, disk, async () => {});
  return World.start({ ...config, createDefault: false, disk, clock });
}

/** Destroys the last batch that has this value. */
export function acceptLossOfValue(
  world: World,
  log: string,
  value: string,
  effects: string[] = [],
): Promise<World> {
  const hasValue = ({ records }: StoredEntry): boolean =>
    records.some((record) => String(record.value) === value);
  return acceptDamage(
    world,
    (disk) => destroy(disk, [storedLog(world, log).entries.findLast(hasValue)!]),
    effects,
  );
}
