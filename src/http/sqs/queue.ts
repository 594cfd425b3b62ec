// A queue, as described by the settings and labels of its group. Attributes without a matching group setting
// are stored as labels that begin with `aws:`, a prefix that Amazon forbids for tags.
import { GET_GROUP_CONFIG } from '../../wire/operations/groups.ts';
import type { Call } from '../call.ts';
import type { GroupConfig } from '../../wire/groups/group-settings.ts';
import { LEASE_MS_MIN } from '../../wire/groups/groups.ts';
import type { IdSalt } from '../../wire/groups/id-salt.ts';
import { isDefaultDeadLog } from '../../wire/groups/log-names.ts';
import type { LogRef } from '../../wire/session/logs.ts';
import { isMissingQueue } from './errors.ts';
import { MESSAGE_SIZE_MAX, integerOf } from './input.ts';
import { GROUP } from './names.ts';

export const LABEL_PREFIX = 'aws:';
export const DELAY_SECONDS_MAX = 900;
export const WAIT_SECONDS_MAX = 20;
export const VISIBILITY_SECONDS_MAX = 43_200;

/** The numeric attributes that are stored as labels. */
export const NUMBER_LABELS = {
  DelaySeconds: { min: 0, max: DELAY_SECONDS_MAX, fallback: 0 },
  MaximumMessageSize: { min: 1_024, max: MESSAGE_SIZE_MAX, fallback: MESSAGE_SIZE_MAX },
  ReceiveMessageWaitTimeSeconds: { min: 0, max: WAIT_SECONDS_MAX, fallback: 0 },
} as const;

/** The attributes that only FIFO queues have, with their allowed values. The first value is the default. */
export const CHOICE_LABELS = {
  ContentBasedDeduplication: ['false', 'true'],
  DeduplicationScope: ['queue', 'messageGroup'],
  FifoThroughputLimit: ['perQueue', 'perMessageGroupId'],
} as const;
type Choices = typeof CHOICE_LABELS;

/** A lease cannot be 0, so the shortest lease represents a visibility timeout of 0. */
export const ZERO_VISIBILITY_LEASE_MS = LEASE_MS_MIN;

export class Queue {
  readonly ref: LogRef;
  readonly config: GroupConfig;
  readonly idSalt: IdSalt | undefined;

  constructor(ref: LogRef, config: GroupConfig, idSalt: IdSalt | undefined) {
    this.ref = ref;
    this.config = config;
    this.idSalt = idSalt;
  }

  get name(): string {
    return this.ref.log;
  }

  get isFifo(): boolean {
    return this.config.settings.byKey;
  }

  get visibilitySeconds(): number {
    const { leaseMs } = this.config.settings;
    return leaseMs === ZERO_VISIBILITY_LEASE_MS ? 0 : Math.ceil(leaseMs / 1000);
  }

  /** Null if the queue has no redrive policy. */
  get deadLetterQueue(): string | null {
    const { deadLog } = this.config.settings;
    return isDefaultDeadLog(deadLog, this.name, GROUP) ? null : deadLog;
  }

  label(name: string): string | undefined {
    return this.config.labels[LABEL_PREFIX + name];
  }

  /**
   * Reads a numeric attribute. An administrator can write anything to a label, so an invalid value yields the
   * default.
   */
  number(name: keyof typeof NUMBER_LABELS): number {
    const { min, max, fallback } = NUMBER_LABELS[name];
    const value = integerOf(this.label(name));
    return value >= min && value <= max ? value : fallback;
  }

  choice<Name extends keyof Choices>(name: Name): Choices[Name][number] {
    const choices: readonly Choices[Name][number][] = CHOICE_LABELS[name];
    return choices.find((choice) => choice === this.label(name)) ?? choices[0]!;
  }
}

export async function getQueue({ logs }: Call, log: string): Promise<Queue> {
  const { logUid, idSalt, ...config } = await logs.invoke(GET_GROUP_CONFIG, { log, group: GROUP });
  return new Queue({ log, logUid }, config, idSalt);
}

/** Resolves with null if the queue does not exist. */
export function findQueue(call: Call, log: string): Promise<Queue | null> {
  return getQueue(call, log).catch((error: unknown) => {
    if (!isMissingQueue(error)) throw error;
    return null;
  });
}
