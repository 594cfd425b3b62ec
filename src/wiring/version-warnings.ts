// Warns at startup about settings that the active version disables. Forwards and pushes are not listed here,
// because each of them logs why it cannot run.
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type ActiveVersion,
  KAFKA_CLUSTER_VERSION,
  PARTIAL_FAILURES_VERSION,
  TASKS_VERSION,
} from '../node/active-version.ts';
import type { Settings } from '../start/config.ts';
import type { Logger } from '../text/logger.ts';
import { ErrorCode, hasCode, ProtocolError } from '../wire/errors.ts';

const RETRY_MS = 1_000;

interface VersionedSetting {
  readonly flag: string;
  readonly version: number;
  /** What does not work below that version, as the subject of a sentence. */
  readonly what: string;
  isGiven(settings: Settings): boolean;
}

const VERSIONED_SETTINGS: readonly VersionedSetting[] = [
  {
    flag: '--link-listen',
    version: TASKS_VERSION,
    what: 'reading a stream through a signed link',
    isGiven: ({ linkListen }) => linkListen !== null,
  },
  {
    flag: '--kafka',
    version: PARTIAL_FAILURES_VERSION,
    what: "writing or joining a group through Kafka's protocol",
    isGiven: ({ kafka }) => kafka,
  },
  {
    flag: '--kafka-brokers',
    version: KAFKA_CLUSTER_VERSION,
    what: "showing the other nodes to Kafka's clients",
    isGiven: ({ kafka, kafkaBrokers, join }) => kafka && kafkaBrokers === 'cluster' && join.length > 0,
  },
];

/**
 * Logs one warning for each disabled setting. A cluster node knows the active version only when it has reached a
 * majority, so startup must not wait for the result.
 */
export async function warnOfDisabledSettings(
  settings: Settings,
  activeVersion: ActiveVersion,
  logger: Logger,
  server: { readonly isStopping: boolean },
): Promise<void> {
  for (const { flag, version, what, isGiven } of VERSIONED_SETTINGS) {
    if (!isGiven(settings)) continue;
    while (!server.isStopping) {
      try {
        await activeVersion.require({ version, what, mayRaise: false });
        break;
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error;
        if (hasCode(error, ErrorCode.UNSUPPORTED_FEATURE)) {
          logger.log('warn', 'setting needs a higher active version', {
            setting: flag,
            reason: error.message,
          });
          break;
        }
        await sleep(RETRY_MS, undefined, { ref: false });
      }
    }
  }
}
