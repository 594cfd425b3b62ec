// What a node does for Kafka's clients while it is cut off from the majority of its cluster. It serves the logs that
// need none of the missing nodes. A connection that asks for anything else is closed, because clients never leave a
// broker that still responds.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { KafkaFront } from '../front.ts';
import type { KafkaCaller } from './caller.ts';

/** Whether the node is cut off, and cannot serve this log or topic for that reason. */
export function isBeyondReach(front: KafkaFront, name: string): boolean {
  if (!front.isCutOff) return false;
  const { directory } = front.service.parts;
  const log = directory.find(name)?.log;
  // Only the catalog's leader can confirm that a log is missing, or how many partitions a topic has.
  if (log === undefined || log.settings.partitionCount !== undefined) return true;
  return directory.cluster!.isCutOffFrom(log.uid);
}

/** @throws a transient ProtocolError, and ends the connection after its open requests, if the log is beyond reach */
export function requireWithinReach(caller: KafkaCaller, name: string): void {
  if (!isBeyondReach(caller.front, name)) return;
  caller.end();
  throw cutOffError();
}

export function cutOffError(): ProtocolError {
  return new ProtocolError(ErrorCode.NO_LEADER, {
    message: 'this node cannot reach a majority of its cluster',
  });
}
