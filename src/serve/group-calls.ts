// The groups of the typed service (wire/session/logs.ts), as requests of the binary protocol.
import type { Codec } from '../wire/bytes.ts';
import * as wire from '../wire/groups.ts';
import { From, Op } from '../wire/ops.ts';
import type { Answer } from '../wire/session/exchange.ts';
import type { Groups, LogRef, NewGroup } from '../wire/session/logs.ts';

type Send = <T>(op: Op, codec: Codec<T>, request: NoInfer<T>) => Promise<Answer>;

export function groupCalls(send: Send): Groups {
  async function describe({ log, logUid }: LogRef, group: string): Promise<wire.GroupInfo[]> {
    const { payload } = await send(Op.DESCRIBE_GROUPS, wire.describeGroupsRequest, { log, logUid, group });
    return wire.describeGroupsResponse.read(payload).groups;
  }

  return {
    async create(ref, group, settings) {
      const request = createRequest(ref, group, settings);
      const { payload } = await send(Op.CREATE_GROUP, wire.createGroupRequest, request);
      return wire.createGroupResponse.read(payload).created !== 0;
    },
    async delete({ log, logUid }, group) {
      await send(Op.DELETE_GROUP, wire.deleteGroupRequest, { log, logUid, group });
    },
    list: (ref) => describe(ref, ''),
    describe: async (ref, group) => (await describe(ref, group))[0]!,
    async claim({ log, logUid }, group, { maxRecords = 1, maxBytes = 0, waitMs = 0, leaseMs = 0 }) {
      const request = { log, logUid, group, maxRecords, maxBytes, waitMs, leaseMs };
      const { payload } = await send(Op.CLAIM, wire.claimRequest, request);
      return wire.claimResponse.read(payload);
    },
    async settle({ log, logUid }, group, settlements) {
      const { payload } = await send(Op.SETTLE, wire.settleRequest, { log, logUid, group, settlements });
      return wire.outcomesResponse.read(payload).outcomes;
    },
    async extend({ log, logUid }, group, tokens) {
      const { payload } = await send(Op.EXTEND, wire.extendRequest, { log, logUid, group, tokens });
      return wire.outcomesResponse.read(payload).outcomes;
    },
    async retryDead({ log, logUid }, group, maxRecords) {
      const request = { log, logUid, group, maxRecords };
      const { payload } = await send(Op.RETRY_DEAD, wire.retryDeadRequest, request);
      return wire.retryDeadResponse.read(payload);
    },
  };
}

function createRequest({ log, logUid }: LogRef, group: string, settings: NewGroup): wire.CreateGroupRequest {
  const { from = From.EARLIEST, value = 0, leaseMs = 0, maxAttempts = 0 } = settings;
  const { delayMs = 0, maxDelayMs = 0, deadLog = '' } = settings;
  const flags = settings.byKey === true ? wire.GROUP_BY_KEY : 0;
  return { log, logUid, group, flags, from, value, leaseMs, maxAttempts, delayMs, maxDelayMs, deadLog };
}
