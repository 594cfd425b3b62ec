// What members take from each other: sealed packets, and a key ring that can change while they talk.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Gossip } from '../../src/membership/gossip.ts';
import { changeRing, decodeRing, encodeRing, KEY_SIZE, keyIdOf, mergeRings, ringOfSecret } from '../../src/membership/keyring.ts';
import type { Keyring } from '../../src/membership/keyring.ts';
import { PACKET_SIZE_MAX, ReplayWindow, Seal } from '../../src/membership/seal.ts';
import { SWIM_DEFAULTS } from '../../src/membership/settings.ts';
import { NodeState } from '../../src/wire/ops.ts';
import { Prng, testSeed } from '../support/prng.ts';
import { recordOf } from './lone.ts';
import { addressOf } from './world.ts';

const CLUSTER = 'c1'.repeat(16);
const SECRET_RING = ringOfSecret(Buffer.from('a secret'), CLUSTER);

/** Members whose packets arrive at once, unless `open` is false for the receiver. */
class Room {
  readonly members: Gossip[] = [];
  readonly kept: Keyring[] = [];
  readonly packets: Buffer[] = [];
  hasDatagrams = true;
  nowMs = 0;
  readonly #random = new Prng(1);

  add(ring: Keyring, clusterId = CLUSTER): Gossip {
    const n = this.members.length + 1;
    const at = (id: string): Gossip | undefined => this.members[Number.parseInt(id, 16) - 1];
    const gossip: Gossip = new Gossip({ clusterId, self: recordOf(n), ring, settings: SWIM_DEFAULTS }, {
      random: () => this.#random.next32() / 0x1_0000_0000,
      randomBytes: (size) => this.#random.bytes(size),
      send: (address, packet) => {
        this.packets.push(packet);
        if (this.hasDatagrams) this.members[Number(address.slice('10.0.0.'.length, -':8400'.length)) - 1]?.receive(packet, addressOf(n));
      },
      ask: async (id, question) => at(id)?.answer(question) ?? Promise.reject(new Error('nobody is there')),
      keepRing: (changed) => (this.kept[n - 1] = changed),
      event: () => {},
    });
    this.members.push(gossip);
    return gossip;
  }

  /** Every member hears of every other one. */
  async meet(): Promise<void> {
    const all = this.members.map((_, i) => recordOf(i + 1));
    for (const gossip of this.members) gossip.expect(all);
    await this.pass(5_000);
  }

