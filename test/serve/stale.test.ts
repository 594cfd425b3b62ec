// Forwarded requests that reach their leader too late, though it still leads in the same term (SL-CLUS-25).
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Topic } from '../../src/peers/topics.ts';
import { encodeQuestion, stamp, STAMP_SIZE, stampOf } from '../../src/serve/relay/guests.ts';
import { Writer } from '../../src/wire/bytes.ts';
import { ErrorCode } from '../../src/wire/errors.ts';
import type { ProtocolError } from '../../src/wire/errors.ts';
import { NONE } from '../../src/wire/limits.ts';
import { describeLogRequest, produceRequest, produceResponse } from '../../src/wire/messages.ts';
import { Op } from '../../src/wire/ops.ts';
import { records } from '../replica/support.ts';
import { replicaOn, Story } from '../sim/story.ts';

const test = suite('serve/stale');
const LOG = 'orders';

for (const fault of ['a leader that stands still', 'a stalled link']) {
  for (const before of [[], ['first']]) {
    test(`${fault} does not carry out what is past its deadline, after ${before.length} answers`, async () => {
      const story = await new Story(3).start();
      const [leader, own] = [story.nodes[0]!, story.nodes[1]!];
      await story.create(leader, LOG);
      await story.transfer(LOG, leader);
      await story.pass(1);
      for (const value of before) await story.produce(own, LOG, value);
      const { term } = replicaOn(leader, LOG)!.group;
      if (fault === 'a stalled link') story.network.clog(own.name, leader.name, 250_000);
      else leader.pause(false);
      const late = { log: LOG, flags: 0, timeoutMs: 100, expectedOffset: NONE, fence: 0, batch: records('late') };
      assert.is(await story.call(own, Op.PRODUCE, produceRequest, late, produceResponse).catch((error: ProtocolError) => error.status), ErrorCode.TIMEOUT);
      leader.resume();
      await story.produce(own, LOG, 'last');
      assert.is(replicaOn(leader, LOG)!.group.term, term);
      assert.equal(await story.read(leader, LOG), [...before, 'last'].map((value, offset) => `${offset}:${value}`));
    });
  }
}

test('a request that was passed on in another term is refused (SL-CLUS-26)', async () => {
  const story = await new Story(3).start();
  const leader = story.leaderOf('default')!;
  const { term } = replicaOn(leader, 'default')!.group;
  const w = new Writer();
  describeLogRequest.write(w, { log: 'default' });
  const ask = (inTerm: number, clockId: number): Promise<Buffer> => {
    const question = encodeQuestion(0, Op.DESCRIBE_LOG, JSON.stringify({ name: 'app', mechanism: 'local', admin: true, log: 'default', term: inTerm }), w.view());
    return story.finish(leader.answer({ nodeId: '', name: '' }, Topic.FORWARD, stamp(question, clockId, Infinity)));
  };
  const { clockId } = stampOf(await ask(term, 0));
  assert.is((await ask(term, clockId)).readUInt16BE(STAMP_SIZE), 0);
  assert.is((await ask(term + 1, clockId)).readUInt16BE(STAMP_SIZE), ErrorCode.NOT_LEADER);
});

test.run();
