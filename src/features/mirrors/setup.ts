// Creates or adopts a mirror's local log, and keeps the settings and partitions that it must share with its source.
import { findHead } from '../../node/topics.ts';
import { requireFsync } from '../../replica/admission.ts';
import { isCompacted } from '../../replica/modules/compaction/compaction.ts';
import { hasKeyIndex } from '../../replica/modules/key-index.ts';
import { existingPartitions } from '../../serve/topics/logs.ts';
import { refOf } from '../../serve/topics/settings.ts';
import { UNCOMPRESSED_ONLY } from '../../wire/keys.ts';
import { MIRROR_ROLE, MirrorRole } from '../../wire/operations/mirrors.ts';
import { ADD_PARTITIONS, CREATE_TOPIC, PartitionAction } from '../../wire/operations/topics.ts';
import { partitionName } from '../../wire/partitions.ts';
import { DEFAULT_SETTINGS } from '../../wire/session/logs.ts';
import { ForwardError } from '../forwards/retries.ts';
import type { Copy } from './copy.ts';
import { limitsOf } from './limits.ts';
import { raiseLimits } from './raise-limits.ts';
import type { SourceLog, SourceSettings } from './source.ts';
import type { Mirror } from './task.ts';

/** Creates the log, or a topic's head. Its leader applies the other settings (`alignSettings`). */
export async function createLog({ log, logs }: Mirror, source: SourceLog): Promise<void> {
  const { partitions, retainMs, retainBytes, segmentBytes, compressions } = await source.describe();
  // The read fails for an unfinished topic, whose number of partitions is not known yet.
  if ((partitions ?? 0) < 2) await source.range();
  const settings = { ...DEFAULT_SETTINGS, retainMs, retainBytes, segmentBytes, compressions };
  await logs.invoke(CREATE_TOPIC, { ...settings, log, partitions: partitions ?? 1, declared: null });
}

/** Marks an empty log as a mirror. A partition gets the role of its head. */
export async function adopt({ log, logs, service }: Mirror, copy: Copy): Promise<void> {
  const { directory } = service.parts;
  const { name, descriptor, overlay } = copy.replica;
  const refusal = new ForwardError(
    'held',
    `${log} has records of its own: mirror to another name, or delete it if you no longer need them`,
  );
  requireFsync(copy.replica, 'lose mirrored records');
  let role: MirrorRole = MirrorRole.MIRROR;
  if (name !== log) {
    const head = findHead(directory, descriptor);
    role = head
      ? (await logs.invoke(MIRROR_ROLE, { ...refOf(head.log), promotes: 0 })).role
      : MirrorRole.NONE;
  } else if (descriptor.settings.partitionCount !== undefined) {
    for (const partition of existingPartitions(directory, descriptor))
      if ((await logs.confirmedState(refOf(partition.log))).nextOffset > 0) throw refusal;
  }
  if (descriptor.settings.isGrown || (role !== MirrorRole.PROMOTED && overlay.nextOffset > 0)) throw refusal;
  if (role === MirrorRole.NONE) throw new ForwardError('retrying', `the topic ${log} is not a mirror yet`);
  copy.store({ role });
  await copy.committed();
}

/** The advice for a mirror whose source no longer matches it. The mirror may have the only copy of its records. */
export function keepOrStartOver({ log }: Mirror): string {
  return (
    `if the source has lost its data, take over with "sidelog log promote ${log}"; ` +
    'otherwise mirror the source to another name'
  );
}

/** The source's settings must belong to the history that the mirror follows. */
export async function alignSettings(mirror: Mirror, copy: Copy, source: SourceSettings): Promise<void> {
  const { replica } = copy;
  const { name: log, uid: logUid, overlay, descriptor } = replica;
  const { retainMs, retainBytes } = descriptor.settings;
  if (source.compact && mirror.copiesPositions)
    throw new ForwardError('held', 'the positions of a compacted log cannot be copied: remove copyPositions');
  if (!source.compact && isCompacted(replica))
    throw new ForwardError('held', `${log} is compacted, but its source is not: ${keepOrStartOver(mirror)}`);
  // A partition gets its first settings from its head.
  const isNew = copy.progress.sourceUid === '' && overlay.nextOffset === 0 && log === mirror.log;
  if (isNew && source.keyIndex && !hasKeyIndex(overlay.modules))
    await mirror.logs.alter({ log, logUid }, { keyIndex: true, compressions: UNCOMPRESSED_ONLY });
  const { budgetBytes, dropRead } = overlay.stream.rules;
  const hasOwnLimits =
    retainMs !== source.retainMs || retainBytes !== source.retainBytes || budgetBytes > 0 || dropRead;
  if (isNew && !hasOwnLimits && (source.budgetBytes > 0 || source.dropRead))
    await mirror.logs.alter(
      { log, logUid },
      { budgetBytes: source.budgetBytes, dropRead: source.dropRead === 1 },
    );
  copy.sourceSettings = source;
  // A longer retention time would keep erased values for longer than the source does.
  const limitMs = Math.min(retainMs || Infinity, source.retainMs);
  if (source.compact && !(isCompacted(replica) && retainMs === limitMs)) {
    const table = { compact: true, retainMs: limitMs, retainBytes: 0, dropRead: false };
    await mirror.logs.alter({ log, logUid }, { ...table, compressions: UNCOMPRESSED_ONLY });
  }
  await raiseLimits(mirror, copy, limitsOf(source));
}

/** Gives a head the settings and the partitions of its source. */
export async function alignTopic(mirror: Mirror, copy: Copy, source: SourceLog): Promise<void> {
  const { name: log, uid: logUid } = copy.replica;
  const settings = await source.describe();
  if (settings.partitions === undefined)
    throw new ForwardError('held', `${log} is a topic, but its source is not: ${keepOrStartOver(mirror)}`);
  const [known, sourceUid] = [copy.progress.sourceUid, settings.logUid.toString('hex')];
  const count = copy.replica.descriptor.settings.partitionCount!;
  // A head has no records to compare, so its partitions decide whether another uid has the same history.
  for (let index = 0; known !== '' && known !== sourceUid && index < count; index++) {
    const own = await mirror.logs.invoke(MIRROR_ROLE, { log: partitionName(log, index), promotes: 0 });
    if (own.sourceUid !== (await source.partition(index).describe()).logUid.toString('hex'))
      throw new ForwardError(
        'retrying',
        `the source was replaced, and partition ${index} does not follow it`,
      );
  }
  await alignSettings(mirror, copy, settings);
  if (known !== sourceUid) copy.store({ sourceUid });
  if (copy.history.firstPartitions === 0) copy.remember({ firstPartitions: count || settings.partitions });
  if (settings.partitions <= count) return;
  await copy.committed();
  const action = count === 0 ? PartitionAction.FINISH : PartitionAction.GROW;
  await mirror.logs.invoke(ADD_PARTITIONS, { log, logUid, action, value: settings.partitions });
}
