// The part of a simulated consumer that speaks one of the group protocols.
import { KafkaCode } from '../../../src/kafka-wire/errors.ts';
import { type Membership, partitionOf } from './group-requests.ts';

export const BUSY_CODES: readonly number[] = [
  KafkaCode.COORDINATOR_LOAD_IN_PROGRESS,
  KafkaCode.COORDINATOR_NOT_AVAILABLE,
];

/** With `ranges`, the members have no assignor in common, so the coordinator assigns. `heartbeat` is KIP-848. */
export type GroupProtocol = 'classic' | 'ranges' | 'heartbeat';

export interface MemberOptions {
  readonly group?: string;
  readonly protocol: GroupProtocol;
  readonly logs: readonly string[];
  /** Under the classic protocol, a cooperative member keeps reading while it rejoins. */
  readonly isCooperative: boolean;
  readonly sessionMs: number;
}

/** What a member tells the application. */
export interface Reader {
  readonly owned: readonly string[];
  read(): Promise<void>;
  assign(logs: readonly string[]): void;
  /** Commits, and stops reading. */
  revoke(logs: readonly string[]): Promise<void>;
  loseAll(): void;
}

export interface Member {
  readonly membership: Membership;
  readonly mustJoin: boolean;
  /** Joins if it must, and else sends a heartbeat. */
  poll(): Promise<void>;
  /** Reacts to the code of a response. `expected` has the codes that only this kind of request may get. */
  handle(what: string, code: number | null, expected: readonly number[], details?: string): void;
  /** Drops the first topic, or subscribes to it again. */
  changeSubscription(): void;
  leave(): Promise<void>;
}

export function topicsOf(logs: readonly string[], skipsFirst: boolean): string[] {
  return [...new Set(logs.map((log) => partitionOf(log).topic))].slice(Number(skipsFirst));
}
