// The limits on the size of one group, and on the memory of all groups.

export const GROUP_SIZE_MAX = 1024 * 1024;
/** Beyond `totalSizeMax`, this share of it is reserved for the identities that use at most `SMALL_SHARE` of it. */
const RESERVE_SHARE = 1 / 4;
const SMALL_SHARE = 1 / 32;

export interface GroupLimits {
  readonly membersPerGroupMax: number;
  /** The limits on the size of one group's record, and on the sum of all. */
  readonly groupSizeMax: number;
  readonly totalSizeMax: number;
}

/** A change that an identity asks for in one group. */
export interface Growth {
  readonly memberCount: number;
  readonly size: number;
  /** The next three are from before the change. */
  readonly formerSize: number;
  readonly totalSize: number;
  sizeOfIdentity(): number;
}

/** Returns why the change is refused, or null. */
export function faultOfGrowth(
  { membersPerGroupMax, groupSizeMax, totalSizeMax }: GroupLimits,
  { memberCount, size, formerSize, totalSize, sizeOfIdentity }: Growth,
): string | null {
  if (memberCount > membersPerGroupMax) return `a group must have at most ${membersPerGroupMax} members`;
  const added = size - formerSize;
  if (added <= 0) return null;
  if (size > groupSizeMax)
    return `the members, topics and assignments of a group must fit ${groupSizeMax} bytes: split the group`;
  const excess = totalSize + added - totalSizeMax;
  if (excess <= 0) return null;
  if (excess <= RESERVE_SHARE * totalSizeMax && sizeOfIdentity() + added <= SMALL_SHARE * totalSizeMax)
    return null;
  return 'the members of all groups have used up their memory: stop some of them, or raise --memory-budget';
}
