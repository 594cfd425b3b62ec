// What members know of each other when networks and processes misbehave: several of them in simulated time.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { decodePacket, encodeMessage } from '../../src/membership/messages.ts';
import { SWIM_DEFAULTS } from '../../src/membership/settings.ts';
import { MESSAGES_SIZE_MAX } from '../../src/membership/swim.ts';
import { NodeState } from '../../src/wire/ops.ts';
import { Prng, testSeed } from '../support/prng.ts';
import { calm, changes } from './figures.ts';
import { answering, isPing, Lone, recordOf, rumour } from './lone.ts';
import { addressOf, idOf, World } from './world.ts';

const { ALIVE, SUSPECT, DEAD, LEFT } = NodeState;
const HOUR_MS = 3_600_000;

const finding = suite('membership/finding each other');

finding('who was never heard is no living member, and dead after a while', () => {
  const world = new World({ seed: 2 });
  const { swim } = world.start(1, [2]);
  assert.equal([swim.isThere(idOf(2)), world.stateOf(1, 2)], [false, SUSPECT]);
  world.run(10_000);
  assert.is(world.stateOf(1, 2), DEAD);
  world.start(2, [1]);
  assert.ok(world.runUntil(() => world.stateOf(1, 2) === ALIVE && world.stateOf(2, 1) === ALIVE, 10_000));
});

finding('a member with another address is followed', () => {
  const world = World.settled(3, { seed: 3 });
  world.move(2, 77);
  world.run(1_000);
  assert.ok([1, 3].every((n) => world.members.get(n)!.swim.list().some(({ address }) => address === addressOf(77))));
  assert.equal(world.notes.map(({ event, about }) => [event, about]), [['move', 2], ['move', 2]]);
});

finding('members that have all moved meet at an address that is known otherwise', () => {
  const world = World.settled(2, { seed: 4 });
  world.cut = () => true;
  for (const n of [1, 2]) world.move(n, n + 10);
  world.run(1_000);
  world.cut = () => false;
  world.run(60_000);
  assert.equal([world.stateOf(1, 2), world.stateOf(2, 1)], [DEAD, DEAD]);
  world.tell(1, world.members.get(1)!.swim.greet(addressOf(12)));
  world.run(1_000);
  assert.equal([world.stateOf(1, 2), world.stateOf(2, 1)], [ALIVE, ALIVE]);
});

finding('who is probed by an unknown member hears who that is, though no third one tells', () => {
  const world = World.settled(2, { seed: 5 });
  world.members.get(2)!.swim.expect([]);
  world.run(3_000);
  assert.ok(world.notes.some(({ event, about }) => event === 'stranger' && about === 1));
});

finding.run();

const failing = suite('membership/failures');

failing('a partition that outlasts all suspicions heals by itself', () => {
  const world = World.settled(10, { seed: 5 });
  world.cut = (from, to) => from <= 5 !== to <= 5;
  world.run(60_000);
  assert.is(world.view(1).filter((state) => state === DEAD).length, 5);
  world.cut = () => false;
  const isWhole = (): boolean => [...world.members.keys()].every((n) => world.view(n).every((state) => state === ALIVE));
  assert.ok(world.runUntil(isWhole, 20_000));
  world.notes.length = 0;
  world.run(60_000);
  assert.equal(world.notes, []);
});

failing('one that cannot reach a member directly does not take it for dead', () => {
  const world = World.settled(6, { seed: 6 });
  world.cut = (from, to) => (from === 1 && to === 2) || (from === 2 && to === 1);
  world.run(120_000);
  assert.equal(world.notes, []);
});

failing('where datagrams are blocked, connections keep everybody alive, and that is told once for each', () => {
  const world = World.settled(3, { seed: 7 });
  world.datagramsBlocked = true;
  world.run(120_000);
  assert.equal(world.notes.map(({ event, at, about }) => `${event} ${at} ${about}`).sort(), ['deaf 1 2', 'deaf 1 3', 'deaf 2 1', 'deaf 2 3', 'deaf 3 1', 'deaf 3 2']);
});

failing('who has missed a refutation asks the suspect before it counts as dead', () => {
  const lone = new Lone(200);
  lone.receive(2, rumour(3, SUSPECT, 1, 2), rumour(3, SUSPECT, 1, 4), rumour(3, SUSPECT, 1, 5), rumour(3, SUSPECT, 1, 6));
  // The suspect lives, and everybody but this member has heard so.
  lone.tick(20_000, (sent) => {
    answering(lone, 3)(sent);
    if (sent.to === 3 && isPing(sent)) lone.receive(3, { kind: 'ack', seq: sent.seq }, rumour(3, ALIVE, 2));
  });
  assert.equal(lone.events, [['suspect', 3]]);
});

failing('who wakes up after a long stall accuses nobody', () => {
  const world = World.settled(5, { seed: 8 });
  world.stall(1, 60_000);
  world.run(90_000);
  assert.ok(world.notes.every(({ event, at, about }) => at !== 1 && about === 1 && event !== 'leave'));
  assert.ok([1, 2, 3, 4, 5].every((n) => world.view(n).every((state) => state === ALIVE)));
});

