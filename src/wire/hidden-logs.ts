// The logs that the server keeps for itself. No client can name them, and lists leave them out.
import { isScheduleLog } from './schedules/schedule-log.ts';

/** Has the members of Kafka's consumer groups (kafka/coordinator/). */
export const KAFKA_GROUPS_LOG = '$kafka-groups';

export function isHiddenLog(name: string): boolean {
  return name === KAFKA_GROUPS_LOG || isScheduleLog(name);
}

/**
 * The limit on the number of logs that applies when `name` is created. A log has at most one schedule log, so with
 * twice the limit and one more, a hidden log can always be created.
 */
export function logsMaxFor(name: string, logsMax: number): number {
  return isHiddenLog(name) ? 2 * logsMax + 1 : logsMax;
}
