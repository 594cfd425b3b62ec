// Finds consumer groups below active version 7. A group is then not stored anywhere: it consists of the positions with
// its name and of its members, so a survey asks the leader of every log that the client may consume.
import { ErrorCode, nullIf } from '../../wire/errors.ts';
import { KAFKA_GROUPS, type LeaseHolder } from '../../wire/operations/consumers.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { KafkaCode, KafkaRefusal } from '../protocol/errors.ts';
import { mapLimited } from '../requests/api.ts';
import { visibleLogs } from '../requests/metadata.ts';
import { findPositionName } from './names.ts';

/** The positions and members that one survey collects. */
export const FINDINGS_MAX = 100_000;
/** A log that fails with one of these codes is left out, because retrying would not help. */
const SKIPPED_CODES = [
  ErrorCode.POSITION_NOT_FOUND,
  ErrorCode.LOG_NOT_FOUND,
  ErrorCode.FORBIDDEN,
  ErrorCode.LOG_STOPPED,
];

/** Resolves with `fallback` if the request fails with one of SKIPPED_CODES. */
export async function unlessGone<T>(request: Promise<T>, fallback: T): Promise<T> {
  return (await request.catch(nullIf(...SKIPPED_CODES))) ?? fallback;
}

interface SurveyedMember extends LeaseHolder {
  /** The logs whose leases the member holds. */
  readonly logs: string[];
}

export interface SurveyedGroup {
  /** The logs in which the group has a position. */
  readonly logs: string[];
  /** The holders of leases on all nodes, and the waiting members on this node, by id. */
  readonly members: Map<string, SurveyedMember>;
  /** The assignment strategy, if a member is connected to this node. */
  protocol: string | null;
}

/**
 * Returns the groups with the given names, or all groups for null, by the names of their positions. Rejects if a log's
 * leader does not respond.
 */
export async function surveyGroups(
  caller: KafkaCaller,
  names: readonly string[] | null,
): Promise<Map<string, SurveyedGroup>> {
  const wanted = names === null ? null : new Set(names.map(findPositionName));
  const groups = new Map<string, SurveyedGroup>();
  let findings = 0;
  const note = (name: string): SurveyedGroup | null => {
    if (wanted?.has(name) === false) return null;
    if (++findings > FINDINGS_MAX)
      throw new KafkaRefusal(
        KafkaCode.POLICY_VIOLATION,
        `a request can list at most ${FINDINGS_MAX} positions and members`,
      );
    if (!groups.has(name)) groups.set(name, { logs: [], members: new Map(), protocol: null });
    return groups.get(name)!;
  };
  await mapLimited(caller, visibleLogs(caller, 'consume'), async (log) => {
    const listing = caller.logs.invoke(KAFKA_GROUPS, { log });
    const { positions, holders } = await unlessGone(listing, { positions: [], holders: [] });
    for (const { group } of positions) note(group)?.logs.push(log);
    for (const holder of holders) addMember(note(holder.group), holder)?.logs.push(log);
  });
  for (const { claimant, subscriptions, protocol } of caller.front.members.all()) {
    if (![...subscriptions.keys()].some((log) => caller.may('consume', log))) continue;
    const group = note(claimant.group);
    if (group !== null) group.protocol = protocol;
    addMember(group, claimant);
  }
  return groups;
}

function addMember(group: SurveyedGroup | null, holder: LeaseHolder): SurveyedMember | null {
  if (group === null) return null;
  if (!group.members.has(holder.memberId)) group.members.set(holder.memberId, { ...holder, logs: [] });
  return group.members.get(holder.memberId)!;
}
