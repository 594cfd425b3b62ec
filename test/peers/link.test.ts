// The proof between two nodes against everybody who has none, and what a connection carries after it.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CALLS_MAX } from '../../src/peers/calls.ts';
import type { CallError } from '../../src/peers/calls.ts';
import type { LinkOptions } from '../../src/peers/link.ts';
import { CHALLENGE_SIZE, OPEN_SIZE, PROOF_SIZE, Verdict, WELCOME_SIZE } from '../../src/peers/proof.ts';
import { exchange, idOf, makeEnd } from './wire.ts';
import type { End } from './wire.ts';

const test = suite('peers/link');

function pair(dialer: Parameters<typeof makeEnd>[2] = {}, acceptor: Parameters<typeof makeEnd>[2] = {}): [End, End] {
  return [makeEnd('dialer', 1, dialer), makeEnd('acceptor', 2, acceptor)];
}

function openPair(): [End, End] {
  const ends = pair();
  exchange(...ends);
  assert.ok(ends[0].link.open && ends[1].link.open);
  return ends;
}

/** Neither end let the other one in. */
function refused([dialer, acceptor]: [End, End], why: RegExp): void {
  for (const { link, notes } of [dialer, acceptor]) {
    assert.not(link.open);
    assert.is(notes.opens, 0);
    assert.match(notes.end ?? 'not ended', why);
  }
}

const bound = (byte: number): Pick<LinkOptions, 'channel'> => ({ channel: { binding: Buffer.alloc(32, byte), certificate: '' } });

test('both sides learn who is there, and messages arrive whole and in order, in whatever pieces', () => {
  const [dialer, acceptor] = pair(bound(7), bound(7));
  exchange(dialer, acceptor);
  assert.is(acceptor.link.peer?.nodeId, idOf(1));
  assert.is(dialer.link.peer?.nodeId, idOf(2));
  assert.equal(acceptor.notes.introduction, { name: 'n1', starts: [idOf(1)] });
  assert.equal(dialer.notes.introduction, { name: 'n2', starts: [idOf(2)] });
  for (const message of ['a', 'b', 'x'.repeat(100_000), 'c']) dialer.link.send(Buffer.from(message));
  dialer.link.beat(Buffer.from('beat'));
  const bytes = dialer.host.take();
  for (let at = 0; at < bytes.length; at += at < 100 || at > 100_000 ? 1 : 30_000) {
    acceptor.link.receive(bytes.subarray(at, at < 100 || at > 100_000 ? at + 1 : Math.min(at + 30_000, bytes.length)));
  }
  assert.equal(acceptor.notes.messages, ['a', 'b', '100000', 'c']);
  assert.equal(acceptor.notes.beats, ['beat']);
});

test('another secret, TLS connection, cluster, node or version is refused, and both sides say why', () => {
  const cases: [Parameters<typeof makeEnd>[2], RegExp][] = [
    [{ secret: Buffer.from('another secret that is long enough') }, /different cluster secrets/],
    [{ secret: Buffer.alloc(0) }, /different cluster secrets/],
    // Somebody between them who speaks TLS with each.
    [bound(7), /different cluster secrets/],
    [{ plane: 0x42 }, /different cluster secrets/],
    [{ clusterId: 'c2'.repeat(16) }, /different clusters/],
    [{ wanted: idOf(3) }, /another node answers/],
  ];
  for (const [changes, why] of cases) {
    const ends = pair({ ...bound(8), ...changes }, bound(8));
    exchange(...ends);
    refused(ends, why);
  }
  const [dialer, acceptor] = pair();
  const open = dialer.host.take().subarray(8);
  open[0] = 9;
  acceptor.link.receive(open);
  dialer.link.receive(acceptor.host.take());
  refused([dialer, acceptor], /run the same sidelog/);
});

test('whoever has a reason to refuse a proven node tells it', () => {
  const [dialer, acceptor] = pair();
  acceptor.notes.verdict = Verdict.SECOND_PROCESS;
  exchange(dialer, acceptor);
  refused([dialer, acceptor], /copied data directory/);
});

test('a stranger hears ids and random bytes, and nothing that was made with the secret', () => {
  const [dialer, acceptor] = pair({ secret: Buffer.from('guess') });
  exchange(dialer, acceptor);
  const heard = Buffer.concat(acceptor.host.sent);
  assert.is(heard.length, 8 + CHALLENGE_SIZE + WELCOME_SIZE);
  assert.ok(heard.subarray(-PROOF_SIZE).equals(Buffer.alloc(PROOF_SIZE)));
  assert.ok(acceptor.host.finished);
});

test('what was heard of an honest proof opens nothing, on either side', () => {
  const [dialer, acceptor] = openPair();
  const [honestDialer, honestAcceptor] = [dialer, acceptor].map(({ host }) => Buffer.concat(host.sent)) as [Buffer, Buffer];
  const other = makeEnd('acceptor', 2);
  other.link.receive(honestDialer.subarray(8));
  assert.match(other.notes.end!, /secrets/);
  assert.is(other.notes.introduction, null);
  const victim = makeEnd('dialer', 1);
  victim.link.receive(honestAcceptor);
  assert.match(victim.notes.end!, /secrets/);
  // The same proof sent back to whoever made it.
  const mirrored = makeEnd('dialer', 1, { wanted: idOf(1) });
  const mirror = mirrored.host.take().subarray(8);
  assert.is(mirror.length, OPEN_SIZE);
  const side = mirror.subarray(1, 65);
  mirrored.link.receive(Buffer.concat([honestAcceptor.subarray(0, 8), Buffer.from([0, 1]), side]));
  const proof = mirrored.host.take().subarray(0, PROOF_SIZE);
  mirrored.link.receive(Buffer.concat([Buffer.from([0]), proof]));
  assert.match(mirrored.notes.end!, /secrets/);
});

