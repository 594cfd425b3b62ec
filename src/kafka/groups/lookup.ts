// Finds groups for one administrative request. A group consists of its members, which the coordinator knows, and of the
// positions with its name, which the position index finds. Below active version 7, a survey finds both.
import { NONE } from '../../wire/limits.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import type { CallResponse, DescribedGroup } from '../coordinator/messages.ts';
import { NO_BYTES } from '../protocol/schema.ts';
import { partitionOf } from '../topics/partitions.ts';
import { isUnreachable } from '../topics/reachability.ts';
import { PROTOCOL_TYPE } from './consumer-protocol.ts';
import { askCoordinator, hasCoordinator } from './coordinator-calls.ts';
import { fanOut } from './fan-out.ts';
import { findPositionName } from './names.ts';
import { groupsIn } from './position-index.ts';
import { type SurveyedGroup, surveyGroups, unlessGone } from './survey.ts';

/** The strategy that is shown for a group whose members hold leases through other nodes. */
const USUAL_PROTOCOL = 'range';
const EMPTY_GROUP: DescribedGroup = {
  type: 'classic',
  state: 'Empty',
  protocolType: PROTOCOL_TYPE,
  protocol: '',
  generation: 0,
  members: [],
};

export class GroupLookup {
  readonly #caller: KafkaCaller;
  readonly #names: readonly string[] | null;
  readonly #hasCoordinator: boolean;
  #survey: Promise<Map<string, SurveyedGroup>> | null = null;
  #isRefreshed = false;

  /** `names` are the groups that the request is about, or null for all. */
  constructor(caller: KafkaCaller, names: readonly string[] | null) {
    this.#caller = caller;
    this.#names = names;
    this.#hasCoordinator = hasCoordinator(caller);
  }

  /** Makes this request see every position that exists now, at the cost of a visit of every log. */
  refresh(): void {
    if (!this.#isRefreshed) this.#caller.front.positionIndex.expire();
    this.#isRefreshed = true;
  }

  /** Returns the groups that the client may see, by the names of their positions. */
  async list(): Promise<CallResponse<'list'>> {
    const caller = this.#caller;
    if (!this.#hasCoordinator)
      return [...(await this.#surveyed())].map(([name, group]) => ({ ...describeSurveyed(group), name }));
    const stored = await caller.front.positionIndex.groupsOf(caller);
    const active = (await askCoordinator(caller, '', 'list')) ?? [];
    const groups = [...stored.map((name) => ({ ...EMPTY_GROUP, name })), ...active];
    return [...new Map(groups.map((group) => [group.name, group])).values()];
  }

  /** Returns null if the client may see neither a member nor a position of the group. */
  async describe(name: string): Promise<DescribedGroup | null> {
    const position = findPositionName(name);
    if (position === null) return null;
    if (!this.#hasCoordinator) {
      const group = (await this.#surveyed()).get(position);
      return group === undefined ? null : describeSurveyed(group);
    }
    const active = await askCoordinator(this.#caller, position, 'describe');
    if (active !== null && active.members.length > 0) return active;
    const { directory } = this.#caller.front.service.parts;
    if ((await this.partitionsOf(name, (log) => !isUnreachable(directory, log))).length > 0)
      return EMPTY_GROUP;
    // The group's first commit may be newer than the index, or in an offline partition.
    this.refresh();
    return (await this.partitionsOf(name)).length > 0 ? EMPTY_GROUP : null;
  }

  /** Returns the partitions in which the group has a position or a soft one, and which the client may consume. */
  async partitionsOf(
    name: string,
    isWanted: (log: string) => boolean = () => true,
  ): Promise<TopicPartition[]> {
    const caller = this.#caller;
    const { positionIndex, service } = caller.front;
    const position = findPositionName(name) ?? '';
    if (!this.#hasCoordinator)
      return ((await this.#surveyed()).get(position)?.logs ?? []).map((topic) => ({ topic, index: 0 }));
    const logs = (await positionIndex.logsOf(caller, position)).filter(isWanted);
    const found = await fanOut(caller, logs, async (log) => {
      const offset = await unlessGone(caller.logs.position({ log }, position), NONE);
      const isFound =
        offset !== NONE || (await unlessGone(groupsIn(caller.logs, log), [])).includes(position);
      return isFound ? (partitionOf(service.parts.directory, log) ?? []) : [];
    });
    return found.flat();
  }

  #surveyed(): Promise<Map<string, SurveyedGroup>> {
    this.#survey ??= surveyGroups(this.#caller, this.#names);
    return this.#survey;
  }
}

/** Members that use leases never wait for each other, so their group is never rebalancing. */
function describeSurveyed(group: SurveyedGroup): DescribedGroup {
  if (group.members.size === 0) return EMPTY_GROUP;
  const members = [...group.members.values()].map(({ logs: topics, ...holder }) => {
    const assigned = topics.map((topic) => ({ topic, index: 0 }));
    const unknown = { instanceId: null, generation: 0, metadata: NO_BYTES, assignment: NO_BYTES };
    return { ...holder, ...unknown, topics, assigned, target: assigned };
  });
  return { ...EMPTY_GROUP, state: 'Stable', protocol: group.protocol ?? USUAL_PROTOCOL, members };
}
