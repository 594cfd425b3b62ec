// Several nodes' `Peers` on connections that the test carries: who dials whom, who counts, what waits and what is lost.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { beginMessage, CatchUpKind, endMessage } from '../../src/raft/codec.ts';
import { MessageKind } from '../../src/raft/types.ts';
import { Peers } from '../../src/peers/peers.ts';
import type { Channel } from '../../src/peers/link.ts';
import type { PeerNode, PeersOptions } from '../../src/peers/peers.ts';
import { Topic } from '../../src/peers/topics.ts';
import type { CallError } from '../../src/peers/calls.ts';
import { CLUSTER, Host, idOf, SECRET } from './wire.ts';

const test = suite('peers/peers');

const TICK_MS = 50;

interface Said {
  readonly level: string;
  readonly event: string;
  readonly fields: Record<string, string | number>;
}

class Member {
  readonly peers: Peers;
  readonly received: Buffer[] = [];
  readonly resets: string[] = [];
  readonly said: Said[] = [];
  overfull = false;
  readonly questions: string[] = [];
  leads = 0;

  constructor(net: Net, number: number, changes: Partial<PeersOptions>) {
    const options = { clusterId: CLUSTER, nodeId: idOf(number), introduction: { name: `n${number}`, starts: [idOf(number)] }, secret: SECRET, needsCertificate: false, heartbeatMs: 100, ...changes };
    this.peers = new Peers(options, {
      random: () => 0.5,
      randomBytes: (size) => Buffer.alloc(size, ++net.nonces),
      dial: (address, _attempt, connected, failed) => net.dial(address, connected, failed),
      receive: (message) => void this.received.push(message),
      reset: (nodeId) => void this.resets.push(nodeId),
      wallMs: () => 1_790_000_000_000 + 1_000 * number + net.nowMs,
      load: () => ({ freeBytes: 5e12, leads: this.leads }),
      overfull: () => this.overfull,
      answer: (from, topic, question) => {
        this.questions.push(question.toString());
        if (question.toString() === 'wait') return new Promise(() => {});
        return Promise.resolve(Buffer.from(`${from.name} ${topic} ${question.toString()}`));
      },
      logEvent: (level, event, fields) => void this.said.push({ level, event, fields }),
    });
  }
}

class Net {
  nowMs = 0;
  nonces = 0;
  /** The most connections that have stood at once. */
  openCountMax = 0;
  readonly members = new Map<string, Member>();
  readonly #wires: [Host, Host][] = [];

  /** Connections that were made, and those of them that stand. */
  get count(): number {
    return this.#wires.length;
  }

  get openCount(): number {
    return this.#wires.filter((ends) => ends.every(({ destroyed }) => !destroyed)).length;
  }
  readonly #dials: Array<() => void> = [];

  /** A process of this node; the one before it has gone. */
  start(number: number, changes: Partial<PeersOptions> = {}): Member {
    const member = new Member(this, number, changes);
    this.members.set(`n${number}:1`, member);
    return member;
  }

  /** The URI that each member's certificate has. */
  certificates: Record<string, string> = {};
  serials: Record<string, string> = {};

