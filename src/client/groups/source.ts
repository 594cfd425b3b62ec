// A worker's state for one log's group: its requests, its leases, and its unsent settlements.
import { OUTCOME_SENTENCES, type TokenOutcome } from '../../wire/groups/described-groups.ts';
import type { ProtocolError } from '../../wire/errors.ts';
import { ErrorCode } from '../../wire/errors.ts';
import { Settle } from '../../wire/groups/groups.ts';
import type { Settlement } from '../../wire/groups/groups.ts';
import type { Lease } from './leases.ts';
import { Leases } from './leases.ts';
import type { GroupRequests } from './requests.ts';
import { performance, setTimeout } from '../timers.ts';

/**
 * The delay before repeating a request that failed, or that a server answered without waiting because it is
 * shutting down.
 */
const PAUSE_MS = 50;

const ENDED_MEANWHILE = 'the lease expired, and the job had ended before the settlement arrived';

const SNOOZE_AS_FAILURE = {
  action: Settle.AGAIN,
  error: 'the job asked to snooze, which the server cannot do yet',
};

export interface SourceEvents {
  /** Called at most once per lease. */
  lost(lease: Lease): void;
  /** Called if the server does not support snooze. The snoozed attempts then count as failed. */
  cannotSnooze(error: ProtocolError): void;
  /** Called when an extension fails. Returns false if a retry is pointless. */
  mayExtendAgain(error: ProtocolError): boolean;
  /** Called when a settlement fails. Returns false if a retry is pointless. */
  maySettleAgain(error: ProtocolError): boolean;
}

interface OwedSettlement extends Settlement {
  readonly lease: Lease;
  /** True if the lease had expired when the handler ended. */
  readonly isLate: boolean;
}

export class Source {
  readonly requests: GroupRequests;
  readonly leases: Leases;
  readonly #events: SourceEvents;
  readonly #owed: OwedSettlement[] = [];

  constructor(requests: GroupRequests, events: SourceEvents) {
    this.requests = requests;
    this.#events = events;
    this.leases = new Leases(requests, {
      lost: events.lost,
      failed: (error) => {
        if (events.mayExtendAgain(error)) return;
        this.leases.loseAll(`the lease cannot be extended: ${error.message}`);
      },
    });
  }

  /** The number of settlements that are not sent yet. */
  get owed(): number {
    return this.#owed.length;
  }

  /** Queues a settlement for the next `sendSettlements`. */
  settle(lease: Lease, { action, delayMs, error, result }: Omit<Settlement, 'token'>): void {
    this.leases.finish(lease);
    const isLate = performance.now() >= lease.endsAtMs;
    this.#owed.push({ token: lease.token, action, delayMs, error, result, lease, isLate });
  }

  async sendSettlements(): Promise<void> {
    const settlements = this.#owed.splice(0);
    await this.#send(settlements);
    for (const { lease } of settlements) this.leases.settled(lease);
  }

  async #send(owed: readonly OwedSettlement[]): Promise<void> {
    let settlements = owed;
    for (;;) {
      try {
        const outcomes = await this.requests.settle(settlements);
        for (const [i, settlement] of settlements.entries()) this.#noteOutcome(settlement, outcomes[i]!);
        return;
      } catch (thrown) {
        const error = thrown as ProtocolError;
        if (error.status === ErrorCode.UNSUPPORTED_FEATURE && settlements.some(isSnooze)) {
          this.#events.cannotSnooze(error);
          settlements = settlements.map((one) => (isSnooze(one) ? { ...one, ...SNOOZE_AS_FAILURE } : one));
        } else if (this.#events.maySettleAgain(error)) await pause();
        else return;
      }
    }
  }

  /** A settlement that was resent also gets `already-settled`, so that outcome alone does not show a loss. */
  #noteOutcome({ lease, action, isLate }: OwedSettlement, outcome: TokenOutcome): void {
    if (outcome === 'ok' || (action === Settle.RELEASE && outcome !== 'taken-over')) return;
    if (outcome !== 'already-settled') this.leases.lose(lease, OUTCOME_SENTENCES[outcome]);
    else if (isLate) this.leases.lose(lease, ENDED_MEANWHILE);
  }
}

function isSnooze({ action }: Settlement): boolean {
  return action === Settle.SNOOZE;
}

export function pause(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
}
