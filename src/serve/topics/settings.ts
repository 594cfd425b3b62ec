// Keeps the settings of a topic's logs equal. The head has the topic's settings: a change reaches it after the
// partitions, and a new partition copies them.
import type { LogFacts, Place } from '../../node/directory.ts';
import { findPartition } from '../../node/topics.ts';
import { type LogSettings, NO_CHANGE, plainSettings } from '../../replica/settings.ts';
import { Reader } from '../../wire/bytes.ts';
import type { Layout } from '../../wire/layout.ts';
import { alterLogRequest } from '../../wire/messages.ts';
import type { ResponseOf } from '../../wire/operation.ts';
import { SET_BUDGET } from '../../wire/operations/budget.ts';
import { ENABLE_COMPACTION, KAFKA_TOPIC, type LagLimits } from '../../wire/operations/compaction.ts';
import { SET_KEY_WINDOW } from '../../wire/operations/idempotency.ts';
import { SET_KEY_INDEX } from '../../wire/operations/keys.ts';
import { Op } from '../../wire/ops.ts';
import { describeOffline, headError, servedNameOf } from '../../wire/partitions.ts';
import type { LogRef, LogState } from '../../wire/session/logs.ts';
import type { Identity } from '../../wire/session/ports.ts';
import { alterBufferRequest } from '../../wire/streams/stream.ts';
import { Errand } from '../client.ts';
import type { NodeService } from '../service.ts';
import { absenceOf, confirmedHead, existingPartitions, indexesBelow, runAll } from './logs.ts';
import { invalidTopic, type SettingOp } from './refusals.ts';

const REQUESTS: Readonly<Record<SettingOp, Layout<LogRef>>> = {
  [Op.ALTER_LOG]: alterLogRequest,
  [Op.ALTER_BUFFER]: alterBufferRequest,
  [Op.SET_BUDGET]: SET_BUDGET.request,
  [Op.SET_KEY_WINDOW]: SET_KEY_WINDOW.request,
  [Op.SET_KEY_INDEX]: SET_KEY_INDEX.request,
  [Op.ENABLE_COMPACTION]: ENABLE_COMPACTION.request,
};

/** The settings that a log stores as entries, and not in the directory. */
type StoredSettings = LogState['rules'] & Pick<LogState, 'idempotencyWindowMs' | 'keyIndex' | 'compact'>;

export interface Template {
  readonly settings: LogSettings;
  readonly stored: StoredSettings;
  readonly isMarked: boolean;
  readonly lags: LagLimits | undefined;
}

export function changeSetting(
  service: NodeService,
  identity: Identity,
  op: SettingOp,
  payload: Buffer,
): Promise<Buffer> {
  return changeTopicLogs(service, identity, op, REQUESTS[op].read(new Reader(payload)));
}

/** Sends a request for a head to each log of its topic, and resolves with the head's response. */
export async function changeTopicLogs(
  service: NodeService,
  identity: Identity,
  op: SettingOp,
  fields: LogRef,
): Promise<Buffer> {
  const { directory } = service.parts;
  const uid = fields.logUid?.toString('hex') ?? null;
  await directory.refresh();
  const head = service.find(fields.log, uid)?.log;
  if (head === undefined) throw await absenceOf(directory, fields.log, uid);
  // Partition 0 would refuse this after the others had accepted it, and compaction cannot be undone.
  if (head.settings.partitionCount === 1 && op === Op.ENABLE_COMPACTION) throw headError(head.name, 1);
  // An offline partition would return with its former settings.
  const offline = indexesBelow(head.settings.partitionCount ?? 0).find(
    (i) => !findPartition(directory, head, i),
  );
  if (offline !== undefined) throw invalidTopic(describeOffline(head.name, offline));
  const errand = new Errand(service, identity);
  const changed = new Set<string>();
  const change = async (log: LogFacts): Promise<Buffer> => {
    changed.add(log.uid);
    return (await errand.ask(op, (w) => REQUESTS[op].write(w, { ...fields, ...refOf(log) }))).payload.rest();
  };
  const changePartitions = (): Promise<void> =>
    runAll(existingPartitions(directory, head), async ({ log }) => changed.has(log.uid) || change(log));
  try {
    await changePartitions();
    const response = Buffer.from(await change({ ...head, name: servedNameOf(head) }));
    // A partition that was created meanwhile may have copied the head's former settings.
    await directory.refresh();
    await changePartitions();
    return response;
  } finally {
    errand.end();
  }
}