  dial(address: string, connected: Parameters<ConstructorParameters<typeof Peers>[1]['dial']>[2], failed: (why: string) => void): void {
    this.#dials.push(() => {
      const member = this.members.get(address);
      if (member === undefined) return failed('connect ECONNREFUSED');
      const ends: [Host, Host] = [new Host(), new Host()];
      const channelTo = (name: string): Channel => ({ binding: Buffer.alloc(0), certificate: this.certificates[name] ?? '', serial: this.serials[name] ?? '1' });
      ends[0].link = connected(ends[0], channelTo(address.slice(0, 2)));
      const preface = ends[0].take();
      ends[1].link = member.peers.accept(preface[4]!, ends[1], channelTo(ends[0].link.options.introduction.name));
      ends[1].link.receive(preface.subarray(8));
      this.#wires.push(ends);
      this.openCountMax = Math.max(this.openCountMax, this.openCount);
    });
  }

  /** The nodes among `names` that an open connection knows by another certificate than their current one. */
  shownAsOld(names: readonly string[]): string[] {
    const links = this.#wires.flat().map(({ link }) => link).filter((link) => link.open && names.includes(link.peerName));
    return links.filter((link) => link.options.channel.serial !== this.serials[link.peerName]).map((link) => link.peerName);
  }

  /** Time goes on; all that was sent arrives. */
  run(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; ) {
      this.nowMs += TICK_MS;
      for (const { peers } of this.members.values()) peers.tick(this.nowMs);
      this.carry();
    }
  }

  carry(): void {
    for (const dial of this.#dials.splice(0)) dial();
    for (let moved = true; moved; ) {
      moved = false;
      for (const [a, b] of this.#wires) {
        for (const [from, to] of [[a, b], [b, a]] as const) {
          if (from.destroyed !== to.destroyed && !to.finished) to.link.peerClosed();
          const bytes = from.destroyed ? Buffer.alloc(0) : from.take();
          if (bytes.length === 0 || to.destroyed) continue;
          moved = true;
          to.link.receive(bytes);
        }
      }
    }
  }

  /** The process of this node has gone. */
  kill(number: number): void {
    const { peers } = this.members.get(`n${number}:1`)!;
    this.members.delete(`n${number}:1`);
    peers.close();
    this.carry();
  }
}

const NODES: readonly PeerNode[] = [1, 2, 3].map((number) => ({ nodeId: idOf(number), name: `n${number}`, address: `n${number}:1` }));
const others = (number: number): PeerNode[] => NODES.filter(({ nodeId }) => nodeId !== idOf(number));

function cluster(): [Net, Member, Member, Member] {
  const net = new Net();
  const members = [1, 2, 3].map((number) => net.start(number)) as [Member, Member, Member];
  members.forEach((member, i) => member.peers.setNodes(others(i + 1)));
  net.run(500);
  return [net, ...members];
}

function message(kind: number, size = 0): Buffer {
  const w = beginMessage(kind, { clusterId: CLUSTER, logUid: idOf(9), from: 1, fromNode: idOf(1), to: 2, toNode: idOf(2), term: 1 }, size);
  w.reserve(size);
  return Buffer.from(endMessage(w));
}

const kindsOf = (member: Member): number[] => member.received.map((bytes) => bytes[5]!);

test('each node finds all others, hears what they say of themselves, and tells who is alive', () => {
  const [net, first, second] = cluster();
  second.leads = 7;
  net.run(200);
  assert.equal(first.peers.list().map(({ node, alive, leads, freeBytes, clockAheadMs }) => [node, alive, leads, freeBytes, clockAheadMs]), [['n2', true, 7, 5e12, 1_000], ['n3', true, 0, 5e12, 2_000]]);
  first.peers.send(idOf(2), message(MessageKind.Vote));
  first.peers.send(idOf(2), message(MessageKind.Append, 1000));
  net.carry();
  assert.equal(kindsOf(second).sort(), [MessageKind.Vote, MessageKind.Append]);
  assert.equal(first.said.map(({ event }) => event), ['node connected', 'node connected']);
});

test('the end of a process is told at once, and its next one is found by itself', () => {
  const [net, first, second, third] = cluster();
  net.kill(3);
  assert.ok(first.resets.includes(idOf(3)) && second.resets.includes(idOf(3)));
  assert.not(first.peers.isAlive(idOf(3)));
  assert.ok(first.peers.isAlive(idOf(2)));
  first.peers.send(idOf(3), message(MessageKind.Vote));
  assert.is(first.peers.droppedCount, 1);
  net.run(10_000);
  const again = net.start(3, { introduction: { name: 'n3', starts: [idOf(3), idOf(4)] } });
  again.peers.setNodes(others(3));
  net.run(100);
  assert.ok(first.peers.isAlive(idOf(3)) && again.peers.isAlive(idOf(1)));
  first.peers.send(idOf(3), message(MessageKind.Vote));
  net.carry();
  assert.equal(kindsOf(again), [MessageKind.Vote]);
  assert.equal(third.received, []);
  const trouble = first.said.filter(({ event }) => event === 'no connection between nodes');
  assert.equal(trouble.map(({ fields }) => fields), [{ peer: 'n3', address: 'n3:1', reason: 'connect ECONNREFUSED', times: 1 }], 'said once a minute');
});

