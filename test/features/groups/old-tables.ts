// Produces the group tables of earlier releases, which lack some of the UPGRADE changes.
import { GroupChangeType } from '../../../src/replica/modules/groups/group-changes.ts';
import { GROUPS } from '../../../src/replica/modules/groups/groups.ts';
import { ModuleWrites } from '../../../src/replica/modules/writes.ts';

/** The first change type that each active version lacks. */
const FIRST_UNKNOWN_TYPES = {
  2: GroupChangeType.UPGRADE,
  3: GroupChangeType.UPGRADE_V4,
  4: GroupChangeType.UPGRADE_V5,
} as const;

/** Makes all leaders in this process omit the changes that `version` lacks, until the returned function is called. */
export function writeGroupsAtVersion(version: keyof typeof FIRST_UNKNOWN_TYPES): () => void {
  const { stage } = ModuleWrites.prototype;
  ModuleWrites.prototype.stage = function (module, change): void {
    const isUnknown = module === GROUPS && change.type >= FIRST_UNKNOWN_TYPES[version];
    if (!isUnknown) stage.call(this, module, change);
  };
  return () => {
    ModuleWrites.prototype.stage = stage;
  };
}
