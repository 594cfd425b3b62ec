// The entry points of the requests about a whole topic. The code that executes them is loaded on first use.
import { partitionOfLog } from '../../node/topics.ts';
import { NO_CHANGE } from '../../replica/settings.ts';
import { Reader } from '../../wire/bytes.ts';
import { emptyResponse } from '../../wire/messages.ts';
import {
  ADD_PARTITIONS,
  CHECK_GROWTH,
  CREATE_TOPIC,
  DECLARE_CONFIGS,
  PartitionAction,
} from '../../wire/operations/topics.ts';
import { Op } from '../../wire/ops.ts';
import { requireRoomForLog, work } from '../admin.ts';
import { Errand } from '../client.ts';
import { handler, type Incoming, LogRequest } from '../request.ts';
import type { Handlers } from '../service.ts';
import { refusalOfPartition, SETTING_OPS, type SettingOp } from './refusals.ts';

export const TOPIC_HANDLERS: Handlers = {
  ...handler(CHECK_GROWTH, async (request, replica, deadlineMs) =>
    (await import('./obstacles.ts')).checkGrowth(request, replica, deadlineMs),
  ),
  [Op.CREATE_TOPIC](service, client, id, payload) {
    const request = new LogRequest({ service, client, id, payload }, CREATE_TOPIC);
    const { log, partitions } = request.fields;
    // The audit log shows the creation of every plain log under one name.
    if (partitions === 1 && request.isAdmin)
      service.parts.judged(client.session.identity, Op.CREATE_LOG, log, true);
    else if (!request.allow(log)) return;
    work(service, client, request.op, id, async () => {
      requireRoomForLog(service);
      const { uid } = await (await import('./creation.ts')).createTopic(service, request.fields);
      return (w) => CREATE_TOPIC.response.write(w, { logUid: Buffer.from(uid, 'hex') });
    });
  },
  [Op.DECLARE_CONFIGS](service, client, id, payload) {
    const request = new LogRequest({ service, client, id, payload }, DECLARE_CONFIGS);
    const place = request.findLog();
    if (place === null) return;
    const { configs, removed, replicas } = request.fields;
    const declared = { configs, removed, ...(replicas !== undefined && { replicas }) };
    work(service, client, request.op, id, async () => {
      await service.parts.directory.alter(place, { ...NO_CHANGE, declared });
      return (w) => emptyResponse.write(w, {});
    });
  },
  [Op.ADD_PARTITIONS](service, client, id, payload) {
    const request = new LogRequest({ service, client, id, payload }, ADD_PARTITIONS);
    const head = request.findLog();
    if (head === null) return;
    work(service, client, request.op, id, async () => {
      requireRoomForLog(service);
      if (!request.isServer && request.fields.action === PartitionAction.GROW)
        await (await import('./mirrors.ts')).requireNoMirror(service, head.log);
      const warning = await (await import('./growth.ts')).addPartitions(service, head.log, request.fields);
      return (w) => ADD_PARTITIONS.response.write(w, { warning: warning ?? undefined });
    });
  },
};

/**
 * Handles a client's change of a setting if it names a log of a topic, and otherwise returns false. The requests that
 * a node makes itself change only the log that they name, unless the sender has mistaken a grown log for a plain one.
 */
export function changesTopic({ service, client, id, payload }: Incoming, op: Op): boolean {
  const { session } = client;
  if (!isSettingOp(op)) return false;
  const { directory } = service.parts;
  const log = directory.find(new Reader(payload.buffer, payload.position, payload.end).str('log'))?.log;
  const isOwn = session.isForwarded || session instanceof Errand || session.identity.isServer;
  if (log === undefined || (isOwn && !log.settings.isGrown)) return false;
  const topic = partitionOfLog(log)?.topic;
  const refusal = refusalOfPartition(directory, log, `have its own settings: alter ${topic} instead`);
  if (refusal === null && log.settings.partitionCount === undefined) return false;
  const bytes = Buffer.from(payload.rest());
  if (!service.allow(client, op, id, log.name, 'manage')) return true;
  work(service, client, op, id, async () => {
    if (refusal !== null) throw refusal;
    const { changeSetting } = await import('./settings.ts');
    const response = await changeSetting(service, session.identity, op, bytes);
    return (w) => w.raw(response);
  });
  return true;
}

function isSettingOp(op: Op): op is SettingOp {
  return (SETTING_OPS as readonly Op[]).includes(op);
}
