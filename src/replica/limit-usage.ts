// Measures the tables of a log that have a limit, and that ordinary use can fill over time.
import { ORIGINS_MAX } from '../wire/forwards/origin.ts';
import { GROUPS_MAX, IN_FLIGHT_PER_GROUP_MAX, IN_FLIGHT_PER_LOG_MAX } from '../wire/groups/groups.ts';
import { LETTERS_OUT_OF_TURN_MAX } from '../wire/groups/jobs.ts';
import { CRON_BYTES_MAX, CRONS_MAX } from '../wire/schedules/cron.ts';
import { LOG_METADATA_SIZE_MAX } from './commit-details.ts';
import { ORIGINS } from './modules/forwards/origins.ts';
import { SENDERS } from './modules/forwards/senders.ts';
import { GROUPS } from './modules/groups/groups.ts';
import { CRONS } from './modules/schedules/crons.ts';
import type { LogSummary } from './summary.ts';

export type LogLimit = 'budget' | 'positions' | 'metadata' | 'groups' | 'jobs' | 'dead' | 'crons' | 'senders';

export interface LimitUsage {
  /** A share of 1 means that the limit is reached. */
  readonly shares: Readonly<Record<LogLimit, number>>;
  /** The dead-letter logs of this log's groups. */
  readonly deadLogs: readonly string[];
  /** If this log is an empty dead-letter log, these are the logs that may write to it. */
  readonly sources: readonly string[];
}

/** A sender that has been silent for longer does not count, because retired senders are meant to be evicted. */
const ACTIVE_SENDER_MS = 24 * 3_600_000;

export function limitUsageOf({ state, figures }: LogSummary): LimitUsage {
  const { positions, modules, appliedTime } = state;
  const groups = modules.has(GROUPS) ? [...modules.of(GROUPS).groups()] : [];
  const crons = modules.has(CRONS) ? [...modules.of(CRONS).rows()] : [];
  const senders = modules.has(SENDERS) ? [...modules.of(SENDERS).rows()] : [];
  const jobShare = groups.reduce((sum, { size }) => sum + size, 0) / IN_FLIGHT_PER_LOG_MAX;
  const cronBytes = crons.reduce((sum, { record }) => sum + record.length, 0);
  return {
    shares: {
      budget: figures.bytes / (state.stream.rules.budgetBytes || Infinity),
      positions: positions.size / state.limits.positionsMax,
      metadata: positions.metadataBytes / LOG_METADATA_SIZE_MAX,
      groups: groups.length / GROUPS_MAX,
      jobs: Math.max(jobShare, ...groups.map(({ size }) => size / IN_FLIGHT_PER_GROUP_MAX)),
      dead: Math.max(0, ...groups.map(({ letters }) => letters.outOfTurn.size)) / LETTERS_OUT_OF_TURN_MAX,
      crons: Math.max(crons.length / CRONS_MAX, cronBytes / CRON_BYTES_MAX),
      senders:
        senders.filter(({ lastSeen }) => appliedTime - lastSeen < ACTIVE_SENDER_MS).length / ORIGINS_MAX,
    },
    deadLogs: groups.map(({ settings }) => settings.deadLog),
    sources:
      modules.has(ORIGINS) && state.logStart === state.nextOffset ? [...modules.of(ORIGINS).sources] : [],
  };
}
