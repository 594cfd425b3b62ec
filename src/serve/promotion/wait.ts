// Answers one request of `sidelog log wait`, on the leader of a mirrored log.
import { findPartition } from '../../node/topics.ts';
import { MIRROR, NO_PROGRESS, roleOf } from '../../replica/modules/mirror.ts';
import { DESCRIBED_READERS } from '../../replica/modules/described-readers.ts';
import { currentOf } from '../../replica/modules/whole-state.ts';
import type { LogReplica } from '../../replica/replica.ts';
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import { MIRROR_ROLE, MirrorRole } from '../../wire/operations/mirrors.ts';
import { partitionName } from '../../wire/partitions.ts';
import type { NodeService } from '../service.ts';
import { confirmedHead, indexesBelow } from '../topics/logs.ts';
import { refOf } from '../topics/settings.ts';

interface Waited {
  readonly lacks: string;
  readonly warnings: string[];
}

/** Rejects with ProtocolError, whose code is WRONG_STATE if waiting cannot help. */
export async function waitForMirror(
  service: NodeService,
  replica: LogReplica,
  waitedMs: number,
): Promise<Waited> {
  const { name: log, context, overlay, descriptor } = replica;
  const sinceMs = service.clockMs - waitedMs;
  if (roleOf(overlay.modules) === MirrorRole.PROMOTED)
    throw refusal(`${log} is promoted, and copies nothing`);
  const readiness = await context.awaitMirror?.(replica, sinceMs);
  if (!readiness) throw refusal(`this server has no --mirror for ${log}: run the command at the standby`);
  if (readiness.isHeld) throw refusal(`${log} cannot get everything from its source: ${readiness.lacks}`);
  if (readiness.lacks !== '')
    return { lacks: `${log} is not known to have everything: ${readiness.lacks}`, warnings: [] };
  if (descriptor.settings.partitionCount !== undefined) return waitForPartitions(service, replica, sinceMs);
  return { lacks: '', warnings: omissionsOf(replica) };
}

async function waitForPartitions(
  service: NodeService,
  { descriptor }: LogReplica,
  sinceMs: number,
): Promise<Waited> {
  const { directory } = service.parts;
  const { log: head } = await confirmedHead(directory, descriptor);
  const responses = await Promise.all(
    indexesBelow(head.settings.partitionCount!).map((index) => {
      const place = findPartition(directory, head, index);
      if (place === null)
        return { lacks: `${partitionName(head.name, index)} is being created`, warnings: [] };
      const request = {
        ...refOf(place.log),
        promotes: 0,
        waitedMs: Math.floor(service.clockMs - sinceMs),
      } as const;
      return service.asServer((logs) => logs.invoke(MIRROR_ROLE, request));
    }),
  );
  const lagging = responses.find(({ lacks }) => lacks !== '');
  if (lagging !== undefined) return { lacks: lagging.lacks ?? 'a node runs an older release', warnings: [] };
  return { lacks: '', warnings: responses.flatMap(({ warnings }) => warnings) };
}

/** Names what a mirror that has caught up still lacks. */
function omissionsOf({ name: log, state: { modules } }: LogReplica): string[] {
  const { lost, isTable } = currentOf(modules, MIRROR) ?? NO_PROGRESS;
  return [
    lost > 0 && `${log} has missed ${lost} of its source's records since it was created`,
    isTable === 1 && `${log} is compacted, so it copies no positions and no scheduled records`,
    isTable === 0 &&
      !modules.has(DESCRIBED_READERS) &&
      `${log} copies only records, because of copyPositions=false`,
  ].filter((warning) => warning !== false);
}

function refusal(message: string): ProtocolError {
  return new ProtocolError(ErrorCode.WRONG_STATE, { message });
}
