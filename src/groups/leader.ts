// What the parts of a log's groups share while this node leads the log.
import type { NodeContext } from '../node/context.ts';
import { RoomFor } from '../replica/context.ts';
import type { GroupChange } from '../replica/modules/group-changes.ts';
import type { GroupTable } from '../replica/modules/groups.ts';
import { GROUPS } from '../replica/modules/groups.ts';
import type { LogReplica } from '../replica/replica.ts';
import { writeErrorOptions } from '../replica/writes.ts';
import type { NodeService } from '../serve/service.ts';
import { ErrorCode, ProtocolError } from '../wire/errors.ts';
import { OPEN_PER_GROUP_MAX, OPEN_PER_GROUP_MIN, OPEN_PER_LOG_MAX } from '../wire/groups.ts';
import { Op } from '../wire/ops.ts';
import { LogRecords } from '../replica/records/log-records.ts';

/** Room on disk that is asked for before changes are staged. */
const ENTRY_SIZE = 4_096;

/** Why this replica cannot change groups now; null = it can. With `room` the disk must have some, too. */
export function refusalOf(replica: LogReplica, room: RoomFor | null): ProtocolError | null {
  const hasRoom = room === null || replica.context.space.admits(room, ENTRY_SIZE);
  const code = replica.condition.writes || (hasRoom ? 0 : ErrorCode.STORAGE_FULL);
  return code === 0 ? null : new ProtocolError(code, writeErrorOptions(replica, code, 0, null));
}

export class Leader {
  readonly service: NodeService;
  readonly context: NodeContext;
  readonly replica: LogReplica;
  /** The leader's view: with all that is staged or uncommitted. */
  readonly table: GroupTable;
  readonly records: LogRecords;
  isStopped = false;

  constructor(service: NodeService, replica: LogReplica) {
    this.service = service;
    this.context = service.parts.context;
    this.replica = replica;
    this.table = replica.modules.view(GROUPS);
    this.records = new LogRecords(replica, { seesUncommitted: true });
  }

  get nowMs(): number {
    return this.service.clockMs;
  }

  /** Its term may be over before its task is stopped. */
  get leads(): boolean {
    const { group, modules } = this.replica;
    return !this.isStopped && group.office === 'leading' && modules.view(GROUPS) === this.table;
  }

  /** Changes pass a used-up budget and the disk's reserve. Else a full log could never be worked off. */
  get mayStage(): boolean {
    if (this.replica.condition.writes !== 0 || !this.leads) return false;
    return (
      this.context.space.admits(RoomFor.MAINTENANCE, ENTRY_SIZE) && this.service.refusalOf(Op.CLAIM) === ''
    );
  }

  /** Why `mayStage` is false. */
  get refusal(): ProtocolError {
    return refusalOf(this.replica, RoomFor.MAINTENANCE) ?? new ProtocolError(ErrorCode.NO_LEADER);
  }

  readonly stage = (change: GroupChange): void => this.replica.modules.stage(GROUPS, change);

  /** How many more rows a group that has `rows` may make. */
  roomFor(rows: number): number {
    const inLog = Math.max(OPEN_PER_LOG_MAX - this.table.rowCount, OPEN_PER_GROUP_MIN - rows);
    return Math.max(0, Math.min(OPEN_PER_GROUP_MAX - rows, inLog));
  }
}
