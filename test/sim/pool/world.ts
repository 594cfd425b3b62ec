// A pool on simulated time: instances start, stop, sleep and die while the store and the endpoint fail. The
// rules are those that ship; the nodes are models.
import { unlessStoreError } from '../../../src/features/bucket/errors.ts';
import { drainInstances } from '../../../src/features/pool/drain.ts';
import { listInstances } from '../../../src/features/pool/markers.ts';
import { PoolMember } from '../../../src/features/pool/member.ts';
import type { MemberPorts, OwnNode, OwnStart, PoolPorts } from '../../../src/features/pool/ports.ts';
import { Prng } from '../../support/prng.ts';
import { Host, Site } from './host.ts';
import { type Endpoint, isFence, ModelNode } from './model-node.ts';

const MINUTE_MS = 60_000;
const FAULTS_MS = 60 * MINUTE_MS;
const CALM_MS_MAX = 360 * MINUTE_MS;

interface Process {
  readonly host: Host;
  readonly member: PoolMember;
  isStopping: boolean;
}

/** What a world has found, by the name of its check; null = nothing. */
export async function runWorld(seed: number): Promise<string | null> {
  return new World(seed).run();
}

class World {
  readonly #prng: Prng;
  readonly #site: Site;
  readonly #processes: Process[] = [];
  /** Without pauses nobody who lives may be fenced, and nothing may be written after its prefix is gone. */
  readonly #hasPauses: boolean;
  /** Acked and not delivered: the instance of each record. */
  readonly #owed = new Map<string, string>();
  readonly #delivered = new Set<string>();
  readonly #refused = new Set<string>();
  /** A record that the endpoint never answers until the end, and that blocks those behind it. */
  #poison = '';
  #records = 0;
  #isEndpointAway = false;
  #isCalm = false;
  #failure: string | null = null;

  constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.#site = new Site(this.#prng);
    this.#hasPauses = this.#prng.chance(0.6);
    this.#site.failureRate = this.#prng.pick([0, 0.02, 0.1]);
    this.#site.lateMsMax = this.#hasPauses ? 10 * MINUTE_MS : 20;
    this.#site.onChange = (key) => this.#checkFindable(key.split('/')[1]!);
  }

  async run(): Promise<string | null> {
    const site = this.#site;
    const hasFailed = (): boolean => this.#failure !== null;
    for (let count = 0; count < 3; count++) this.#start();
    while (site.nowMs < FAULTS_MS && !hasFailed()) {
      this.#disturb();
      await site.pass(this.#prng.between(1000, 3 * MINUTE_MS), hasFailed);
    }
    if (!hasFailed()) await this.#settle();
    if (!hasFailed()) await this.#finish();
    return this.#failure;
  }

  #fail(check: string, what: string): void {
    this.#failure ??= `${check}: ${what}, in minute ${Math.floor(this.#site.nowMs / MINUTE_MS)}`;
  }

  readonly #endpoint: Endpoint = (record) => {
    if (this.#isEndpointAway || record === this.#poison) return 'away';
    if (this.#refused.has(record)) return 'refused';
    this.#owed.delete(record);
    this.#delivered.add(record);
    return 'accepted';
  };

  get #running(): Process[] {
    return this.#processes.filter(({ host, isStopping }) => !host.isDead && !isStopping);
  }

  #disturb(): void {
    const [prng, site, running] = [this.#prng, this.#site, this.#running];
    const victim = running.length > 0 ? prng.pick(running) : null;
    const action = prng.pick(['start', 'start', 'stop', 'kill', 'pause', 'endpoint', 'store', 'drain']);
    if (action === 'endpoint') this.#isEndpointAway = !this.#isEndpointAway;
    else if (action === 'drain' && this.#hasPauses) void this.#drain(false);
    else if (action === 'store') {
      site.isUnreachable = prng.chance(0.4);
      site.after(prng.between(1, 12) * MINUTE_MS, () => Object.assign(site, { isUnreachable: false }));
    } else if (victim === null || action === 'start') {
      if (running.length < 5) this.#start();
    } else if (action === 'stop') void this.#stop(victim);
    else if (action === 'kill') victim.host.isDead = true;
    else if (this.#hasPauses) victim.host.pause(prng.between(1, 15) * MINUTE_MS);
  }

  #newHost(): Host {
    const [prng, host] = [this.#prng, new Host(this.#site)];
    let calls = 0;
    host.onCall = () => {
      if (this.#isCalm) return;
      const chance = ++calls < 4 ? 0.1 : 0.004;
      if (this.#hasPauses && prng.chance(chance)) host.pause(prng.between(4, 12) * MINUTE_MS);
      if (prng.chance(0.002)) host.isDead = true;
    };
    return host;
  }

  #portsOf(host: Host): PoolPorts {
    return {
      store: host.store,
      clockMs: () => this.#site.nowMs,
      sleep: (ms, signal) => host.sleep(ms, signal),
      newId: () => this.#prng.bytes(8).toString('hex'),
      logEvent: () => {},

      adopt: async (_, store, signal) => {
        const node = new ModelNode(host, store);
        await node.open(this.#endpoint, signal);
        return node;
      },
    };
  }

  #start(): void {
    const host = this.#newHost();
    const ports: MemberPorts = {
      ...this.#portsOf(host),
      startOwn: (start) => this.#startOwn(host, start),
      onFailure: (error) => this.#fail('crash', String(error)),
      logEvent: (_, event) => {
        if (event === 'instance was taken for dead' && !this.#hasPauses) {
          this.#fail('needless', 'an instance that lives was taken for dead');
        }
      },
    };
    const process = { host, member: new PoolMember(ports, 'web'), isStopping: true };
    this.#processes.push(process);
    void process.member.start().then(() => Object.assign(process, { isStopping: false }));
  }

  async #startOwn(host: Host, { instance, store, announce, onFenced }: OwnStart): Promise<OwnNode> {
    const node = Object.assign(new ModelNode(host, store), { onFenced });
    await node.open(this.#endpoint);
    await announce();
    let isServing = true;
    void this.#produce(host, node, instance, () => isServing);
    return {
      stop: async () => {
        isServing = false;
        await host.sleep(this.#prng.between(0, 9000));
        await node.close();
        return this.#isCalm || this.#prng.chance(0.8) ? node.backlog() : null;
      },
    };
  }

  async #produce(host: Host, node: ModelNode, instance: string, isServing: () => boolean): Promise<void> {
    const prng = this.#prng;
    while (isServing() && !this.#isCalm) {
      const record = `record ${++this.#records}`;
      if (prng.chance(0.02)) this.#refused.add(record);
      else if (prng.chance(0.005)) this.#poison ||= record;
      if ((await node.append(record)) && !this.#delivered.has(record)) this.#owed.set(record, instance);
      this.#checkFindable(instance);
      await host.sleep(prng.between(1, 3 * MINUTE_MS));
    }
  }

  async #stop(process: Process): Promise<void> {
    process.isStopping = true;
    const kill = (): unknown => Object.assign(process.host, { isDead: true });
    if (!this.#isCalm) this.#site.after(this.#prng.between(5000, 30_000), kill);
    await process.member.stop();
    kill();
  }

  async #drain(retriesDead: boolean): Promise<void> {
    const ports = this.#portsOf(this.#newHost());
    const options = { signal: new AbortController().signal, timeoutMs: MINUTE_MS, retriesDead, discard: [] };
    try {
      for await (const _ of drainInstances(ports, await listInstances(ports.store), options));
    } catch (error) {
      unlessStoreError(error);
    }
  }

  /** Only one member is left, which must deliver all that can be delivered. */
  async #settle(): Promise<void> {
    const site = this.#site;
    this.#isCalm = true;
    this.#isEndpointAway = false;
    Object.assign(site, { isUnreachable: false, failureRate: 0 });
    await site.pass(16 * MINUTE_MS);
    for (const { host } of this.#processes) host.isDead = true;
    this.#start();
    const isDeliverable = ([record, instance]: [string, string]): boolean =>
      !this.#refused.has(record) && instance !== this.#owed.get(this.#poison);
    const stranded = () => [...this.#owed].find(isDeliverable);
    const untilMs = site.nowMs + CALM_MS_MAX;
    while (stranded() !== undefined && site.nowMs < untilMs) await site.pass(MINUTE_MS);
    if (stranded() !== undefined) this.#fail('progress', `${stranded()} has not arrived`);
  }

  /** The endpoint is mended, the last member stops, and an operator drains the pool. */
  async #finish(): Promise<void> {
    const site = this.#site;
    this.#poison = 'none';
    await site.pass(15 * MINUTE_MS);
    for (const process of this.#running) void this.#stop(process);
    await site.pass(MINUTE_MS);
    this.#refused.clear();
    void this.#drain(true);
    await site.pass(15 * MINUTE_MS);
    if (this.#owed.size > 0) this.#fail('progress', `${[...this.#owed][0]} has not arrived in the end`);
    const isData = (key: string): boolean =>
      key.includes('/packs/') && !isFence(site.objects.get(key)!.bytes);
    const [left] = this.#hasPauses ? [] : site.keysUnder('').filter(isData);
    // A note that comes late is a marker again, and is dealt with as one.
    const [marker] = site.keysUnder('markers/');
    if ((left ?? marker) !== undefined) this.#fail('tidy', `${left ?? marker} is left`);
  }

  /** Whoever lists the markers must get to each record that is owed. */
  #checkFindable(instance: string): void {
    const site = this.#site;
    const [record] = [...this.#owed].find(([, of]) => of === instance) ?? [];
    if (record === undefined) return;
    if (site.objects.has(`instances/${instance}/drained`)) this.#fail('lost', `${record} counts as drained`);
    if (site.keysUnder(`markers/${instance}/`).length === 0)
      this.#fail('lost', `no marker leads to ${record}`);
  }
}
