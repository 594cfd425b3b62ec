// The steps that requests about groups add to serve/request.ts: checking the leader and finding the group.
import { partitionOfLog } from '../../node/topics.ts';
import type { RoomFor } from '../../replica/context.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { type Incoming, LogRequest, type Reply } from '../../serve/request.ts';
import { mayReadRecords } from '../../serve/permissions/sources.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { describeHead } from '../../wire/partitions.ts';
import { QUEUE_GROUP } from '../../wire/groups/groups.ts';
import type { FieldsOf, LogFields, LogOperation, ResponseOf } from '../../wire/operation.ts';
import { refusalOf, refuseByState } from './leader.ts';
import type { LedGroup, LogGroups } from './log-groups.ts';
import type { GroupService } from './service.ts';

export type RequestOf<Declared> = GroupRequest<FieldsOf<Declared> & LogFields, ResponseOf<Declared>>;

/** Registers the handler of an op. `validate` runs before the permission check, and throws ProtocolError. */
export type AddHandler = <Fields extends LogFields, Response>(
  operation: LogOperation<Fields, Response>,
  handle: (request: GroupRequest<NoInfer<Fields>, NoInfer<Response>>) => void,
  validate?: (request: GroupRequest<NoInfer<Fields>, NoInfer<Response>>) => void,
) => void;

/** The maximum number of group names listed in an error message. */
const NAMES_SHOWN_MAX = 10;

export class GroupRequest<Fields extends LogFields, Response = unknown> extends LogRequest<Fields, Response> {
  readonly groups: GroupService;

  constructor(groups: GroupService, incoming: Incoming, operation: LogOperation<Fields, Response>) {
    super(incoming, operation);
    this.groups = groups;
  }

  /** Checks a permission that the request needs in addition to its op's. Returns false if it was refused. */
  allowAlso(log: string, permission: 'consume' | 'produce'): boolean {
    return this.service.allow(this.client, this.op, this.id, log, permission);
  }

  /** Whether the client may see text that quotes this log's records. */
  mayRead(replica: LogReplica): boolean {
    return mayReadRecords(this.service.parts.policy, this.client.session.identity, replica);
  }

  /** Runs `work` if this node leads the log, accepts writes and has `room` on its disk. */
  atLeader(room: RoomFor | null, work: (replica: LogReplica) => Promise<Reply<Response>> | undefined): void {
    this.atReplica((replica) => {
      const refusal = refusalOf(replica, room);
      if (refusal === null) return work(replica);
      this.client.refuse(this.id, this.op, refusal);
      return undefined;
    });
  }

  /** Like `atLeader`, and refuses the request if the log has no group of this name. */
  atGroup(
    name: string,
    room: RoomFor | null,
    work: (group: LedGroup, log: LogGroups) => Promise<Reply<Response>> | undefined,
  ): void {
    this.atLeader(room, (replica) => {
      const log = this.groups.of(replica);
      const group = log?.get(name) ?? null;
      if (log === null || group === null)
        return refuseByState(this.service, replica, notFound(replica, this.fields.log, name));
      log.keepOpen();
      group.dispatcher.catchUp();
      // The request may have opened the log, so no tick has switched the queue to the rules of the active version.
      if (room !== null && name === QUEUE_GROUP && log.leader.mayStage) group.dispatcher.upgrade();
      return work(group, log);
    });
  }
}

function notFound(replica: LogReplica, log: string, name: string): ProtocolError {
  const table = replica.modules.view(GROUPS);
  // The group exists, but its task has stopped because the node is shutting down.
  if (table.get(name) !== undefined) return new ProtocolError(ErrorCode.SHUTTING_DOWN);
  const names = [...table.groups()].map((group) => group.name).sort();
  const more = names.length > NAMES_SHOWN_MAX ? ' and more' : '';
  const others = names.length === 0 ? '' : ` (it has ${names.slice(0, NAMES_SHOWN_MAX).join(', ')}${more})`;
  const owner = partitionOfLog(replica.descriptor)?.topic ?? replica.descriptor.name;
  const remedy = `create it with "sidelog group create ${owner} ${name}"`;
  const count = log === owner ? replica.descriptor.settings.partitionCount : undefined;
  const message = count
    ? describeHead(log, count)
    : `the log ${replica.name} has no group ${name}${others}: ${remedy}`;
  return new ProtocolError(ErrorCode.GROUP_NOT_FOUND, { field: 'group', message });
}
