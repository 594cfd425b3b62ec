// Finds the name of a group's results log, which is not stored with the group.
import type { NodeService } from '../../../serve/service.ts';
import { resultsLogsOf } from '../../../wire/groups/job-outcomes.ts';
import { useOf } from '../dead-letters/dead-log.ts';

/**
 * Returns the alternate name if a log of that name is bound to `log`, and otherwise the usual name. The result
 * therefore stays the same if the usual name becomes free. Rejects with a retriable ProtocolError.
 */
export async function findResultsLog(service: NodeService, log: string, group: string): Promise<string> {
  const [usual, alternate] = resultsLogsOf(log, group);
  if (service.find(alternate, null) === null) return usual;
  return (await service.asServer((logs) => useOf(logs, alternate, log))) === 'own' ? alternate : usual;
}
