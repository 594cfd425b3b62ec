// The handlers of the ops about groups, except those in job-handlers.ts. All of them run at the log's leader.
import { GROUP_HISTORY_VERSION } from '../../node/active-version.ts';
import { RoomFor } from '../../replica/context.ts';
import { GroupChangeType } from '../../replica/modules/groups/group-changes.ts';
import type { Handlers } from '../../serve/service.ts';
import { lacksVersion } from '../../serve/version.ts';
import { Writer } from '../../wire/bytes.ts';
import { invalidField } from '../../wire/errors.ts';
import { asDefineGroup } from '../../wire/groups/group-settings.ts';
import { Outcome } from '../../wire/groups/groups.ts';
import { readToken } from '../../wire/groups/tokens.ts';
import * as ops from '../../wire/operations/groups.ts';
import { MOVE_TASKS } from '../../wire/operations/move-tasks.ts';
import { COMPLETE } from '../../wire/operations/outcomes.ts';
import { alterGroup } from './alter.ts';
import { ForwardedClaim, LocalClaim } from './claim.ts';
import { createGroup } from './create.ts';
import { describeGroups, getConfig } from './describe.ts';
import { addJobHandlers } from './job-handlers.ts';
import { handleMoveTasks } from './dead-letters/move-handler.ts';
import type { AddHandler, RequestOf } from './requests.ts';
import { GroupRequest } from './requests.ts';
import type { GroupService } from './service.ts';
import { complete, settle } from './settle.ts';
import { workerRef } from './workers.ts';

export function groupHandlers(groups: GroupService): Handlers {
  const handlers: Handlers = {};

  const add: AddHandler = (operation, handle, validate) => {
    handlers[operation.op] = (service, client, id, payload) => {
      const request = new GroupRequest(groups, { service, client, id, payload }, operation);
      validate?.(request);
      if (request.checkVersion()) handle(request);
    };
  };

  add(ops.CREATE_GROUP, create);
  add(ops.DEFINE_GROUP, define);
  add(ops.ALTER_GROUP, alterGroup);
  add(ops.DELETE_GROUP, remove);
  add(ops.DESCRIBE_GROUPS, describeGroups);
  add(ops.INSPECT_GROUPS, describeGroups);
  add(ops.GET_GROUP_CONFIG, getConfig);
  add(ops.CLAIM, claim);
  add(ops.SETTLE, settle, validateSettle);
  add(COMPLETE, complete);
  add(ops.EXTEND, extend);
  add(ops.WORKER_GONE, workerGone);
  add(ops.RELEASE_UNSEEN, releaseUnseen);
  add(MOVE_TASKS, handleMoveTasks);
  addJobHandlers(add);
  return handlers;
}

/** @throws FieldError if the client uses SNOOZE without having offered the feature `jobs` */
function validateSettle({ fields, client }: RequestOf<typeof ops.SETTLE>): void {
  if (!client.session.lacksFeature?.(ops.SETTLE.feature!(fields))) return;
  throw invalidField('action', 'the action SNOOZE needs the feature "jobs": offer it in HELLO');
}

function create(request: RequestOf<typeof ops.CREATE_GROUP>): void {
  createGroup(request, asDefineGroup(request.fields));
}

function define(request: RequestOf<typeof ops.DEFINE_GROUP>): void {
  createGroup(request, request.fields);
}

function remove(request: RequestOf<typeof ops.DELETE_GROUP>): void {
  request.atGroup(request.fields.group, RoomFor.MAINTENANCE, async (group, log) => {
    const { replica, service, stage } = log.leader;
    const { id: groupId, name, lowestOffset } = group.dispatcher.group;
    const { discardsBacklog, wantsResumeOffset } = request.fields;
    const offset = discardsBacklog ? replica.overlay.nextOffset : lowestOffset;
    const remembers = !lacksVersion(service, GROUP_HISTORY_VERSION);
    if (remembers) stage({ type: GroupChangeType.REMEMBER_DELETED, name, offset });
    stage({ type: GroupChangeType.DELETE, groupId });
    log.forget(group);
    await replica.modules.committed(service.deadline());
    return { resumeOffset: remembers && wantsResumeOffset ? offset : undefined };
  });
}

function claim(request: RequestOf<typeof ops.CLAIM>): void {
  const { groups, client, id, fields } = request;
  if (request.placeElsewhere() !== null) {
    void new ForwardedClaim(groups, client, id, fields).run();
    return;
  }
  request.atGroup(fields.group, RoomFor.MAINTENANCE, ({ dispatcher }, { leader: { replica } }) => {
    new LocalClaim(groups, client, id, fields).begin(dispatcher, replica);
    return undefined;
  });
}

function extend(request: RequestOf<typeof ops.EXTEND>): void {
  const { groups, service, client, op, id, fields } = request;
  const { log, tokens, leaseMs, workerName } = fields;
  const place = request.placeElsewhere();
  if (place !== null) {
    const w = new Writer();
    ops.EXTEND.request.write(w, { ...fields, worker: groups.workerOf(client, log, fields.worker) });
    service.forwarder.pass(client, op, id, place, w.view());
    return;
  }
  const isWritten = leaseMs !== undefined;
  request.atGroup(fields.group, isWritten ? RoomFor.MAINTENANCE : null, async ({ dispatcher }, led) => {
    const { replica, nowMs } = led.leader;
    const { schedule, roster } = dispatcher;
    const connection = groups.workerOf(client, log, fields.worker);
    const worker = workerRef(connection, client.session.identity.name, workerName);
    if (isWritten) led.dispatchSoon();
    const outcomes = tokens.map((token) =>
      schedule.extend(readToken(token, replica.uid), worker.id, nowMs, leaseMs),
    );
    if (schedule.slots.holdings.countOf(worker.id) > 0) roster.see(worker, nowMs);
    const { modules } = replica;
    const hasChanged = isWritten && outcomes.includes(Outcome.OK);
    await (hasChanged ? modules.committed(service.deadline()) : modules.confirmed(service.deadline()));
    return { outcomes };
  });
}

function workerGone(request: RequestOf<typeof ops.WORKER_GONE>): void {
  const { service, fields } = request;
  request.atLeader(null, (replica) => {
    for (const { dispatcher } of request.groups.of(replica)?.all() ?? []) {
      dispatcher.schedule.workerGone(fields.worker, service.clockMs);
      dispatcher.roster.gone(fields.worker);
    }
    return Promise.resolve({});
  });
}

function releaseUnseen(request: RequestOf<typeof ops.RELEASE_UNSEEN>): void {
  const { group, term, tokens } = request.fields;
  request.atGroup(group, RoomFor.MAINTENANCE, ({ dispatcher }, { leader: { replica } }) => {
    const parts = tokens.flatMap((token) => readToken(token, replica.uid) ?? []);
    dispatcher.releaseUnseen(term, parts);
    return Promise.resolve({});
  });
}
