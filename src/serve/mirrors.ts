// Handles MIRROR_ROLE. A promotion needs neither the source nor the mirror's settings.
import { findHead } from '../node/topics.ts';
import { requireWritable } from '../replica/admission.ts';
import { awaitsForwards } from '../replica/modules/described-rules.ts';
import { COPIED_POSITIONS, MIRROR, NO_PROGRESS, roleOf } from '../replica/modules/mirror.ts';
import { MIRROR_HISTORY, spansOf } from '../replica/modules/mirror-history.ts';
import type { ModuleStates } from '../replica/modules/states.ts';
import { currentOf } from '../replica/modules/whole-state.ts';
import type { LogReplica } from '../replica/replica.ts';
import { ErrorCode } from '../wire/errors.ts';
import { NONE } from '../wire/limits.ts';
import { MIRROR_ROLE, MirrorRole, type RoleResponse, SOURCE_READERS } from '../wire/operations/mirrors.ts';
import { handler } from './request.ts';
import type { Handlers } from './service.ts';
import { invalidTopic } from './topics/refusals.ts';

export const MIRROR_HANDLERS: Handlers = handler(MIRROR_ROLE, async (request, replica, deadlineMs) => {
  const { mirrorRole, promotePartitions } = await import('./topics/mirrors.ts');
  const { modules, overlay, descriptor, context } = replica;
  const { service } = request;
  const { log, promotes, wantsReport, waitedMs } = request.fields;
  const promotion = promotes ? await import('./promotion/promotion.ts') : null;
  const head = promotes && !request.isServer ? findHead(service.parts.directory, descriptor) : null;
  if (head !== null && (context.isNamedByMirror?.(head.log) || (await mirrorRole(service, head.log))))
    throw invalidTopic(`${log} is a partition: promote the topic ${head.log.name}`);
  const source = context.describeMirror?.(replica)?.source;
  // A mirror must be able to read the rest of a stopped log.
  if (!promotes && replica.condition.writes === ErrorCode.LOG_STOPPED)
    return { ...describeRole(replica, replica.state), source };
  requireWritable(replica);
  if (!promotes && waitedMs !== undefined) {
    const waited = await (await import('./promotion/wait.ts')).waitForMirror(service, replica, waitedMs);
    return { ...describeRole(replica, replica.state), ...waited };
  }
  const warnings = promotes ? warningsOf(replica) : [];
  if (promotion !== null) warnings.push(...promotion.beginPromotion(replica));
  // A partition may have no mark yet when its head is promoted.
  if (promotes && (overlay.isMirror || request.isServer)) {
    modules.stage(MIRROR, { ...(modules.view(MIRROR).current ?? NO_PROGRESS), role: MirrorRole.PROMOTED });
  }
  if (promotes) warnings.push(...releaseSourceReaders(replica));
  const description = describeRole(replica, overlay);
  const { role } = description;
  await (promotes && role !== MirrorRole.NONE
    ? modules.committed(deadlineMs)
    : modules.confirmed(deadlineMs));
  if (promotes && role === MirrorRole.NONE) throw invalidTopic(`${log} is not a mirror`);
  if (promotion === null) return { ...description, source };
  const promoted =
    descriptor.settings.partitionCount === undefined
      ? await promotion.finishPromotion(service, replica)
      : promotion.joinPartitions(await promotePartitions(service, descriptor));
  warnings.push(...promoted.warnings);
  return { ...description, warnings, source, report: wantsReport && promoted.report };
});

function describeRole(
  { descriptor, state }: LogReplica,
  { modules, nextOffset: end }: { readonly modules: ModuleStates; readonly nextOffset: number },
): RoleResponse {
  const progress = currentOf(modules, MIRROR) ?? NO_PROGRESS;
  const history = currentOf(modules, MIRROR_HISTORY);
  const needed = Math.min(modules.lowestOffset, state.modules.lowestOffset);
  return {
    role: roleOf(modules),
    sourceUid: progress.sourceUid,
    warnings: [],
    lineage: { end, tracksRestores: history !== null, spans: spansOf(progress, history) },
    neededOffset: needed === Infinity ? NONE : needed,
    firstPartitions: history?.firstPartitions ?? 0,
    sourceOffset: descriptor.settings.partitionCount === undefined ? progress.next : undefined,
  };
}

/** Says why a mirror that is about to be promoted may be incomplete. */
function warningsOf(replica: LogReplica): string[] {
  const { name: log, context, modules, overlay, descriptor } = replica;
  if ((modules.view(MIRROR).current ?? NO_PROGRESS).loadEnd !== NONE)
    return [`${log} was loading, so its keys may be missing or outdated`];
  if (!overlay.isMirror) return [];
  const isHead = descriptor.settings.partitionCount !== undefined;
  const trouble = context.describeMirror?.(replica)?.trouble ?? (isHead ? '' : 'was not connected');
  return trouble === '' ? [] : [`${log} ${trouble}, so it may lack records of its source`];
}

/** Deletes the position SOURCE_READERS if it keeps no record. Returns a warning if the log had that position. */
function releaseSourceReaders(replica: LogReplica): string[] {
  const { name: log, overlay, modules, writes } = replica;
  const offset = overlay.positions.get(SOURCE_READERS);
  if (offset === NONE || !modules.view(COPIED_POSITIONS).names.has(SOURCE_READERS)) return [];
  if (awaitsForwards(overlay.modules)) return [];
  if (offset < overlay.nextOffset) return [explainSourceReaders(log, offset)];
  writes.stagePosition(SOURCE_READERS, NONE);
  writes.flushPositions();
  modules.stage(COPIED_POSITIONS, { name: SOURCE_READERS, isCopied: 0 });
  return [`${log} lacks the groups and forwards of its source: create them before you append`];
}

export function explainSourceReaders(log: string, offset: number): string {
  return (
    `${log} keeps its records from offset ${offset} on for the groups and forwards of its former source: ` +
    `create those here, starting at that offset, and then run "sidelog position put ${log} ${SOURCE_READERS} none"`
  );
}