test('a connection that is closed for its silence is in the log', () => {
  const [net, first] = cluster();
  // Nothing arrives any more.
  for (let ms = 0; ms < 4_000; ms += TICK_MS) first.peers.tick(net.nowMs + ms);
  const trouble = first.said.filter(({ event }) => event === 'no connection between nodes');
  assert.equal(trouble.map(({ fields }) => `${fields['peer']}: ${fields['reason']}`).sort(), ['n2: the other node is silent', 'n3: the other node is silent']);
});

test('of two processes of one node, and of a copied directory, only one counts', () => {
  const [net, first, second] = cluster();
  // A copy of n2's directory, started while n2 runs, at the address of n3.
  const copy = net.start(3, { nodeId: idOf(2), introduction: { name: 'n2', starts: [idOf(2), idOf(5)] } });
  copy.peers.setNodes(others(2));
  assert.match(copy.peers.doubt, /not reached the other nodes yet/);
  net.run(2_000);
  assert.match(copy.peers.doubt, /copied data directory/);
  assert.is(second.peers.doubt, '');
  assert.equal(copy.peers.list().map(({ alive }) => alive), [false, false]);
  assert.ok(copy.said.some(({ fields }) => /copied data directory/.test(String(fields['reason']))));
  assert.ok(first.peers.isAlive(idOf(2)) && second.peers.isAlive(idOf(1)));
  // The original is gone: the copy goes on from its last start. What was copied before that start does not.
  net.kill(2);
  net.run(3_000);
  assert.ok(first.peers.isAlive(idOf(2)));
  assert.is(copy.peers.doubt, '');
  net.kill(3);
  const stale = net.start(3, { nodeId: idOf(2), introduction: { name: 'n2', starts: [idOf(2), idOf(6), idOf(7)] } });
  stale.peers.setNodes(others(2));
  net.run(3_000);
  assert.not(first.peers.isAlive(idOf(2)));
  // A node that was started anew remembers, because the other one's start was kept with its address.
  const start = first.peers.startOf(idOf(2));
  assert.ok(start);
  net.kill(1);
  const again = net.start(1, { introduction: { name: 'n1', starts: [idOf(1), idOf(8)] } });
  again.peers.setNodes(others(1).map((node) => (node.nodeId === idOf(2) ? { ...node, start } : node)));
  net.run(3_000);
  assert.not(again.peers.isAlive(idOf(2)));
});

test('strangers, and nodes that were removed, are cut off; why is said on both sides', () => {
  const [net, first, second] = cluster();
  const stranger = net.start(4);
  stranger.peers.setNodes(NODES);
  net.run(500);
  const reasons = (member: Member): string => member.said.map(({ fields }) => fields['reason']).join();
  assert.match(reasons(stranger), /does not know the other/);
  assert.match(reasons(first), /does not know the other/);
  assert.ok(first.peers.failedCount >= 2);
  second.peers.setNodes(others(2).filter(({ name }) => name !== 'n1'));
  net.run(500);
  assert.not(first.peers.isAlive(idOf(2)));
  first.peers.send(idOf(2), message(MessageKind.Vote));
  net.carry();
  assert.equal(second.received, []);
});