/** Rejects with ProtocolError. */
export async function templateOf(service: NodeService, head: LogFacts): Promise<Template> {
  // The retention time is read first. If it was meant for a compacted topic, the state then shows that.
  const settings = plainSettings((await confirmedHead(service.parts.directory, head)).log.settings);
  const stored = storedOf(await service.asServer((logs) => logs.confirmedState(refOf(head))));
  const topic = stored.compact ? await kafkaTopicOf(service, head) : null;
  return { settings, stored, isMarked: topic?.isMarked === 1, lags: topic?.lags };
}

/** Whether the log was compacted through Kafka's protocol. Rejects with ProtocolError. */
export async function hasKafkaMark(service: NodeService, log: LogFacts): Promise<boolean> {
  return (await kafkaTopicOf(service, log)).isMarked === 1;
}

function kafkaTopicOf(service: NodeService, log: LogFacts): Promise<ResponseOf<typeof KAFKA_TOPIC>> {
  return service.asServer((logs) => logs.invoke(KAFKA_TOPIC, { ...refOf(log), setsMark: 0 }));
}

/** Changes the settings in which a partition differs from the template. Rejects with ProtocolError or DiskError. */
export async function applyTemplate(service: NodeService, template: Template, place: Place): Promise<void> {
  const { retainMs, retainBytes, compressions, replication } = template.settings;
  const { settings } = place.log;
  const ref = refOf(place.log);
  await service.asServer(async (logs) => {
    if (template.isMarked) await logs.invoke(KAFKA_TOPIC, { ...ref, setsMark: 1, lags: template.lags });
    await logs.alter(ref, {
      ...differences(template.stored, storedOf(await logs.confirmedState(ref))),
      ...differences({ retainMs, retainBytes, compressions }, settings),
    });
  });
  if (settings.replication !== replication)
    await service.parts.directory.alter(place, { ...NO_CHANGE, replication });
}

/**
 * A head that has replaced a lost grown log lacks the settings that were stored as entries. This copies them from a
 * partition that has a living replica, and does nothing unless partition 0 is offline.
 */
export async function restoreHeadSettings(service: NodeService, topic: string): Promise<void> {
  const { directory } = service.parts;
  const head = directory.find(topic);
  if (!head?.log.settings.partitionCount || findPartition(directory, head.log, 0) !== null) return;
  const { settings } = head.log;
  const source = existingPartitions(directory, head.log).find(
    ({ log }) =>
      log.settings.partition! < settings.partitionCount! && directory.cluster?.hasLivingVoter(log.uid),
  );
  if (source !== undefined)
    await applyTemplate(service, { ...(await templateOf(service, source.log)), settings }, head);
}

function storedOf({ rules, idempotencyWindowMs, keyIndex, compact }: LogState): StoredSettings {
  return { budgetBytes: rules.budgetBytes, dropRead: rules.dropRead, idempotencyWindowMs, keyIndex, compact };
}

function differences<Values extends object>(wanted: Values, current: NoInfer<Values>): Partial<Values> {
  const entries = Object.entries(wanted).filter(([name, value]) => current[name as keyof Values] !== value);
  return Object.fromEntries(entries) as Partial<Values>;
}

export function refOf({ name, uid }: LogFacts): LogRef {
  return { log: name, logUid: Buffer.from(uid, 'hex') };
}
