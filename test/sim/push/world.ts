// Three simulated nodes, each with the real push, worker and client, and one unreliable application. It must be
// run through build.ts, which puts the client and the push on simulated time.
//
// Checks:
// - done: a job is done only if the application has responded to it with a complete 2xx.
// - attempt: every attempt that a job has used has reached the application, unless a node was killed.
// - pause: a push stops claiming while the application is unreachable.
// - progress: every job ends as done or dead.
import { LogPins } from '../../../src/client/call.ts';
import { GroupAdmin } from '../../../src/client/groups/admin.ts';
import { Push } from '../../../src/features/push/push.ts';
import { linkOver } from '../../../src/wiring/push/pushes.ts';
import { Prng } from '../../support/prng.ts';
import { SimSocket } from '../net/stream.ts';
import type { SimNode } from '../node/sim-node.ts';
import { kill, Story } from '../story.ts';
import { SimApp, SimEndpoint } from './app.ts';
import { useScheduler } from './timers.ts';

const PARALLEL = 4;
const ATTEMPTS = 3;
const STEPS = 12;
const JOBS_PER_STEP = 5;
const GROUP = { maxAttempts: ATTEMPTS, delayMs: 200, leaseMs: 2_000, timeoutMs: 6_000 };

class World {
  readonly #story = new Story(3);
  readonly #prng: Prng;
  readonly #app: SimApp;
  readonly #killsNodes: boolean;
  readonly #pushes = new Map<SimNode, Push>();
  readonly #retired: Push[] = [];
  #admin!: ReturnType<typeof linkOver>;
  #jobs = 0;
  #kills = 0;
  #outages = 1;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.#app = new SimApp(this.#prng.fork());
    this.#killsNodes = seed % 3 === 0;
    useScheduler(this.#story.scheduler);
  }

  async run(): Promise<string | null> {
    const story = await this.#story.start();
    await story.finish(Promise.all(story.nodes.map((node) => this.#startPush(node))));
    this.#admin = this.#linkTo(story.nodes[0]!);
    const groups = new GroupAdmin({ link: this.#admin, pins: new LogPins(), requestTimeoutMs: 40_000 });
    await story.pass(3);
    await story.finish(groups.alter('jobs', 'mail', GROUP));
    for (let step = 0; step < STEPS; step++) {
      for (let i = 0; i < JOBS_PER_STEP; i++) await story.produce(story.nodes[0]!, 'jobs', `${this.#jobs++}`);
      await story.pass(this.#prng.between(0, 100) / 1000);
      await this.#disturb();
      await story.pass(this.#prng.between(10, 4000) / 1000);
    }
    this.#app.state = 'up';
    const verdict = await this.#check(groups);
    for (const push of this.#pushes.values()) push.close();
    void this.#admin.close();
    await story.pass(3);
    return verdict;
  }

  async #disturb(): Promise<void> {
    const story = this.#story;
    const node = this.#prng.pick(story.nodes);
    const push = this.#pushes.get(node)!;
    const choice = this.#prng.next(4);
    if (this.#app.state !== 'up' && this.#prng.chance(0.6)) this.#app.state = 'up';
    else if (choice < 2) {
      this.#outages++;
      this.#app.crash(choice === 0 ? 'refusing' : 'silent');
    } else if (choice === 2 && !this.#killsNodes) await story.transfer('jobs', node);
    else {
      if (choice === 3) await story.finish(push.finish());
      else await this.#killAndRestart(node, push);
      push.close();
      this.#retired.push(push);
      await story.finish(this.#startPush(node));
    }
  }

  async #killAndRestart(node: SimNode, push: Push): Promise<void> {
    this.#kills++;
    kill(node);
    push.close();
    await this.#story.start();
  }

  #startPush(node: SimNode): Promise<void> {
    const ports = { link: this.#linkTo(node), endpoint: new SimEndpoint(this.#app), logEvent: () => {} };
    const settings = { log: 'jobs', group: 'mail', target: '', parallel: PARALLEL };
    const push = new Push(settings, { ...ports, workerName: node.name, shutdownTimeoutMs: 1_000 });
    this.#pushes.set(node, push);
    return push.begin();
  }

  #linkTo(node: SimNode): ReturnType<typeof linkOver> {
    const host = { name: `push@${node.name}`, awake: true, deliver: (event) => event(), whenAwake: () => {} };
    const open = (): SimSocket => {
      const [mine, theirs] = SimSocket.pair(this.#story.network, host, node.process ?? host);
      if (node.listening) node.accept(theirs);
      else theirs.destroy();
      mine.resume();
      return mine;
    };
    return linkOver(open, () => this.#prng.next32() / 2 ** 32);
  }

  async #check(groups: GroupAdmin): Promise<string | null> {
    const story = this.#story;
    const describe = () => story.finish(groups.describe('jobs', 'mail'));
    for (let seconds = 0; (await describe()).backlog > 0; seconds++) {
      if (seconds > 120) return 'progress: jobs are left';
      await story.pass(1);
    }
    const page = await story.finish(groups.listJobs('jobs', 'mail', { state: 'dead', limit: 1000 }));
    const dead = new Set(page.jobs.map(({ offset }) => offset));
    if ((await describe()).done + dead.size !== this.#jobs) return 'progress: a job is neither done nor dead';
    for (let offset = 0; offset < this.#jobs; offset++) {
      const { attempts, hasSucceeded, wasGivenUp } = this.#app.historyOf(offset);
      if (!dead.has(offset) && !hasSucceeded) return `done: job ${offset} is done without a 2xx`;
      const used = dead.has(offset) && !wasGivenUp ? ATTEMPTS : Math.max(...attempts);
      if (used - attempts.size > this.#kills) {
        return `attempt: job ${offset} has used ${used} attempts, and only [${[...attempts]}] were sent`;
      }
    }
    const pushes = [...this.#retired, ...this.#pushes.values()];
    const released = pushes.reduce((sum, push) => sum + push.status.released, 0);
    const releasedMax = this.#outages * story.nodes.length * PARALLEL * 2;
    return released > releasedMax
      ? `pause: ${released} jobs were released in ${this.#outages} outages`
      : null;
  }
}

/** Resolves with `CHECK: what went wrong`, or with null. */
export function runWorld(seed: number): Promise<string | null> {
  return new World(seed).run();
}
