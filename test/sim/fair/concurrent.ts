// The run of `--groups` with tenants of very different sizes, in groups whose fairness and limit per key keep
// changing. Faults happen during requests, so the checks allow for every request whose outcome is unknown.
import { ALTER_GROUP } from '../../../src/wire/operations/groups.ts';
import { demand } from '../core/failure.ts';
import { App } from '../delivery/app.ts';
import { type Claim, describe } from '../delivery/claims.ts';
import { Feeder } from '../delivery/feeder.ts';
import type { GroupVariant } from '../delivery/group-world.ts';
import type { Installation, Stage } from '../delivery/stage.ts';
import type { Team } from '../delivery/worker.ts';

class TenantFeeder extends Feeder {
  /** One tenant appends 60 of every 100 jobs in a row. */
  override keyOf(offset: number): string {
    return offset % 100 < 60 ? 'bulk' : super.keyOf(offset);
  }
}

export const TENANTS: GroupVariant = {
  Feeder: TenantFeeder,
  async prepare(stage, site, team) {
    const operator = new LimitOperator(stage, site, team);
    while (!(await operator.alter()));
    team.history.onReceived = (claim) => operator.check(claim);
    if (stage.prng.chance(0.6)) void operator.keepAltering();
  },
};

/** Alters a group's settings, and checks that no key has more running jobs than any limit that may apply. */
class LimitOperator {
  readonly #stage: Stage;
  readonly #team: Team;
  readonly #app: App;
  /** Jobs that start without a limit may count toward no key, so only groups that always have one are checked. */
  readonly #isAlwaysLimited: boolean;
  /** A limit whose request got no response may take effect at any later time. */
  readonly #limits: { value: number; isAcked: boolean; untilMs: number }[] = [];
  #running: Claim[] = [];

  constructor(stage: Stage, { nodes }: Installation, team: Team) {
    this.#stage = stage;
    this.#team = team;
    this.#app = new App(stage, `${team.group}-limits`, nodes);
    this.#isAlwaysLimited = stage.prng.chance(0.6);
  }

  async keepAltering(): Promise<void> {
    while (!this.#team.isCalm) {
      await this.alter();
      await this.#stage.sleep(this.#stage.prng.next(4_000));
    }
  }

  /** Sends one request, and resolves with true if it succeeds. */
  async alter(): Promise<boolean> {
    const stage = this.#stage;
    const { log, group } = this.#team;
    const value = stage.prng.pick(this.#isAlwaysLimited ? [1, 2, 5] : [0, 0, 0, 2]);
    const changes = { fair: stage.prng.chance(0.6), maxHeldPerKey: value };
    const limit = { value, isAcked: false, untilMs: Infinity };
    this.#limits.push(limit);
    stage.say(`${this.#app.name} asks for ${JSON.stringify(changes)}`);
    const { op, request, response } = ALTER_GROUP;
    const outcome = await this.#app.call(op, request, { log, group, changes }, response);
    if (!outcome.ok) {
      await this.#app.recover(op, outcome);
      return false;
    }
    const previous = this.#limits.findLast(({ isAcked }) => isAcked);
    if (previous !== undefined) previous.untilMs = stage.nowMs;
    limit.isAcked = true;
    return true;
  }

  check(claim: Claim): void {
    const { feeder } = this.#team;
    const key = feeder.keyOf(claim.offset);
    if (key === '' || !this.#isAlwaysLimited) return;
    this.#running = this.#running.filter(({ sent }) => sent === null);
    // Each of these claims was made before the new one, and is certainly still valid.
    const others = this.#running.filter(
      (other) =>
        other.number < claim.number &&
        other.validUntilMs > claim.receivedMs &&
        feeder.keyOf(other.offset) === key,
    );
    const possible = this.#limits.filter(({ untilMs }) => untilMs >= claim.askedMs);
    const limit = Math.max(...possible.map(({ value }) => value));
    demand(
      others.length < limit,
      'key limit',
      () => `${describe(claim)} starts beside ${others.map(describe).join(', ')}; the limit is ${limit}`,
    );
    this.#running.push(claim);
  }
}
