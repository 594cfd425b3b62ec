// Decides whether a schedule log must erase its finished records (erasure.ts). A node asks this about closed logs too.
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import { targetOf } from '../../wire/schedules/schedule-log.ts';

/** Returns the target's retention time if its values must be erased, and otherwise 0. */
export function erasureRetainMs(
  service: NodeService,
  { name, descriptor }: Pick<LogReplica, 'name' | 'descriptor'>,
): number {
  const place = service.parts.directory.find(targetOf(name));
  const target = place?.here?.descriptor;
  const needsErasure = descriptor.feedsCompacted || target?.isCompacted || target?.feedsCompacted;
  return needsErasure ? (place?.log.settings.retainMs ?? 0) : 0;
}