test('messages behind a wrong proof, garbage and too much at once are never looked at', () => {
  const frame = Buffer.from('000000020141', 'hex');
  const wrong = makeEnd('dialer', 1, { secret: Buffer.from('guess') });
  const acceptor = makeEnd('acceptor', 2);
  acceptor.link.receive(wrong.host.take().subarray(8));
  wrong.link.receive(acceptor.host.take());
  acceptor.link.receive(Buffer.concat([wrong.host.take(), frame, frame]));
  assert.equal([acceptor.notes.messages, acceptor.notes.introduction], [[], null]);
  for (const byte of [0, 1, 0x16, 0xff]) {
    const { link, notes, host } = makeEnd('acceptor', 2);
    link.receive(Buffer.alloc(1_000_000, byte));
    assert.type(notes.end, 'string');
    assert.ok(host.finished || host.destroyed);
    assert.equal(notes.messages, []);
  }
  const [honest, taker] = openPair();
  honest.host.take();
  taker.link.receive(Buffer.from('ffffffff01', 'hex'));
  assert.match(taker.notes.end!, /more at once/);
});

test('whoever is slow or silent is given up, with the socket', () => {
  const { link, notes, host } = makeEnd('acceptor', 2);
  link.tick(4_999);
  assert.is(notes.end, null);
  link.tick(5_000);
  assert.match(notes.end!, /in time/);
  assert.ok(host.destroyed);
  const [dialer, acceptor] = openPair();
  for (const end of [dialer, acceptor]) end.link.tick(1_000);
  exchange(dialer, acceptor);
  // It has nothing to wait for.
  dialer.link.tick(60_000);
  assert.is(dialer.notes.end, null);
  dialer.link.send(Buffer.from('lost'));
  dialer.link.tick(62_999);
  assert.is(dialer.notes.end, null);
  dialer.link.tick(63_000);
  assert.match(dialer.notes.end!, /silent/);
  acceptor.link.tick(3_000);
  assert.match(acceptor.notes.end!, /silent/);
});

test('bytes count as under way until the other side has taken them, and it takes none while it is held', () => {
  const [dialer, acceptor] = openPair();
  for (let i = 0; i < 10; i++) dialer.link.send(Buffer.alloc(100_000));
  assert.is(dialer.link.pendingBytes, 10 * 100_005);
  acceptor.link.hold(true);
  exchange(dialer, acceptor);
  acceptor.link.tick(50);
  exchange(dialer, acceptor);
  assert.is(acceptor.notes.messages.length, 10);
  assert.is(dialer.link.pendingBytes, 10 * 100_005);
  // It says that it is there all the same.
  for (let ms = 100; ms < 10_000; ms += 50) {
    for (const end of [dialer, acceptor]) end.link.tick(ms);
    dialer.link.beat(Buffer.alloc(0));
    exchange(dialer, acceptor);
  }
  assert.is(dialer.notes.end, null);
  acceptor.link.hold(false);
  acceptor.link.tick(10_500);
  exchange(dialer, acceptor);
  assert.is(dialer.link.pendingBytes, 0);
});

test('a connection is done once its messages were taken, though a beat is always under way', () => {
  const [dialer, acceptor] = openPair();
  dialer.link.send(Buffer.alloc(100));
  dialer.link.beat(Buffer.alloc(0));
  assert.not.ok(dialer.link.isDone);
  exchange(dialer, acceptor);
  dialer.link.beat(Buffer.alloc(0));
  assert.ok(dialer.link.isDone);
  dialer.link.send(Buffer.alloc(1));
  assert.not.ok(dialer.link.isDone);
});

test('a question is answered, refused, late or lost, and never without an end', async () => {
  const [dialer, acceptor] = openPair();
  const failure = (asked: Promise<Buffer>): Promise<[string, boolean]> =>
    asked.then(() => ['answered', false], (error: CallError) => [error.message, error.maybeDone]);
  const ask = async (topic: number, question: string): Promise<Promise<Buffer>[]> => {
    const asked = dialer.link.ask(topic, Buffer.from(question), 1_000);
    exchange(dialer, acceptor);
    await Promise.resolve().then(() => {}).then(() => {}).then(() => {});
    exchange(dialer, acceptor);
    return [asked];
  };
  assert.is((await (await ask(7, 'who leads?'))[0]!).toString(), '7:who leads?');
  acceptor.notes.onAnswer = () => Promise.reject(new Error('nobody knows'));
  assert.equal(await failure((await ask(7, 'x'))[0]!), ['nobody knows', true]);
  acceptor.notes.onAnswer = () => new Promise(() => {});
  const late = failure((await ask(7, 'x'))[0]!);
  dialer.link.tick(1_000);
  assert.equal(await late, ['the other node did not answer in time', true]);
  const lost = Array.from({ length: CALLS_MAX }, () => failure(dialer.link.ask(1, Buffer.alloc(0), 1_000)));
  assert.equal(await failure(dialer.link.ask(1, Buffer.alloc(0), 1_000)), ['too many questions to the other node are unanswered', false]);
  dialer.link.peerEnded();
  for (const end of await Promise.all(lost)) assert.equal(end, ['the connection to the other node was lost', true]);
});

test.run();
