// State and helpers shared by all groups of a log while this node leads the log.
import { GROUP_HISTORY_VERSION } from '../../node/active-version.ts';
import type { NodeContext } from '../../node/context.ts';
import { RoomFor } from '../../replica/context.ts';
import type { GroupChange } from '../../replica/modules/groups/group-changes.ts';
import { GroupChangeType } from '../../replica/modules/groups/group-changes.ts';
import type { GroupRows } from '../../replica/modules/groups/group-rows.ts';
import type { GroupTable } from '../../replica/modules/groups/groups.ts';
import { GROUPS } from '../../replica/modules/groups/groups.ts';
import type { Handoff } from '../../replica/modules/handoffs.ts';
import { GROUP_POSITION_PREFIX } from '../../replica/modules/readers.ts';
import { LogRecords } from '../../replica/records/log-records.ts';
import { releaseSkipped } from '../../replica/records/missing.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { writeError } from '../../replica/admission.ts';
import { describeHandoff, type HandoffTarget, stageHandoff } from '../../serve/handoffs.ts';
import type { NodeService } from '../../serve/service.ts';
import { lacksVersion } from '../../serve/version.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import {
  IN_FLIGHT_PER_GROUP_MAX,
  IN_FLIGHT_PER_LOG_MAX,
  OPEN_PER_GROUP_MAX,
  OPEN_PER_GROUP_MIN,
  OPEN_PER_LOG_MAX,
  RowState,
} from '../../wire/groups/groups.ts';
import { Op } from '../../wire/ops.ts';
import type { Logs } from '../../wire/session/logs.ts';
import type { LaneMemory } from './lanes/lane-memory.ts';

/** The free disk space required before changes are staged. */
const ENTRY_SIZE = 4_096;

/**
 * Returns why this replica cannot change groups now, or null. If `room` is set, also checks for disk space.
 */
export function refusalOf(replica: LogReplica, room: RoomFor | null): ProtocolError | null {
  const hasRoom = room === null || replica.context.space.admits(room, ENTRY_SIZE);
  const code = replica.condition.writes || (hasRoom ? 0 : ErrorCode.STORAGE_FULL);
  return code === 0 ? null : writeError(replica, code);
}

/** Throws an error that is based on the leader's view, once that view is committed and confirmed (I13). */
export async function refuseByState(
  service: NodeService,
  replica: LogReplica,
  refusal: ProtocolError,
): Promise<never> {
  await replica.modules.confirmed(service.deadline());
  throw refusal;
}

/** Stages a change. The changes that upgrade the log's groups come first, if any are missing. */
export function stageChange(service: NodeService, replica: LogReplica, change: GroupChange): void {
  upgrade(service, replica);
  if (change.type === GroupChangeType.DELETE) {
    releaseSkipped(replica, GROUP_POSITION_PREFIX + replica.modules.view(GROUPS).byId(change.groupId)!.name);
  }
  replica.modules.stage(GROUPS, change);
}

function upgrade(service: NodeService, replica: LogReplica): void {
  upgradeRules(replica);
  const table = replica.modules.view(GROUPS);
  if (table.idSalt !== null || lacksVersion(service, GROUP_HISTORY_VERSION)) return;
  // The salt is the current log_uid. It is stored because a restore changes the log_uid, and must not change the ids.
  const fromOffset = table.lastGroupId === 0 ? 0 : replica.overlay.nextOffset;
  const idSalt = { salt: replica.descriptor.uid, fromOffset };
  replica.modules.stage(GROUPS, { type: GroupChangeType.SET_ID_SALT, idSalt });
}

/** A new table, and one that an earlier release wrote, lack some of these changes. */
function upgradeRules({ modules }: LogReplica): void {
  const { isUpgraded, isV4, isV5 } = modules.view(GROUPS);
  if (isV5) return;
  if (!isUpgraded) modules.stage(GROUPS, { type: GroupChangeType.UPGRADE });
  if (!isV4) modules.stage(GROUPS, { type: GroupChangeType.UPGRADE_V4 });
  modules.stage(GROUPS, { type: GroupChangeType.UPGRADE_V5 });
}

/** A limit on rows, with the counts that it applies to. */
interface RowLimit {
  readonly isOfInFlight: boolean;
  readonly groupMax: number;
  readonly logMax: number;
  readonly inGroup: number;
  readonly inLog: number;
}

