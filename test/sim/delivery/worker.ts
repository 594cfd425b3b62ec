// A worker with every habit: it finishes, fails, gives back, snoozes, gives up, extends, overruns its lease and dies.
import * as groups from '../../../src/wire/groups/groups.ts';
import { fenceOf } from '../../../src/wire/groups/tokens.ts';
import { Outcome, Settle } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { Op } from '../../../src/wire/ops.ts';
import type { Prng } from '../../support/prng.ts';
import { demand } from '../core/failure.ts';
import { App } from './app.ts';
import { type Claim, type ClaimHistory, describe } from './claims.ts';
import type { Feeder } from './feeder.ts';
import type { Installation, Stage } from './stage.ts';

/** Of a lease, what is certain although clocks drift. */
const CERTAIN_SHARE = 0.99;
/** Longer than any group's lease, and shorter than what is left of one when its connection ends. */
const LONG_LEASE_MS = 4_500;

export interface Team {
  readonly log: string;
  readonly group: string;
  readonly leaseMs: number;
  readonly feeder: Feeder;
  readonly history: ClaimHistory;
  /** Workers lose their bad habits, so that the backlog drains. */
  isCalm: boolean;
  isOver: boolean;
}

export class Worker {
  readonly #stage: Stage;
  readonly #team: Team;
  readonly #app: App;
  readonly #prng: Prng;

  constructor(stage: Stage, { nodes }: Installation, name: string, team: Team) {
    this.#stage = stage;
    this.#team = team;
    this.#app = new App(stage, name, nodes);
    this.#prng = stage.prng.fork();
  }

  async run(): Promise<void> {
    while (!this.#team.isOver) {
      const claims = await this.#claim();
      const dies = !this.#team.isCalm && claims.some(({ offset }) => offset % 97 === 13);
      if (dies) this.#app.link.drop();
      else await Promise.all(claims.map((claim) => this.#work(claim)));
    }
  }

  async #claim(): Promise<Claim[]> {
    const { log, group, feeder, history } = this.#team;
    const prng = this.#prng;
    const limits = { maxRecords: prng.pick([1, 3, 20]), maxBytes: 0, waitMs: prng.pick([50, 1000, 3000]) };
    const request = { log, group, ...limits, leaseMs: 0 };
    const sentMs = this.#stage.nowMs;
    const outcome = await this.#app.call(Op.CLAIM, groups.claimRequest, request, groups.claimResponse);
    if (!outcome.ok) await this.#app.recover(Op.CLAIM, outcome);
    const { records, leaseMs } = outcome.ok ? outcome.value : { records: [], leaseMs: 0 };
    return records.map(({ token, offset, attempt, flags, record }) => {
      const times = { askedMs: sentMs, receivedMs: this.#stage.nowMs };
      const lease = { leaseMs, validUntilMs: sentMs + leaseMs * CERTAIN_SHARE };
      const facts = { worker: this.#app.name, token, number: fenceOf(token), offset, attempt };
      const isRetried = (flags & groups.CLAIMED_RETRIED) !== 0;
      const claim = { ...facts, ...times, ...lease, isRetried, sent: null, isAcked: false };
      this.#stage.say(describe(claim));
      this.#stage.counters.recordsRead++;
      feeder.check(offset, groups.contentOf(record)!, describe(claim));
      history.received(claim);
      return claim;
    });
  }

  async #work(claim: Claim): Promise<void> {
    const { leaseMs, isCalm } = this.#team;
    const prng = this.#prng;
    if (isCalm) return this.#settle(claim, Settle.DONE);
    await this.#stage.sleep(prng.next(20));
    if (prng.chance(0.02)) await this.#stage.sleep(prng.next(leaseMs * 3));
    for (let left = prng.chance(0.04) ? prng.between(1, 4) : 0; left > 0; left--) {
      await this.#stage.sleep(leaseMs * 0.45);
      await this.#extend(claim);
    }
    if (prng.chance(0.01)) {
      await this.#extend(claim, LONG_LEASE_MS);
      await this.#stage.sleep(prng.next(LONG_LEASE_MS));
    }
    if (prng.chance(0.01)) return this.#extend(claim, 0);
    if (claim.offset % 41 === 7) return this.#settle(claim, Settle.AGAIN);
    const { AGAIN, RELEASE, SNOOZE, DEAD, DONE } = Settle;
    const action = prng.chance(0.2) ? prng.pick([AGAIN, AGAIN, RELEASE, SNOOZE, SNOOZE, DEAD]) : DONE;
    await this.#settle(claim, action);
    if (prng.chance(0.1)) await this.#settle(claim, action);
  }

  async #extend(claim: Claim, leaseMs?: number): Promise<void> {
    const { log, group, history } = this.#team;
    const request = { log, group, tokens: [claim.token], leaseMs };
    if (leaseMs === 0) claim.sent = Settle.AGAIN;
    const sentMs = this.#stage.nowMs;
    const outcome = await this.#app.call(Op.EXTEND, groups.extendRequest, request, groups.outcomesResponse);
    if (!outcome.ok) return this.#app.recover(Op.EXTEND, outcome);
    const [result] = outcome.value.outcomes;
    this.#stage.say(`${describe(claim)} is extended: ${result}`);
    this.#checkRefusal(claim, result!);
    if (result !== Outcome.OK) return;
    claim.leaseMs = leaseMs ?? claim.leaseMs;
    claim.validUntilMs = sentMs + claim.leaseMs * CERTAIN_SHARE;
    history.judge(claim);
  }

  async #settle(claim: Claim, action: Settle): Promise<void> {
    const { log, group, history } = this.#team;
    const settlements = [{ token: claim.token, action, delayMs: NONE, error: 'it failed' }];
    // From now on the record may go to another worker.
    claim.sent = action;
    const request = { log, group, settlements };
    const { outcomes } = await this.#app.get(
      Op.SETTLE,
      groups.settleRequest,
      request,
      groups.outcomesResponse,
    );
    this.#stage.say(`${describe(claim)} is settled with ${action}: ${outcomes[0]}`);
    this.#checkRefusal(claim, outcomes[0]!);
    claim.isAcked ||= outcomes[0] === Outcome.OK;
    history.judge(claim);
  }

  #checkRefusal(claim: Claim, result: Outcome): void {
    demand(result !== Outcome.UNKNOWN_TOKEN, 'one claim', () => `the group has forgotten ${describe(claim)}`);
    const mayBeOver = claim.sent !== null || claim.validUntilMs <= this.#stage.nowMs;
    const { history } = this.#team;
    const isTimedOut = result === Outcome.EXPIRED && history.mayHaveTimeout;
    const isExcused = result === Outcome.OK || mayBeOver || isTimedOut || history.mayBeTaken(claim.offset);
    demand(isExcused, 'one claim', () => `${describe(claim)} has ended early: ${result}`);
  }
}
