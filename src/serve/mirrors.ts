// Handles MIRROR_ROLE. A promotion needs neither the source nor the mirror's settings.
import { findHead } from '../node/topics.ts';
import { requireWritable } from '../replica/admission.ts';
import { MIRROR, NO_PROGRESS, roleOf } from '../replica/modules/mirror.ts';
import { NONE } from '../wire/limits.ts';
import { MIRROR_ROLE, MirrorRole } from '../wire/operations/mirrors.ts';
import { handler } from './request.ts';
import type { Handlers } from './service.ts';
import { invalidTopic } from './topics/refusals.ts';

export const MIRROR_HANDLERS: Handlers = handler(MIRROR_ROLE, async (request, replica, deadlineMs) => {
  const { mirrorRole, promotePartitions } = await import('./topics/mirrors.ts');
  const { modules, overlay, descriptor, context } = replica;
  const { service } = request;
  const { log, promotes } = request.fields;
  const head = promotes && !request.isServer ? findHead(service.parts.directory, descriptor) : null;
  if (head !== null && (context.isNamedByMirror?.(head.log) || (await mirrorRole(service, head.log))))
    throw invalidTopic(`${log} is a partition: promote the topic ${head.log.name}`);
  requireWritable(replica);
  const progress = modules.view(MIRROR).current ?? NO_PROGRESS;
  const warnings: string[] = [];
  if (progress.loadEnd !== NONE) warnings.push(`${log} was loading, so its keys may be missing or outdated`);
  else if (context.isMirrorHeld?.(replica))
    warnings.push(`${log} was held, so it may lack records of its source`);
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
    warnings.push(...(await promotePartitions(service, descriptor)));
  return { role, sourceUid: progress.sourceUid, warnings };
});