/** Returns how many more rows the limit allows. */
export function roomUnder({ groupMax, logMax, inGroup, inLog }: RowLimit): number {
  return Math.max(0, Math.min(groupMax - inGroup, Math.max(logMax - inLog, OPEN_PER_GROUP_MIN - inGroup)));
}

export class Leader {
  readonly service: NodeService;
  readonly context: NodeContext;
  readonly replica: LogReplica;
  /** The leader's view of the groups, including staged and uncommitted changes. */
  readonly table: GroupTable;
  readonly records: LogRecords;
  readonly laneMemory: LaneMemory;
  readonly term: number;
  /** Claims up to this number were made by earlier leaders. */
  readonly inheritedClaim: number;
  isStopped = false;
  /** The handoffs that are staged before the next change. */
  readonly #handoffs: Handoff[] = [];

  constructor(service: NodeService, replica: LogReplica, laneMemory: LaneMemory) {
    this.laneMemory = laneMemory;
    this.service = service;
    this.context = service.parts.context;
    this.replica = replica;
    this.term = replica.group.term;
    this.table = replica.modules.view(GROUPS);
    this.inheritedClaim = this.table.lastClaim;
    this.records = new LogRecords(replica, {
      waitForCommit: () => replica.modules.committed(service.deadline()),
    });
  }

  get nowMs(): number {
    return this.service.clockMs;
  }

  /** Whether this node still leads. The term may end before the task is stopped. */
  get leads(): boolean {
    const { group, modules } = this.replica;
    return !this.isStopped && group.office === 'leading' && modules.view(GROUPS) === this.table;
  }

  /**
   * Changes are allowed even if the log's budget is used up, and may use the disk reserve. Otherwise workers
   * could never drain a full log.
   */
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

  /** False once the group is deleted. */
  has(group: GroupRows): boolean {
    return this.table.get(group.name) === group;
  }

  refuseByState(refusal: ProtocolError): Promise<never> {
    return refuseByState(this.service, this.replica, refusal);
  }

  readonly stage = (change: GroupChange): void => {
    if (change.type === GroupChangeType.DIE) this.#noteUid(change.groupId);
    while (this.#handoffs.length > 0) stageHandoff(this.replica, this.#handoffs.pop()!);
    stageChange(this.service, this.replica, change);
  };

  /**
   * Call this after `target` has committed dead letters, results or moved messages, and before the change that
   * depends on them is staged. Rejects with ProtocolError.
   */
  async noteHandoff(logs: Logs, target: HandoffTarget): Promise<void> {
    const handoff = await describeHandoff(this.service, logs, target);
    if (handoff !== null) this.#handoffs.push(handoff);
  }

  /**
   * Upgrades the groups now, so that records opened under an earlier active version get the new rules without waiting for
   * another change.
   */
  upgrade(): void {
    upgrade(this.service, this.replica);
  }

  /**
   * Stores the current log_uid before a job is dead-lettered, so that dead letters from before and after a
   * restore can be told apart. See `LetterLedger.hasHad`.
   */
  #noteUid(groupId: number): void {
    this.upgrade();
    const logUid = this.replica.descriptor.uid;
    if (this.table.byId(groupId)!.letters.logUid === logUid) return;
    this.stage({ type: GroupChangeType.NOTE_UID, groupId, logUid });
  }

  /** Returns how many more rows the group may create. `picked` of its waiting rows are about to be claimed. */
  roomFor(group: GroupRows, picked = 0): number {
    return roomUnder(this.tightestLimit(group, picked));
  }

  tightestLimit(group: GroupRows, picked = 0): RowLimit {
    const { size, counts } = group;
    const { isV4, rowCount, waitingCount } = this.table;
    const open = {
      isOfInFlight: false,
      groupMax: OPEN_PER_GROUP_MAX,
      logMax: OPEN_PER_LOG_MAX,
      inGroup: isV4 ? counts[RowState.WAITING]! - picked : size,
      inLog: isV4 ? waitingCount - picked : rowCount,
    };
    const inFlight = this.inFlightLimit(group);
    return isV4 && roomUnder(inFlight) <= roomUnder(open) ? inFlight : open;
  }

  /** The only limit for a group with lanes, which creates no waiting rows. */
  inFlightLimit({ size }: GroupRows): RowLimit {
    return {
      isOfInFlight: true,
      groupMax: IN_FLIGHT_PER_GROUP_MAX,
      logMax: IN_FLIGHT_PER_LOG_MAX,
      inGroup: size,
      inLog: this.table.rowCount,
    };
  }
}