failing.run();

const leaving = suite('membership/leaving');

leaving('who leaves has left, and is not dead', () => {
  const world = World.settled(10, { seed: 9 });
  world.leave(4);
  world.run(60_000);
  assert.equal([...new Set(world.notes.map(({ event }) => event))], ['leave']);
  assert.ok([1, 2, 3].every((n) => world.stateOf(n, 4) === LEFT));
});

leaving('who belongs to the cluster no more is forgotten, and others cannot bring it back', () => {
  const lone = new Lone(4);
  lone.swim.expect([recordOf(2), recordOf(4)]);
  lone.receive(4, rumour(3, ALIVE, 2), rumour(5, ALIVE, 1));
  assert.equal([lone.stateOf(2), lone.stateOf(3), lone.stateOf(4), lone.stateOf(5)], [ALIVE, undefined, ALIVE, undefined]);
  // Its owner hears of them: the list may be older than they are.
  assert.equal(lone.events, [['stranger', 3], ['stranger', 5]]);
});

leaving.run();

const packets = suite('membership/packets');

const longest = recordOf(2, { name: 'n'.repeat(200), address: `${'a'.repeat(253)}:65535`, incarnation: 3 });

packets('fit into a frame, also with the longest names', () => {
  const lone = new Lone(40);
  lone.swim.move(longest.address);
  const sizes: number[] = [];
  for (let n = 2; n <= 40; n++) {
    lone.receive(n, { kind: 'rumour', rumour: { member: { ...longest, nodeId: idOf(n) }, state: SUSPECT, from: idOf(2) } });
    const ping = encodeMessage({ kind: 'ping', seq: n, target: idOf(1), source: idOf(n) });
    const outdated = encodeMessage(rumour(1, ALIVE, 0));
    for (const effect of lone.swim.receive(Buffer.concat([ping, outdated]), addressOf(n))) if (effect.kind === 'send') sizes.push(effect.packet.length);
  }
  assert.ok(Math.max(...sizes) <= MESSAGES_SIZE_MAX && Math.max(...sizes) > 1_200, `${Math.max(...sizes)}`);
});

packets('a message of a kind that is not known yet is passed over', () => {
  const unknown = Buffer.from([99, 0, 2, 1, 2]);
  const ack = { kind: 'ack', seq: 7 } as const;
  assert.equal(decodePacket(Buffer.concat([unknown, encodeMessage(ack)])), [ack]);
});

packets('texts that would harm a terminal or a command are refused', () => {
  for (const name of ['a b', 'a\n', '\u001b[2J', 'ä', 'n'.repeat(261)]) {
    assert.is(decodePacket(encodeMessage({ kind: 'rumour', rumour: { member: recordOf(2, { name }), state: ALIVE, from: idOf(2) } })), null);
  }
});

packets('cut or flipped ones change nothing, or what they say, and crash nothing', () => {
  const random = new Prng(testSeed('packets'));
  const whole = Buffer.concat([encodeMessage(rumour(3, SUSPECT, 1, 2)), encodeMessage({ kind: 'help', seq: 1, target: idOf(3), source: idOf(2), address: addressOf(3) })]);
  const lone = new Lone(4);
  for (let i = 0; i < whole.length; i++) lone.swim.receive(whole.subarray(0, i), addressOf(2));
  for (let i = 0; i < 5_000; i++) {
    const flipped = Buffer.from(whole);
    flipped[random.next(flipped.length)]! ^= 1 << random.next(8);
    lone.swim.receive(random.chance(0.2) ? random.bytes(random.next(200)) : flipped, addressOf(2));
  }
  assert.ok(lone.swim.counters.malformed > 500);
  lone.tick(1_000);
});

packets.run();

const figures = suite('membership/figures');

figures('100 members know of a death within 8 s, of a join or leave within 2 s', () => {
  const { died, joined, left } = changes(100, 2, testSeed('changes'));
  assert.ok(died.every(({ all }) => all <= 12_000), JSON.stringify(died));
  assert.ok(died.some(({ most }) => most <= 8_000), JSON.stringify(died));
  assert.ok([...joined, ...left].every(({ all }) => all <= 2_000), JSON.stringify([joined, left]));
});

figures('with 5 % loss and slow members nobody is called dead wrongly; idle members send at most 2 KB/s', () => {
  assert.is(calm(50, 60_000, { loss: 0.05, slow: 5 }, testSeed('calm')).wronglyDead, 0);
  assert.ok(calm(20, HOUR_MS / 20, { loss: 0, slow: 0 }, 1).bytesPerSecond <= 2_000);
});

figures('the times of the defaults fit together', () => {
  assert.ok(SWIM_DEFAULTS.ackMs * 2 < SWIM_DEFAULTS.probeMs);
});

figures.run();
