// Finds groups for one administrative request. A group consists of its members, which the coordinator knows, and of the
// positions with its name, which the position index finds.
import { NONE } from '../../wire/limits.ts';
import type { TopicPartition } from '../../wire/partitions.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import type { CallResponse, DescribedGroup } from '../coordinator/messages.ts';
import { partitionOf } from '../topics/partitions.ts';
import { isUnreachable } from '../topics/reachability.ts';
import { PROTOCOL_TYPE } from './consumer-protocol.ts';
import { askCoordinator } from './coordinator-calls.ts';
import { fanOut } from './fan-out.ts';
import { findPositionName } from './names.ts';
import { groupsIn, unlessGone } from './position-index.ts';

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
  #isRefreshed = false;

  constructor(caller: KafkaCaller) {
    this.#caller = caller;
  }

  /** Makes this request see every position that exists now, at the cost of a visit of every log. */
  refresh(): void {
    if (!this.#isRefreshed) this.#caller.front.positionIndex.expire();
    this.#isRefreshed = true;
  }

  /** Returns the groups that the client may see, by the names of their positions. */
  async list(): Promise<CallResponse<'list'>> {
    const caller = this.#caller;
    const stored = await caller.front.positionIndex.groupsOf(caller);
    const active = (await askCoordinator(caller, '', 'list')) ?? [];
    const groups = [...stored.map((name) => ({ ...EMPTY_GROUP, name })), ...active];
    return [...new Map(groups.map((group) => [group.name, group])).values()];
  }

  /** Returns null if the client may see neither a member nor a position of the group. */
  async describe(name: string): Promise<DescribedGroup | null> {
    const position = findPositionName(name);
    if (position === null) return null;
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
    const logs = (await positionIndex.logsOf(caller, position)).filter(isWanted);
    const found = await fanOut(caller, logs, async (log) => {
      const offset = await unlessGone(caller.logs.position({ log }, position), NONE);
      const isFound =
        offset !== NONE || (await unlessGone(groupsIn(caller.logs, log), [])).includes(position);
      return isFound ? (partitionOf(service.parts.directory, log) ?? []) : [];
    });
    return found.flat();
  }
}
