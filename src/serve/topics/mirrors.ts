// Keeps the logs of a mirrored topic in one role. The functions reject with ProtocolError.
import type { LogFacts } from '../../node/directory.ts';
import { MIRROR_ROLE, MirrorRole, type RoleResponse } from '../../wire/operations/mirrors.ts';
import type { NodeService } from '../service.ts';
import { confirmedHead, existingPartitions } from './logs.ts';
import { invalidTopic } from './refusals.ts';
import { refOf } from './settings.ts';

export async function mirrorRole(service: NodeService, log: LogFacts): Promise<MirrorRole> {
  return (await service.asServer((logs) => logs.invoke(MIRROR_ROLE, { ...refOf(log), promotes: 0 }))).role;
}

export function promote(service: NodeService, log: LogFacts): Promise<RoleResponse> {
  const request = { ...refOf(log), promotes: 1, wantsReport: true } as const;
  return service.asServer((logs) => logs.invoke(MIRROR_ROLE, request));
}

export async function promotePartitions(service: NodeService, head: LogFacts): Promise<RoleResponse[]> {
  const { directory } = service.parts;
  const partitions = existingPartitions(directory, (await confirmedHead(directory, head)).log);
  return Promise.all(partitions.map(({ log }) => promote(service, log)));
}

/** A mirrored topic gets its partitions from its source. */
export async function requireNoMirror(service: NodeService, head: LogFacts): Promise<void> {
  if ((await mirrorRole(service, head)) === MirrorRole.MIRROR)
    throw invalidTopic(`${head.name} cannot get more partitions, because it is a mirror: promote it first`);
}