test('where certificates are asked for, only one that names the node in this cluster lets it in', () => {
  const good = { n1: 'sidelog:///node/n1', n2: `sidelog://${CLUSTER}/node/n2` };
  for (const [third, alive] of [['sidelog:///node/n3', true], ['sidelog:///node/n2', false], ['', false], ['sidelog:///client/n3', false], [`sidelog://${idOf(8)}/node/n3`, false]] as const) {
    const net = new Net();
    net.certificates = { ...good, n3: third };
    const members = [1, 2, 3].map((number) => net.start(number, { needsCertificate: true }));
    members.forEach((member, i) => member.peers.setNodes(others(i + 1)));
    net.run(500);
    assert.equal(members[0]!.peers.list().map((peer) => peer.alive), [true, alive], third);
    assert.equal(members[2]!.peers.list().map((peer) => peer.alive), [alive, alive], third);
  }
});

test('with another certificate each node connects anew, one plane after the other, and nothing is lost or taken for an end', () => {
  const [net, first, second] = cluster();
  const [before, sent] = [net.count, 30];
  first.peers.renew();
  for (let i = 0; i < sent; i++) {
    first.peers.send(idOf(2), message(MessageKind.Append, 1000));
    net.run(TICK_MS);
  }
  assert.is(net.count, before + 4, 'two planes to each of two nodes');
  assert.is(net.openCountMax, before + 2, 'one plane at a time');
  assert.is(net.openCount, before);
  assert.is(second.received.length, sent);
  assert.equal([...first.resets, ...second.resets], []);
});

test('after renewals at any interval, no connection in either direction uses an old certificate', () => {
  for (let apartMs = 0; apartMs <= 2000; apartMs += TICK_MS) {
    const [net, first, second] = cluster();
    const before = net.openCount;
    for (const [name, member] of [['n1', first], ['n2', second]] as const) {
      net.serials[name] = '2';
      member.peers.renew();
      net.run(apartMs);
    }
    net.run(5000);
    assert.is(net.openCount, before);
    assert.equal(net.shownAsOld(['n1', 'n2']), [], `${apartMs} ms apart`);
    for (const { said, resets } of [first, second]) {
      assert.is(said.filter(({ event }) => event === 'old certificate no longer in use').length, 1);
      assert.equal(resets, []);
    }
  }
});

test('forwarded requests are taken in order during a renewal, also while a read waits on the old connection', async () => {
  const [net, first, second] = cluster();
  const forward = (text: string): Promise<Buffer> => first.peers.ask(idOf(2), Topic.FORWARD, Buffer.from(text), 60_000);
  const outcomes: string[] = [];
  const answered = ['wait'];
  forward('wait').catch(() => outcomes.push('the read has failed'));
  first.peers.renew();
  for (let i = 0; i < 30; i++) {
    forward(String(i)).then(() => answered.push(String(i)), (error: CallError) => error.maybeDone && outcomes.push(error.message));
    net.run(TICK_MS);
    await new Promise(setImmediate);
    net.carry();
    await new Promise(setImmediate);
  }
  assert.equal(outcomes, []);
  assert.equal(second.questions, answered);
  assert.is(answered.at(-1), '29');
});

test('a node whose ticks are late, but not enough for an election, keeps its connections', () => {
  const [net, first, second] = cluster();
  const before = net.count;
  for (let i = 0; i < 400; i++) {
    net.nowMs += TICK_MS;
    for (const { peers } of net.members.values()) if (peers !== first.peers || i % 9 === 0) peers.tick(net.nowMs);
    net.carry();
  }
  assert.is(net.count, before);
  assert.equal(second.resets, []);
});

test('a node that was renamed is known by the secret, and not by a certificate', () => {
  for (const needsCertificate of [false, true]) {
    const net = new Net();
    net.certificates = { n1: 'sidelog:///node/n1', n2: 'sidelog:///node/n2', other: 'sidelog:///node/other' };
    const first = net.start(1, { needsCertificate });
    const renamed = net.start(2, { needsCertificate, introduction: { name: 'other', starts: [idOf(2)] } });
    first.peers.setNodes([NODES[1]!]);
    renamed.peers.setNodes([NODES[0]!]);
    net.run(500);
    assert.is(first.peers.isAlive(idOf(2)), !needsCertificate);
    assert.is(/names another node than the data directory/.test(renamed.peers.doubt), needsCertificate);
  }
});

