// The stamps with which a source tells its mirrors that its limits or its scheduled records have changed.
import type { Limits } from '../../replica/modules/mirror-history.ts';
import { SCHEDULE } from '../../replica/modules/schedules/schedule.ts';
import type { LogReplica } from '../../replica/replica.ts';
import type { NodeService } from '../../serve/service.ts';
import { crc32 } from '../../wire/checksum.ts';
import { NO_SCHEDULE, type Stamps } from '../../wire/operations/mirror-readers.ts';
import { seriesPrefix } from '../../wire/schedules/schedule-log.ts';
import { ownLimits } from './limits.ts';

/** The stamp changes this often on a node that does not know the end of the schedule log. */
const UNKNOWN_END_MS = 4_000;

/** Works on any replica. */
export function stampsOf(service: NodeService, replica: LogReplica): Stamps {
  return { limitsStamp: stampOfLimits(ownLimits(replica)), scheduleStamp: stampOfSchedule(service, replica) };
}

export function stampOfLimits({ retainMs, retainBytes, budgetBytes, dropRead }: Limits): number {
  return hashOf(retainMs, retainBytes, budgetBytes, dropRead);
}

export function hasSameStamps(a: Stamps, b: Stamps): boolean {
  return a.limitsStamp === b.limitsStamp && a.scheduleStamp === b.scheduleStamp;
}

function stampOfSchedule(service: NodeService, { state: { modules }, descriptor }: LogReplica): number {
  if (!modules.has(SCHEDULE)) return NO_SCHEDULE;
  const { series, entered } = modules.of(SCHEDULE);
  const place = service.parts.directory.find(seriesPrefix(series) + descriptor.name);
  const { logStart, committedEnd } = place?.here?.replica ?? place?.here?.figures ?? {};
  const end = place === null ? 0 : (committedEnd ?? -Math.floor(service.clockMs / UNKNOWN_END_MS));
  return hashOf(place?.log.uid, entered.next, logStart, end) || 1;
}

function hashOf(...values: readonly unknown[]): number {
  const text = Buffer.from(values.join());
  return crc32(text, 0, text.length);
}
