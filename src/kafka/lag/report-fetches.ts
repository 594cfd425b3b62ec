// Tells the coordinator where a connection begins to read each partition (coordinator/first-fetches.ts).
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { KafkaCaller } from '../connection/caller.ts';
import { callOnce, tracksFirstFetches } from '../coordinator/readers.ts';
import type { Wanted } from '../requests/fetch-pages.ts';
import { partitionOf } from '../topics/partitions.ts';

/** The Fetch does not wait for the report. After a lost report, the member's start is unknown. */
export function reportFirstFetches(caller: KafkaCaller, wanted: readonly Wanted[]): void {
  const { front, places, identity } = caller;
  const { service } = front;
  const partitions = wanted.flatMap(({ log, refusal, offset }) => {
    if (refusal !== null || places.hasBegun(log) || !Number.isSafeInteger(offset) || offset < 0) return [];
    const partition = partitionOf(service.parts.directory, log);
    if (partition === null || !caller.may('consume', log)) return [];
    places.begin(log);
    return { ...partition, offset };
  });
  if (partitions.length === 0) return;
  places.forgetDeleted();
  if (!tracksFirstFetches(service)) return;
  const request = { clientId: caller.clientId, clientHost: caller.address, partitions };
  service
    .asServer((logs) => callOnce(logs, identity.name, 'fetched', request))
    .catch(ignoreError(ProtocolError));
}