test('bytes under way to a slow node are bounded over all logs, and votes still pass', async () => {
  const [net, first, second] = cluster();
  second.overfull = true;
  net.run(TICK_MS);
  const appendSize = 1 << 20;
  // A thousand logs with a mebibyte each.
  const sent: number[] = [];
  const senders = Array.from({ length: 1000 }, async (_, i) => {
    const turn = first.peers.turn(idOf(2));
    const end = turn === null ? () => {} : await turn;
    if (end === null) return;
    first.peers.send(idOf(2), message(MessageKind.Append, appendSize));
    sent.push(i);
    end();
  });
  const settle = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
  await settle();
  assert.is(sent.length, 16);
  // An election needs nobody's disk.
  first.peers.send(idOf(2), message(MessageKind.Vote));
  net.run(2_000);
  await settle();
  assert.ok(kindsOf(second).includes(MessageKind.Vote));
  assert.is(sent.length, 16);
  assert.ok(first.peers.isAlive(idOf(2)) && second.peers.isAlive(idOf(1)));
  second.overfull = false;
  net.run(TICK_MS);
  await settle();
  assert.ok(sent.length > 16 && sent.length <= 32, `${sent.length}`);
  assert.equal(sent, sent.map((_, i) => i), 'in the order in which they came');
  // What waits for a connection dies with it.
  net.kill(2);
  await Promise.all(senders);
  assert.ok(sent.length <= 33);
  assert.is(first.peers.turn(idOf(2)), null);
});

test('requests of clients and entries take turns while the window is full', async () => {
  const [net, first, second] = cluster();
  const fillWindow = (): void => {
    second.overfull = true;
    net.run(TICK_MS);
    for (let i = 0; i < 17; i++) first.peers.send(idOf(2), message(MessageKind.Append, 1 << 20));
  };
  const forward = async (size: number): Promise<string> => {
    const asked = first.peers.ask(idOf(2), Topic.FORWARD, Buffer.alloc(size), 1_000).then(() => 'answered', (error) => error.message);
    net.carry();
    await new Promise((resolve) => setImmediate(resolve));
    net.carry();
    return asked;
  };
  for (let round = 0; round < 2; round++) {
    fillWindow();
    assert.equal([await forward(10), await forward(1 << 20), await forward(10)], ['answered', 'answered', 'the other node is too slow']);
    second.overfull = false;
    net.run(TICK_MS);
  }
});

test('what is no entry is dropped when far too much is under way', () => {
  const [net, first, second] = cluster();
  second.overfull = true;
  net.run(TICK_MS);
  for (let i = 0; i < 100; i++) first.peers.send(idOf(2), message(CatchUpKind.Part, 1 << 20));
  assert.is(first.peers.droppedCount, 100 - 32);
});

test('a question reaches the node that it is for', async () => {
  const [net, first] = cluster();
  const asked = first.peers.ask(idOf(2), 3, Buffer.from('ready?'), 1_000);
  net.carry();
  await new Promise((resolve) => setImmediate(resolve));
  net.carry();
  assert.is((await asked).toString(), 'n1 3 ready?');
  net.kill(2);
  const why = await first.peers.ask(idOf(2), 3, Buffer.alloc(0), 1_000).catch((error: Error & { maybeDone: boolean }) => [error.message, error.maybeDone]);
  assert.equal(why, ['there is no connection to the other node', false]);
});

test('a node that stood still for a while parts with nobody, and is not taken for alive meanwhile', () => {
  const [net, first, second, third] = cluster();
  net.members.delete('n2:1');
  net.run(2_000);
  assert.not(first.peers.isAlive(idOf(2)));
  assert.equal(first.resets, []);
  net.members.set('n2:1', second);
  net.run(300);
  assert.ok(first.peers.isAlive(idOf(2)) && second.peers.isAlive(idOf(1)) && third.peers.isAlive(idOf(2)));
  assert.equal([...first.resets, ...second.resets], []);
});

test.run();
