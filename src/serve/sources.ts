// Dead letters are records of the logs that they come from, so reading them takes `consume` on those too.
import { ORIGINS } from '../replica/modules/origins.ts';
import type { LogReplica } from '../replica/replica.ts';
import type { Identity } from '../wire/session/ports.ts';
import type { Policy } from './policy.ts';

const NO_SOURCES: readonly string[] = [];

/** The logs whose dead letters this log holds. */
export function sourcesOf({ state: { modules } }: LogReplica): readonly string[] {
  return modules.has(ORIGINS) ? [...modules.of(ORIGINS).sources] : NO_SOURCES;
}

/** Also asked before anything is shown that may quote a record, such as the error of a job. */
export function mayReadRecords(policy: Policy, identity: Identity, replica: LogReplica): boolean {
  const mayConsume = (log: string): boolean => policy.allows(identity, 'consume', log);
  return mayConsume(replica.name) && sourcesOf(replica).every(mayConsume);
}
