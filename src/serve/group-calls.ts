// The groups of the typed service (wire/session/logs.ts), as requests of the binary protocol.
import type { Codec } from '../wire/bytes.ts';
import {
  alterGroupRequest,
  asCreateGroup,
  defineGroupRequest,
  groupConfigRequest,
  groupConfigResponse,
} from '../wire/group-settings.ts';
import * as wire from '../wire/groups.ts';
import * as jobs from '../wire/jobs.ts';
import { NONE } from '../wire/limits.ts';
import { From, Op } from '../wire/ops.ts';
import type { Answer } from '../wire/session/exchange.ts';
import type { Groups, LogRef } from '../wire/session/logs.ts';

type Send = <T>(op: Op, codec: Codec<T>, request: NoInfer<T>) => Promise<Answer>;

type Managing = Pick<Groups, 'create' | 'alter' | 'delete' | 'purge' | 'list' | 'describe' | 'config'>;
type Working = Pick<Groups, 'claim' | 'settle' | 'extend'>;

export function groupCalls(send: Send): Groups {
  return { ...managing(send), ...working(send), ...mending(send) };
}

function managing(send: Send): Managing {
  async function inspect({ log, logUid }: LogRef, group: string): Promise<jobs.GroupDetails[]> {
    const { payload } = await send(Op.INSPECT_GROUPS, wire.describeGroupsRequest, { log, logUid, group });
    return jobs.inspectGroupsResponse.read(payload).groups;
  }

  return {
    async create({ log, logUid }, group, { byKey, from = From.EARLIEST, value = 0, ...changes }) {
      const flags = byKey === true ? wire.GROUP_BY_KEY : 0;
      const request = { log, logUid, group, flags, from, value, changes };
      const basic = asCreateGroup(request);
      const { payload } = await (basic === null
        ? send(Op.DEFINE_GROUP, defineGroupRequest, request)
        : send(Op.CREATE_GROUP, wire.createGroupRequest, basic));
      return wire.createGroupResponse.read(payload).created !== 0;
    },
    async alter({ log, logUid }, group, changes) {
      await send(Op.ALTER_GROUP, alterGroupRequest, { log, logUid, group, changes });
    },
    async delete({ log, logUid }, group) {
      await send(Op.DELETE_GROUP, wire.deleteGroupRequest, { log, logUid, group });
    },
    async purge({ log, logUid }, group) {
      const { payload } = await send(Op.PURGE_GROUP, jobs.purgeGroupRequest, { log, logUid, group });
      return jobs.purgeGroupResponse.read(payload).canceled;
    },
    list: (ref) => inspect(ref, ''),
    describe: async (ref, group) => (await inspect(ref, group))[0]!,
    async config({ log, logUid }, group) {
      const { payload } = await send(Op.GET_GROUP_CONFIG, groupConfigRequest, { log, logUid, group });
      return groupConfigResponse.read(payload);
    },
  };
}

function working(send: Send): Working {
  return {
    async claim(
      { log, logUid },
      group,
      { maxRecords = 1, maxBytes = 0, waitMs = 0, leaseMs = 0, workerName },
    ) {
      const request = { log, logUid, group, maxRecords, maxBytes, waitMs, leaseMs, workerName };
      const { payload } = await send(Op.CLAIM, wire.claimRequest, request);
      return wire.claimResponse.read(payload);
    },
    async settle({ log, logUid }, group, settlements) {
      const { payload } = await send(Op.SETTLE, wire.settleRequest, { log, logUid, group, settlements });
      return wire.outcomesResponse.read(payload).outcomes;
    },
    async extend({ log, logUid }, group, tokens, { leaseMs, workerName } = {}) {
      const request = { log, logUid, group, tokens, leaseMs, workerName };
      const { payload } = await send(Op.EXTEND, wire.extendRequest, request);
      return wire.outcomesResponse.read(payload).outcomes;
    },
  };
}

function mending(send: Send): Omit<Groups, keyof Managing | keyof Working> {
  return {
    async retryDead({ log, logUid }, group, maxRecords) {
      const request = { log, logUid, group, maxRecords };
      const { payload } = await send(Op.RETRY_DEAD, wire.retryDeadRequest, request);
      return wire.retryDeadResponse.read(payload);
    },
    async discardDead({ log, logUid }, group, maxRecords) {
      const request = { log, logUid, group, maxRecords };
      const { payload } = await send(Op.DISCARD_DEAD, wire.retryDeadRequest, request);
      return jobs.discardDeadResponse.read(payload);
    },
    async listJobs({ log, logUid }, group, { state, from = 0, limit = 0 }) {
      const request = { log, logUid, group, state, from, limit };
      const { payload } = await send(Op.LIST_JOBS, jobs.listJobsRequest, request);
      return jobs.listJobsResponse.read(payload);
    },
    async describeJob({ log, logUid }, group, { offset, letterOffset = NONE }) {
      const request = { log, logUid, group, offset, letterOffset };
      const { payload } = await send(Op.DESCRIBE_JOB, jobs.describeJobRequest, request);
      return jobs.describeJobResponse.read(payload).job;
    },
    async changeJob({ log, logUid }, group, { offset, letterOffset = NONE }, action) {
      await send(Op.CHANGE_JOB, jobs.changeJobRequest, { log, logUid, group, offset, letterOffset, action });
    },
  };
}
