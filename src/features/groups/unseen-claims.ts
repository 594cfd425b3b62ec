// Releases claims that never reached a worker, so that they do not use up an attempt. If this leader's term
// ends first, the next leader releases them.
//
// Invariant: a token is released only if it is certain to identify the same claim. If a claim's entry is lost
// with its leader, the next leader reuses the claim number.
import { Errand } from '../../serve/client.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import type { TokenParts } from '../../wire/groups/tokens.ts';
import { CLAIM_RECORDS_MAX, Settle } from '../../wire/groups/groups.ts';
import { makeToken } from '../../wire/groups/tokens.ts';
import { NONE } from '../../wire/limits.ts';
import { RELEASE_UNSEEN } from '../../wire/operations/groups.ts';
import type { Leader } from './leader.ts';
import type { JobQueue } from './job-queue.ts';

export class UnseenClaims {
  readonly #leader: Leader;
  readonly #schedule: JobQueue;
  readonly #tokens: TokenParts[] = [];

  constructor(leader: Leader, schedule: JobQueue) {
    this.#leader = leader;
    this.#schedule = schedule;
  }

  add(tokens: readonly TokenParts[]): void {
    this.#tokens.push(...tokens);
    this.passOn();
  }

  /**
   * Takes over the claims that the leader of `term` never delivered, in order to release them. They are
   * ignored unless that term directly precedes this one, because a leader in between may have reused their
   * numbers.
   */
  inherit(term: number, tokens: readonly TokenParts[]): void {
    if (this.#leader.term !== term + 1) return;
    this.#tokens.push(...tokens.filter(({ claim }) => claim <= this.#leader.inheritedClaim));
  }

  /** Releases the collected claims. The leader must be able to stage changes. */
  release(): void {
    if (this.#tokens.length === 0) return;
    const tokens = this.#tokens.splice(0);
    const requests = tokens.map((token) => ({ token, action: Settle.RELEASE, delayMs: NONE, error: '' }));
    this.#schedule.settle(requests, this.#leader.nowMs);
  }

  /**
   * Forwards the tokens to the next leader once the term is over. If that fails, their leases simply expire.
   */
  passOn(): void {
    const { service, replica, term, isStopped } = this.#leader;
    if (!isStopped || service.parts.directory.cluster === null) return;
    while (this.#tokens.length > 0) {
      const tokens = this.#tokens.splice(0, CLAIM_RECORDS_MAX).map((token) => makeToken(replica.uid, token));
      const request = {
        log: replica.name,
        logUid: replica.uid,
        group: this.#schedule.group.name,
        term,
        tokens,
      };
      const errand = new Errand(service, SERVER_IDENTITY);
      errand
        .invoke(RELEASE_UNSEEN, request)
        .catch(ignoreError(ProtocolError))
        .finally(() => errand.end());
    }
  }
}