  async pass(ms: number): Promise<void> {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += 50) {
      for (const gossip of this.members) gossip.tick(this.nowMs);
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  get isWhole(): boolean {
    return this.members.every((gossip) => gossip.members().every(({ state }) => state === NodeState.ALIVE));
  }

  get keys(): string[][] {
    return this.kept.map(({ keys }) => keys.map(keyIdOf));
  }
}

const packets = suite('membership/packets between members');

packets('5,000 that are malformed, cut, replayed, too large or made with other keys change nothing', async () => {
  const room = new Room();
  for (let n = 0; n < 3; n++) room.add(SECRET_RING);
  await room.meet();
  const [first] = room.members as [Gossip];
  const others = new Seal(CLUSTER, Buffer.alloc(16, 1), ringOfSecret(Buffer.from('another secret'), CLUSTER));
  const elsewhere = new Seal('c2'.repeat(16), Buffer.alloc(16, 1), SECRET_RING);
  const random = new Prng(testSeed('packets'));
  const known = room.packets.slice(0, 500);
  room.hasDatagrams = false;
  const before = first.members().map(({ forMs: _, ...member }) => member);
  const dropped = first.figures.dropped;
  for (let i = 0; i < 5_000; i++) {
    const packet = Buffer.from(random.pick(known));
    const broken = [
      () => packet,
      () => packet.subarray(0, random.next(packet.length)),
      () => ((packet[random.next(packet.length)]! ^= 1 << random.next(8)), packet),
      () => random.bytes(random.next(PACKET_SIZE_MAX + 100)),
      () => others.close(packet),
      () => elsewhere.close(Buffer.from('old')),
    ][i % 6]!;
    first.receive(broken(), addressOf(2));
  }
  // Some of the known ones were sent to other members: the first one may take each of them once.
  assert.ok(first.figures.dropped - dropped >= 5_000 - known.length, `${first.figures.dropped - dropped}`);
  assert.equal(first.members().map(({ forMs: _, ...member }) => member), before);
});

packets('none is larger than a frame of every network', async () => {
  const room = new Room();
  for (let n = 0; n < 40; n++) room.add(SECRET_RING);
  await room.meet();
  assert.ok(room.isWhole);
  assert.ok(Math.max(...room.packets.map(({ length }) => length)) <= PACKET_SIZE_MAX);
});

packets('each number is taken once, also out of order', () => {
  const window = new ReplayWindow();
  assert.equal([1, 3, 2, 3, 1, 2_000, 977, 976, 1_999, 1_999].map((count) => window.take(count)), [true, true, true, false, false, true, true, false, true, false]);
});

packets.run();

const rings = suite('membership/keys');

rings('a key is changed while members talk: install, use, remove', async () => {
  const room = new Room();
  for (let n = 0; n < 3; n++) room.add(SECRET_RING);
  await room.meet();
  const [first, second] = room.members as [Gossip, Gossip];
  const { keys: [old, fresh], reached, members } = await first.changeRing('install', '');
  assert.equal([reached, members, old], [3, 3, keyIdOf(SECRET_RING.keys[0]!)]);
  await second.changeRing('use', fresh!);
  await first.changeRing('remove', old!);
  assert.equal(room.keys, [[fresh], [fresh], [fresh]]);
  await room.pass(10_000);
  assert.ok(room.isWhole);
  assert.is(first.figures.dropped, 0);
  // One that missed all of it has only the key of the secret.
  const late = room.add(SECRET_RING);
  await room.meet();
  assert.ok(room.isWhole);
  assert.equal((await late.changeRing('list', '')).keys, [fresh]);
});

rings('without a secret members agree on the key of one of them', async () => {
  const room = new Room();
  for (let n = 1; n <= 5; n++) room.add({ version: 0, keys: [Buffer.alloc(KEY_SIZE, n)] });
  await room.meet();
  await room.pass(10_000);
  assert.ok(room.isWhole);
  assert.is(new Set(room.keys.map(String)).size, 1);
});

rings('without datagrams members know each other by connections alone', async () => {
  const room = new Room();
  room.hasDatagrams = false;
  for (let n = 0; n < 3; n++) room.add(SECRET_RING);
  await room.meet();
  await room.pass(60_000);
  assert.ok(room.isWhole);
});

rings('what cannot be done is said, and changes nothing', () => {
  const unused = Buffer.alloc(KEY_SIZE);
  const two = changeRing(SECRET_RING, 'install', '', Buffer.alloc(KEY_SIZE, 7));
  const used = keyIdOf(two.keys[0]!);
  assert.throws(() => changeRing(two, 'remove', used, unused), /is in use/);
  assert.throws(() => changeRing(two, 'use', 'ffffffff', unused), new RegExp(`there are ${used}, `));
  assert.throws(() => changeRing(two, 'swap', used, unused), /none of install, use/);
  let full = two;
  while (full.keys.length < 8) full = changeRing(full, 'install', '', Buffer.alloc(KEY_SIZE, full.keys.length + 10));
  for (const change of ['install', 'list']) assert.throws(() => changeRing(two, change, 'abc', unused), /takes no KEY_ID/);
  assert.throws(() => changeRing(full, 'install', '', unused), /remove one first/);
});

rings('all orders of merging lead to the same ring', () => {
  const made = [1, 2, 3].map((n): Keyring => ({ version: 0, keys: [Buffer.alloc(KEY_SIZE, n)] })) as [Keyring, Keyring, Keyring];
  for (const [a, b, c] of [[0, 1, 2], [2, 1, 0], [1, 0, 2]] as const) {
    const merged = mergeRings(mergeRings(made[a], made[b]), mergeRings(made[c], made[b]));
    assert.equal(merged, { version: 1, keys: made[0].keys });
  }
  assert.equal(decodeRing(encodeRing(made[1])), made[1]);
  for (const bad of ['', '{}', '{"version":1,"keys":[]}', '{"version":1,"keys":["00"]}', `{"version":-1,"keys":["${'0'.repeat(64)}"]}`]) assert.is(decodeRing(Buffer.from(bad)), null);
});

rings.run();
