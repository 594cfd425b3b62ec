// Says what a shorter retention deletes, and which consumers have not read those records, for `sidelog log alter`.
import type { Client, LogAlteration } from '../../client/client.ts';
import { exactDuration, exactSize } from '../../text/units.ts';
import { ErrorCode, hasCode } from '../../wire/errors.ts';
import { isCompacted } from '../compaction/describe.ts';
import { describeNow } from '../operands.ts';
import { counted } from '../output/output.ts';

/** An unread record is in danger if it expires within this time, or has used up half of its time. */
const SOON_MS = 15 * 60_000;

interface Effect {
  /** Describes the records that are deleted at once, or is null if there are none. */
  readonly deletion: string | null;
  /** For each consumer, the unread records that are deleted at once or soon. */
  readonly unread: readonly { readonly name: string; readonly count: number }[];
}

const NO_EFFECT: Effect = { deletion: null, unread: [] };

/** `logs` are the partitions of `log`, or only that log. Returns null if no record is in danger. */
export async function describeRetention(
  client: Client,
  log: string,
  logs: readonly string[],
  changes: LogAlteration,
): Promise<string | null> {
  if (!changes.retainMs && !changes.retainBytes) return null;
  const effects = await Promise.all(logs.map((one) => effectOn(client, one, changes)));
  const deletion = firstOf(effects.map((effect) => effect.deletion));
  const unread = describeUnread(effects);
  if (unread === null) return deletion;
  if (deletion !== null) return `${deletion}; now or soon, it deletes ${unread}`;
  return `--retain-time ${exactDuration(changes.retainMs!)} on log "${log}" soon deletes ${unread}`;
}

/** For a partitioned topic, returns the effect on the first partition that has one, and counts the others. */
export function firstOf(effects: readonly (string | null)[]): string | null {
  const [first = null, ...others] = effects.filter((effect) => effect !== null);
  return others.length === 0
    ? first
    : `${first}; it also affects ${counted(others.length, 'other partition')}`;
}

function describeUnread(effects: readonly Effect[]): string | null {
  const counts = new Map<string, number>();
  for (const { name, count } of effects.flatMap(({ unread }) => unread)) {
    counts.set(name, (counts.get(name) ?? 0) + count);
  }
  const [worst, ...others] = [...counts].sort(([, a], [, b]) => b - a);
  if (worst === undefined) return null;
  const more =
    others.length === 0 ? '' : `, and unread records of ${counted(others.length, 'other consumer')}`;
  return `${counted(worst[1], 'record')} that ${worst[0]} has not read${more}`;
}

/** The count is exact for a limit by age, and an estimate for a limit by size. */
async function effectOn(client: Client, log: string, changes: LogAlteration): Promise<Effect> {
  const now = await describeNow(client, log);
  if (!now.isCurrent) {
    return {
      deletion: `this node cannot say how many records of log "${log}" that deletes, permanently`,
      unread: [],
    };
  }
  const retainMs = ifShorter(changes.retainMs, now.retainMs);
  const retainBytes = ifShorter(changes.retainBytes, now.retainBytes);
  const total = now.committedEnd - now.logStart;
  if (total === 0 || (retainMs === null && retainBytes === null)) return NO_EFFECT;
  const countOlder = async (ageMs: number): Promise<number> =>
    (await client.findOffset(log, Math.max(0, Date.now() - ageMs), { linearizable: false })).offset -
    now.logStart;
  const byAge = retainMs === null ? 0 : await countOlder(retainMs);
  const bySize = retainBytes === null ? 0 : Math.ceil(total * Math.max(0, 1 - retainBytes / now.bytes));
  const gone = Math.min(total, Math.max(byAge, bySize));
  const isEstimate = bySize > byAge;
  const count = `${isEstimate ? 'about ' : ''}${gone.toLocaleString('en')} of the ${total.toLocaleString('en')} records`;
  const limit = isEstimate
    ? `--retain-bytes ${exactSize(retainBytes!)}`
    : `--retain-time ${exactDuration(retainMs ?? 0)}`;
  if (changes.compact === true || (await isCompacted(client, log))) {
    // A compacted log refuses a size limit.
    if (gone <= 0 || changes.retainBytes) return NO_EFFECT;
    const rest = "each key's latest value is kept, and the rest is deleted permanently";
    return { deletion: `${limit} expires ${count} of log "${log}": ${rest}`, unread: [] };
  }
  const inDanger =
    retainMs === null
      ? 0
      : await countOlder(Math.min(Math.floor(retainMs / 2), Math.max(0, retainMs - SOON_MS)));
  return {
    deletion: gone > 0 ? `${limit} deletes ${count} of log "${log}", permanently` : null,
    unread: await unreadIn(client, log, now.logStart, now.logStart + Math.max(gone, inDanger)),
  };
}

/** A soft position is left out, because it does not tell what its reader has read. */
async function unreadIn(client: Client, log: string, start: number, end: number): Promise<Effect['unread']> {
  if (end <= start) return [];
  const orNone = <Row>(listing: Promise<Row[]>): Promise<Row[]> =>
    listing.catch((error: unknown) => (hasCode(error, ErrorCode.FORBIDDEN) ? [] : Promise.reject(error)));
  const [positions, groups, forwards] = await Promise.all([
    orNone(client.positions.list(log)),
    orNone(client.groups.list(log)),
    orNone(client.forwards.list()),
  ]);
  const readers = [
    ...positions
      .filter(({ soft }) => !soft)
      .map(({ name, offset }) => [`consumer "${name}"`, offset] as const),
    ...groups.map(({ group, lowestOffset }) => [`group "${group}"`, lowestOffset] as const),
    ...forwards
      .filter((one) => one.log === log)
      .map(({ name, position }) => [`forward "${name}"`, position] as const),
  ];
  return readers.flatMap(([name, offset]) =>
    offset < end ? { name, count: end - Math.max(start, offset) } : [],
  );
}

/** Returns the new limit if it keeps less than the present one. A limit of 0 keeps everything. */
function ifShorter(limit: number | undefined, present: number): number | null {
  return limit && (present === 0 || limit < present) ? limit : null;
}
