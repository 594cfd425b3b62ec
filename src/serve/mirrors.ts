// Handles MIRROR_ROLE. A promotion needs neither the source nor the mirror's settings.
import { requireWritable } from '../replica/admission.ts';
import { MIRROR, NO_PROGRESS, roleOf } from '../replica/modules/mirror.ts';
import { ErrorCode, FieldError } from '../wire/errors.ts';
import { MIRROR_ROLE, MirrorRole } from '../wire/operations/mirrors.ts';
import { handler } from './request.ts';
import type { Handlers, NodeService } from './service.ts';

export const MIRROR_HANDLERS: Handlers = handler(MIRROR_ROLE, async (request, replica, deadlineMs) => {
  const { modules, overlay, descriptor } = replica;
  const { log, promotes } = request.fields;
  requireWritable(replica);
  // A partition may have no mark yet when its head is promoted.
  if (promotes && (overlay.isMirror || request.isServer)) {
    modules.stage(MIRROR, { ...(modules.view(MIRROR).current ?? NO_PROGRESS), role: MirrorRole.PROMOTED });
  }
  const role = roleOf(overlay.modules);
  await (promotes && role !== MirrorRole.NONE
    ? modules.committed(deadlineMs)
    : modules.confirmed(deadlineMs));
  if (promotes && role === MirrorRole.NONE)
    throw new FieldError('log', ErrorCode.INVALID_ARGUMENT, { message: `${log} is not a mirror` });
  if (promotes && descriptor.settings.partitionCount !== undefined)
    await promotePartitions(request.service, log);
  return { role };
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
