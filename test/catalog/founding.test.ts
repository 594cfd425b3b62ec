// Who founds a cluster: nodes that lose messages, stop, come back and are wiped never found two.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Founding, NO_RECORD } from '../../src/catalog/founding.ts';
import type { FoundingAnswer, FoundingQuestion, FoundingRecord } from '../../src/catalog/founding.ts';
import { Prng } from '../support/prng.ts';

const test = suite('catalog/founding');

interface Place {
  readonly address: string;
  nodeId: string;
  record: FoundingRecord;
  core: Founding | null;
  hasLogs?: boolean;
  /** The cluster that it founded or joined. */
  clusterId: string;
}

class World {
  nowMs = 0;
  readonly places: Place[] = [];
  readonly founded: string[] = [];
  readonly #prng: Prng;
  readonly #expect: number;

  constructor(prng: Prng, count: number, expect: number) {
    this.#prng = prng;
    this.#expect = expect;
    for (let i = 0; i < count; i++) this.places.push({ address: `n${i}:1`, nodeId: this.#newId(), record: NO_RECORD, core: null, clusterId: '' });
    for (const place of this.places) this.start(place);
  }

  #newId(): string {
    return this.#prng.bytes(16).toString('hex');
  }

  start(place: Place): void {
    place.core = new Founding({
      nodeId: place.nodeId, expect: this.#expect, hasLogs: place.hasLogs === true, addresses: this.places.map(({ address }) => address), record: place.record,
      newClusterId: () => this.#newId(), nowMs: this.nowMs,
    });
  }

  wipe(place: Place): void {
    Object.assign(place, { nodeId: this.#newId(), record: NO_RECORD, clusterId: '' });
    this.start(place);
  }

  /** One look of a node at what comes next; `lossChance` of a question or its answer. */
  step(place: Place, lossChance: number): void {
    const { core } = place;
    if (core === null || place.clusterId !== '') return;
    const step = core.next(this.nowMs);
    if (step.kind === 'store') place.record = step.record;
    else if (step.kind === 'found') this.founded.push((place.clusterId = step.clusterId));
    else if (step.kind === 'join') place.clusterId = this.places.find(({ address }) => address === step.address)!.clusterId;
    else for (const { address, question } of step.questions) {
      if (this.#prng.chance(lossChance)) continue;
      const answer = this.#ask(this.places.find((other) => other.address === address)!, question);
      if (answer !== null && !this.#prng.chance(lossChance)) core.heard(address, answer, this.nowMs);
    }
  }

  #ask(place: Place, question: FoundingQuestion): FoundingAnswer | null {
    if (place.clusterId !== '') return { kind: 'member', clusterId: place.clusterId };
    const answer = place.core?.answer(question, this.nowMs) ?? null;
    if (place.core !== null) place.record = place.core.record;
    return answer;
  }

  settle(): void {
    for (let i = 0; i < 2000 && this.places.some(({ clusterId }) => clusterId === ''); i++) {
      this.nowMs += 200;
      for (const place of this.places) this.step(place, 0);
    }
  }
}

test('three nodes found one cluster, and a fourth joins it', () => {
  const world = new World(new Prng(1), 4, 3);
  world.settle();
  assert.is(world.founded.length, 1);
  assert.ok(world.places.every(({ clusterId }) => clusterId === world.founded[0]));
});

test('a wiped founder joins the cluster that it has founded', () => {
  const world = new World(new Prng(2), 3, 3);
  world.settle();
  world.wipe(world.places.find(({ record }) => record.own?.state === 'founded')!);
  world.settle();
  assert.is(world.founded.length, 1);
});

test('a node that is wiped after its promise does not hold up the others for ever', () => {
  const world = new World(new Prng(3), 3, 3);
  while (!world.places.some(({ record }) => record.promise !== null)) {
    world.nowMs += 200;
    for (const place of world.places) if (!world.places.some(({ record }) => record.promise !== null)) world.step(place, 0);
  }
  world.wipe(world.places.find(({ record }) => record.promise !== null)!);
  world.settle();
  assert.is(world.founded.length, 1);
});

test('a node that may found alone asks everybody first', () => {
  const world = new World(new Prng(5), 3, 1);
  world.places[0]!.clusterId = 'c1'.repeat(16);
  world.settle();
  assert.equal(world.founded, []);
});

test('a node that expects no founders waits for a cluster', () => {
  const world = new World(new Prng(4), 2, 0);
  world.settle();
  assert.equal(world.founded, []);
  world.places[0]!.clusterId = 'c1'.repeat(16);
  world.settle();
  assert.is(world.places[1]!.clusterId, 'c1'.repeat(16));
});

test('whatever is lost, and whoever stops or is wiped before it has founded, there is at most one cluster', () => {
  const first = Number(process.env['SEED'] ?? 1);
  for (let seed = first; seed < first + 500; seed++) {
    const prng = new Prng(seed);
    const count = prng.pick([2, 3, 5]);
    const world = new World(prng, count, count);
    for (let i = 0; i < 400; i++) {
      world.nowMs += prng.next(2_000);
      const place = prng.pick(world.places);
      if (prng.chance(0.02)) world.start(place);
      // A founder that is wiped alone leaves a cluster that nobody knows: an operator frees the others.
      else if (prng.chance(0.01) && place.record.own?.state !== 'founded') world.wipe(place);
      else world.step(place, 0.3);
    }
    assert.ok(world.founded.length <= 1, `SEED=${seed}: ${world.founded.length} clusters`);
  }
});

test('two that propose at once do not wait for each other for ever', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const prng = new Prng(seed);
    const world = new World(prng, 5, 3);
    for (let i = 0; i < 30; i++) {
      world.nowMs += 500;
      world.step(prng.pick(world.places), 0.3);
    }
    world.settle();
    assert.is(world.founded.length, 1, `seed ${seed}`);
  }
});

test('the node with logs founds, whatever its id; with two of them nobody does', () => {
  for (let seed = 1; seed <= 20; seed++) {
    for (const withLogs of [1, 2]) {
      const world = new World(new Prng(seed), 3, 3);
      for (const place of world.places.slice(0, withLogs)) {
        place.hasLogs = true;
        world.start(place);
      }
      for (let i = 0; i < 30; i++) world.step(world.places[(seed * i) % 3]!, 0.3);
      world.settle();
      const founders = world.places.filter(({ record }) => record.own?.state === 'founded');
      assert.equal(founders.map(({ address }) => address), withLogs === 1 ? ['n0:1'] : [], `seed ${seed}`);
    }
  }
});

test('nobody founds beside a member that has no leader, or has fallen silent', () => {
  const core = new Founding({ nodeId: 'a', expect: 1, addresses: ['m:1'], record: NO_RECORD, newClusterId: () => 'c', nowMs: 0 });
  core.heard('m:1', { kind: 'member', clusterId: 'x', hasLeader: false }, 0);
  assert.equal([core.next(5_000).kind, core.next(500_000).kind], ['ask', 'ask']);
  core.heard('m:1', { kind: 'waiting', nodeId: 'b', expect: 0, own: null }, 500_000);
  assert.is(core.next(500_000).kind, 'store');
});

test.run();
