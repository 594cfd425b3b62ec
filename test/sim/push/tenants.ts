// Scenarios in which some of a push's jobs fail, with the real push in a simulated cluster. They must be run through
// build.ts. Each resolves with its measurements.
import { LogPins } from '../../../src/client/call.ts';
import { GroupAdmin } from '../../../src/client/groups/admin.ts';
import type { Endpoint, PushedJob } from '../../../src/features/push/endpoint.ts';
import { Push } from '../../../src/features/push/push.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import type { GroupChanges } from '../../../src/wire/groups/group-settings.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { linkOver } from '../../../src/wiring/push/pushes.ts';
import { ADMIN } from '../delivery/stage.ts';
import { SimSocket } from '../net/stream.ts';
import { Story } from '../story.ts';
import { performance, setTimeout, useScheduler } from './timers.ts';

/** Resolves with the status of the response. The value of each job is the name of its tenant. */
type Handler = (tenant: string, job: PushedJob) => number | Promise<number>;

const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

class Site {
  readonly story = new Story(3);
  readonly requests: { tenant: string; atMs: number }[] = [];
  push!: Push;
  #groups!: GroupAdmin;

  static async start(settings: GroupChanges, handler: Handler): Promise<Site> {
    const site = new Site();
    useScheduler(site.story.scheduler);
    await site.story.start();
    const ports = { link: site.#link(), endpoint: site.#endpoint(handler), logEvent: () => {} };
    const names = { log: 'jobs', group: 'mail', target: '', parallel: 8 };
    site.push = new Push(names, { ...ports, workerName: 'push', shutdownTimeoutMs: 1_000 });
    await site.story.finish(site.push.begin());
    site.#groups = new GroupAdmin({ link: site.#link(), pins: new LogPins(), requestTimeoutMs: 40_000 });
    await site.alter(settings);
    return site;
  }

  alter(settings: GroupChanges): Promise<void> {
    return this.story.finish(this.#groups.alter('jobs', 'mail', settings));
  }

  describe() {
    return this.story.finish(this.#groups.describe('jobs', 'mail'));
  }

  async enqueue(tenant: string, count: number, key: string | null = tenant): Promise<void> {
    const logs = this.story.nodes[0]!.service!.open(ADMIN);
    const batch = buildBatch(Array(count).fill({ key, value: tenant }));
    await this.story.finish(logs.append({ log: 'jobs' }, { batch, note: NO_NOTE, expectedOffset: NONE }));
    logs.end();
  }

  countOf(tenant: string): number {
    return this.requests.filter((request) => request.tenant === tenant).length;
  }

  /** Enqueues one job, and resolves with the time until it is sent. */
  async waitOf(tenant: string, key: string | null = tenant): Promise<number> {
    const [before, sinceMs] = [this.countOf(tenant), performance.now()];
    await this.enqueue(tenant, 1, key);
    await this.story.until(() => this.countOf(tenant) > before);
    return this.requests.findLast((request) => request.tenant === tenant)!.atMs - sinceMs;
  }

  async drained() {
    for (let seconds = 0; seconds < 300 && (await this.describe()).backlog > 0; seconds++)
      await this.story.pass(1);
    return this.describe();
  }

  #endpoint(handler: Handler): Endpoint {
    const content = { retryAfterMs: null, isDead: false, contentType: undefined, body: Buffer.alloc(0) };
    const post = async (job: PushedJob) => {
      const tenant = `${job.record.value}`;
      this.requests.push({ tenant, atMs: performance.now() });
      await sleep(2);
      return { status: await handler(tenant, job), text: () => '', ...content };
    };
    return { probe: async () => {}, post, close: () => {} };
  }

  #link(): ReturnType<typeof linkOver> {
    const node = this.story.nodes[0]!;
    const host = { name: 'push', awake: true, deliver: (event) => event(), whenAwake: () => {} };
    const open = (): SimSocket => {
      const [mine, theirs] = SimSocket.pair(this.story.network, host, node.process ?? host);
      node.accept(theirs);
      mine.resume();
      return mine;
    };
    return linkOver(open, () => 0.5);
  }
}

/** Some tenants get 503 for two minutes, while another sends single jobs and then a burst of slow ones. */
export async function unavailableTenants(count: number) {
  let isDown = true;
  const site = await Site.start({ fair: true }, async (tenant) => {
    if (tenant === 'slow') await sleep(2_000);
    return isDown && tenant.startsWith('broken') ? 503 : 200;
  });
  for (let i = 0; i < count; i++) await site.enqueue(`broken-${i}`, 300);
  const waitsMs: number[] = [];
  for (let i = 0; i < 8; i++) {
    await site.story.pass(11);
    waitsMs.push(await site.waitOf('healthy'));
  }
  const { attempts } = await site.describe();
  const { state } = site.push.status;
  const burstSinceMs = performance.now();
  await site.enqueue('slow', 80);
  await site.story.until(() => site.countOf('slow') === 80, 300);
  const burstMs = performance.now() - burstSinceMs;
  const brokenRequests = site.countOf('broken-0');
  isDown = false;
  const { dead, backlog } = await site.drained();
  return {
    waitsMs,
    attempts,
    state,
    burstMs,
    brokenRequests,
    dead,
    backlog,
    lastState: site.push.status.state,
  };
}

/** The application is down for 100 s. Afterward, the backlog of every tenant must run at full speed. */
export async function outage(tenants: number, maxAttempts: number) {
  let isDown = true;
  const site = await Site.start({ fair: true, maxAttempts }, () => (isDown ? 503 : 200));
  for (let i = 0; i < tenants; i++) await site.enqueue(`tenant-${i}`, 400 / tenants);
  await site.story.pass(100);
  const requests = site.requests.length;
  isDown = false;
  await site.story.pass(12);
  const { backlog: left } = await site.describe();
  return { requests, left, dead: (await site.drained()).dead };
}

/** Eight jobs without a key keep getting 504. */
export async function gatewayTimeouts() {
  const site = await Site.start({ maxAttempts: 100 }, (tenant) => (tenant === 'broken' ? 504 : 200));
  await site.enqueue('broken', 8, null);
  await site.story.pass(70);
  const before = site.requests.length;
  await site.story.until(() => site.requests.length > before);
  await site.story.pass(0.5);
  return { waitMs: await site.waitOf('healthy', null), brokenRequests: before };
}

/** One of four jobs crashes the application behind a proxy, which responds with `status` until it is back. */
export async function crashBehindProxy(status: number, keys: 'none' | 'one' | 'many') {
  let crashes = 0;
  let upAtMs = 0;
  const site = await Site.start({ maxAttempts: 3, fair: keys !== 'none' }, async (tenant) => {
    if (performance.now() < upAtMs) return status;
    const before = crashes;
    for (let ms = 0; ms < (tenant === 'crash' ? 500 : 1_500) && crashes === before; ms += 10) await sleep(10);
    if (tenant === 'crash') {
      crashes++;
      upAtMs = performance.now() + 8_000;
    }
    return crashes === before ? 200 : status;
  });
  for (const tenant of ['crash', 'a', 'b', 'c'])
    await site.enqueue(tenant, 1, { none: null, one: 'key', many: tenant }[keys]);
  const { done, dead } = await site.drained();
  return { done, dead };
}

/** A group without lanes ignores the key limits of claims, as an older leader does. */
export async function fairnessSwitchedOff() {
  const site = await Site.start({ fair: true }, () => 503);
  await site.enqueue('broken', 300);
  await site.story.pass(20);
  const before = (await site.describe()).attempts;
  await site.alter({ fair: false });
  await site.story.pass(20);
  return { claims: (await site.describe()).attempts - before };
}
