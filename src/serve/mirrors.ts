// Handles MIRROR_ROLE. A promotion needs neither the source nor the mirror's settings.
import { findHead } from '../node/topics.ts';
import { requireWritable } from '../replica/admission.ts';
import { MIRROR, NO_PROGRESS, roleOf } from '../replica/modules/mirror.ts';
import { NONE } from '../wire/limits.ts';
import { MIRROR_ROLE, MirrorRole } from '../wire/operations/mirrors.ts';
import { handler } from './request.ts';
import type { Handlers, NodeService } from './service.ts';
import { invalidTopic } from './topics/refusals.ts';

export const MIRROR_HANDLERS: Handlers = handler(MIRROR_ROLE, async (request, replica, deadlineMs) => {
  const { modules, overlay, descriptor } = replica;
  const { log, promotes } = request.fields;
  requireWritable(replica);
  const head = promotes && !request.isServer ? findHead(request.service.parts.directory, descriptor) : null;
  if (head !== null && replica.context.isNamedByMirror?.(head.log))
    throw invalidTopic(`${log} is a partition: promote the topic ${head.log.name}`);
  const progress = modules.view(MIRROR).current ?? NO_PROGRESS;
  // A partition may have no mark yet when its head is promoted.
  if (promotes && (overlay.isMirror || request.isServer)) {
    modules.stage(MIRROR, { ...progress, role: MirrorRole.PROMOTED });
  }
  const role = roleOf(overlay.modules);
  await (promotes && role !== MirrorRole.NONE
    ? modules.committed(deadlineMs)
    : modules.confirmed(deadlineMs));
  if (promotes && role === MirrorRole.NONE) throw invalidTopic(`${log} is not a mirror`);
  if (promotes && descriptor.settings.partitionCount !== undefined)
    await promotePartitions(request.service, log);
  return { role, sourceUid: progress.sourceUid, isLoading: Number(progress.loadEnd !== NONE) };
});

async function promotePartitions(service: NodeService, topic: string): Promise<void> {
  const { existingPartitions, runAll } = await import('./topics/logs.ts');
  const { asServer, refOf } = await import('./topics/settings.ts');
  const { directory } = service.parts;
  await directory.refresh();
  const head = directory.find(topic);
  await runAll(head === null ? [] : existingPartitions(directory, head.log), ({ log }) =>
    asServer(service, (logs) => logs.invoke(MIRROR_ROLE, { ...refOf(log), promotes: 1 })),
  );
}
