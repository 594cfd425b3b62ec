// The requests about groups (wire/groups.ts). Each is parsed here and carried out at the log's leader.
import { GROUPS } from '../replica/modules/groups.ts';
import { RoomFor } from '../replica/context.ts';
import { GroupChangeType } from '../replica/modules/group-changes.ts';
import type { Action } from '../serve/policy.ts';
import type { Handlers } from '../serve/service.ts';
import { lacksVersion } from '../serve/version.ts';
import type { Codec } from '../wire/bytes.ts';
import { Reader, Writer } from '../wire/bytes.ts';
import { asDefineGroup, newConfig } from '../wire/group-settings.ts';
import * as wire from '../wire/groups.ts';
import { Outcome, readToken } from '../wire/groups.ts';
import type { Values } from '../wire/layout.ts';
import { Op } from '../wire/ops.ts';
import { ForwardedClaim, LocalClaim } from './claim.ts';
import { checkBeforeUpgrade, createGroup } from './create.ts';
import type { Leader } from './leader.ts';
import type { LedGroup } from './log-groups.ts';
import type { Reply } from './requests.ts';
import { GroupRequest } from './requests.ts';
import type { GroupService } from './service.ts';

type RequestOf<Layout> = GroupRequest<Values<Layout> & { log: string }>;

export function groupHandlers(groups: GroupService): Handlers {
  return {
    ...handler(groups, Op.CREATE_GROUP, wire.createGroupRequest, 'manage', create),
    ...handler(groups, Op.DELETE_GROUP, wire.deleteGroupRequest, 'manage', remove),
    ...handler(groups, Op.DESCRIBE_GROUPS, wire.describeGroupsRequest, 'describe', describe),
    ...handler(groups, Op.CLAIM, wire.claimRequest, 'consume', claim),
    ...handler(groups, Op.SETTLE, wire.settleRequest, 'consume', settle),
    ...handler(groups, Op.EXTEND, wire.extendRequest, 'consume', extend),
    ...handler(groups, Op.RETRY_DEAD, wire.retryDeadRequest, 'manage', retryDead),
    ...handler(groups, Op.WORKER_GONE, wire.workerGoneRequest, 'consume', workerGone),
  };
}

function handler<Fields extends { log: string }>(
  groups: GroupService,
  op: Op,
  codec: Codec<Fields>,
  action: Action,
  handle: (request: GroupRequest<Fields>) => void,
): Handlers {
  const kind = { op, codec, action };
  const handleOp: Handlers[Op] = (_service, client, id, payload) => {
    // Tokens and the log_uid are views, and the payload is valid only during this call.
    const fields = codec.read(new Reader(Buffer.from(payload.rest())));
    const request = new GroupRequest(groups, client, id, kind, fields);
    if (request.hasVersion()) handle(request);
  };
  return { [op]: handleOp };
}

function create(request: RequestOf<typeof wire.createGroupRequest>): void {
  const { settings } = newConfig(asDefineGroup(request.fields));
  request.atLeader(null, async (replica) => {
    if (lacksVersion(request.service, GROUPS.activeVersion)) {
      await checkBeforeUpgrade(request, replica, settings);
      request.repeatWithVersion();
      return undefined;
    }
    const created = Number(await createGroup(request, replica, settings));
    return (w) => wire.createGroupResponse.write(w, { created });
  });
}

function remove(request: RequestOf<typeof wire.deleteGroupRequest>): void {
  request.atGroup(request.fields.group, RoomFor.MAINTENANCE, async (group, log) => {
    const { replica, service, stage } = log.leader;
    stage({ type: GroupChangeType.DELETE, groupId: group.dispatcher.group.id });
    log.forget(group);
    await replica.modules.committed(service.deadline());
    return null;
  });
}

function describe(request: RequestOf<typeof wire.describeGroupsRequest>): void {
  const { service, client, fields } = request;
  const answer = async (replica: Leader['replica'], groups: LedGroup[]): Promise<Reply> => {
    await Promise.all(groups.map(({ stats }) => stats.refresh()));
    const mayConsume = service.parts.policy.allows(client.session.identity, 'consume', fields.log);
    const infos = groups.map(({ stats }) => ({
      ...stats.info(),
      open: fields.group === '' ? [] : stats.open(mayConsume),
    }));
    await replica.modules.confirmed(service.deadline());
    return (w) => wire.describeGroupsResponse.write(w, { logUid: replica.uid, groups: infos });
  };
  if (fields.group !== '')
    request.atGroup(fields.group, null, (group, log) => answer(log.leader.replica, [group]));
  else request.atLeader(null, (replica) => answer(replica, request.groups.of(replica)?.all() ?? []));
}

function claim(request: RequestOf<typeof wire.claimRequest>): void {
  const { client, id, fields } = request;
  if (request.placeElsewhere() !== null) {
    void new ForwardedClaim(request.groups, client, id, fields).run();
    return;
  }
  request.atGroup(fields.group, RoomFor.MAINTENANCE, ({ dispatcher }) => {
    new LocalClaim(request.groups, client, id, fields).begin(dispatcher);
    return undefined;
  });
}

function settle(request: RequestOf<typeof wire.settleRequest>): void {
  const { group, settlements } = request.fields;
  request.atGroup(group, RoomFor.MAINTENANCE, async ({ dispatcher }, log) => {
    const { replica, service, nowMs } = log.leader;
    // Asked for first, so that the claims which these settlements make possible get into their entry.
    log.dispatchSoon();
    const requests = settlements.map(({ token, action, delayMs, error }) => {
      return { token: readToken(token, replica.uid), action, delayMs, error };
    });
    const outcomes = dispatcher.schedule.settle(requests, nowMs);
    const { modules } = replica;
    const deadlineMs = service.deadline();
    await (outcomes.includes(Outcome.OK) ? modules.committed(deadlineMs) : modules.confirmed(deadlineMs));
    return (w) => wire.outcomesResponse.write(w, { outcomes });
  });
}

function extend(request: RequestOf<typeof wire.extendRequest>): void {
  const { service, client, op, id, fields } = request;
  const workerOf = (): number => request.groups.workerOf(client, fields.log, fields.worker);
  const place = request.placeElsewhere();
  if (place !== null) {
    const w = new Writer();
    wire.extendRequest.write(w, { ...fields, worker: workerOf() });
    service.forwarder.pass(client, op, id, place, w.view());
    return;
  }
  request.atGroup(
    fields.group,
    null,
    async ({ dispatcher: { schedule } }, { leader: { replica, nowMs } }) => {
      const worker = workerOf();
      const outcomes = fields.tokens.map((token) =>
        schedule.extend(readToken(token, replica.uid), worker, nowMs),
      );
      await replica.modules.confirmed(service.deadline());
      return (w) => wire.outcomesResponse.write(w, { outcomes });
    },
  );
}

function retryDead(request: RequestOf<typeof wire.retryDeadRequest>): void {
  const { group, maxRecords } = request.fields;
  request.atGroup(group, RoomFor.MAINTENANCE, async ({ dispatcher }, { leader: { replica } }) => {
    replica.pin();
    const result = await dispatcher.letters.retry(maxRecords).finally(() => replica.unpin());
    return (w) => wire.retryDeadResponse.write(w, result);
  });
}

function workerGone(request: RequestOf<typeof wire.workerGoneRequest>): void {
  const { service, fields } = request;
  request.atLeader(null, (replica) => {
    for (const { dispatcher } of request.groups.of(replica)?.all() ?? []) {
      dispatcher.schedule.workerGone(fields.worker, service.clockMs);
    }
    return Promise.resolve(null);
  });
}
