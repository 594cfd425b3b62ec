// A node repeats a request to the catalog's leader if the response is lost. The change may be complete by then.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { decodeRequest } from '../../src/node/cluster/ports.ts';
import { deleteLogRequest, emptyResponse, removeNodeRequest } from '../../src/wire/messages.ts';
import { Op, REMOVE_NODE_FORCE } from '../../src/wire/ops.ts';
import { partOf, Story } from '../sim/story.ts';

const test = suite('cluster/lost responses');

/** Starts a cluster whose leader executes the first request of this kind, but never responds to it. */
async function losingResponseTo(kind) {
  const story = await new Story(3).start();
  const { own } = story.nodes.map(partOf).find((part) => part.own.leads);
  const answer = own.answer.bind(own);
  const requests = [];
  own.answer = async (question) => {
    const isLost = decodeRequest(question).ask === kind && requests.push(question) === 1;
    const response = await answer(question);
    return isLost ? new Promise(() => {}) : response;
  };
  const [follower, other] = story.nodes.filter((node) => !partOf(node).own.leads);
  return { story, follower, other, requests };
}

test('the removal of a node succeeds, and a second removal is refused', async () => {
  const { story, follower, other, requests } = await losingResponseTo('remove');
  const request = { node: other.name, flags: REMOVE_NODE_FORCE };
  const remove = () => story.call(follower, Op.REMOVE_NODE, removeNodeRequest, request, emptyResponse);
  await remove();
  assert.is(requests.length, 2);
  assert.is(partOf(follower).own.catalog.nodeNamed(other.name), null);
  assert.is(await remove().catch((error) => error.message), 'no node has this name');
});

test('the creation of a log succeeds', async () => {
  const { story, follower, requests } = await losingResponseTo('create');
  const { logUid } = await story.create(follower, 'orders');
  assert.is(requests.length, 2);
  assert.is(story.cluster.catalog.named('orders').uid, logUid.toString('hex'));
});

test('the undeletion of a log succeeds', async () => {
  const { story, follower, requests } = await losingResponseTo('undelete');
  const { logUid } = await story.create(follower, 'orders');
  await story.produce(follower, 'orders', 'a');
  await story.call(follower, Op.DELETE_LOG, deleteLogRequest, { log: 'orders' }, emptyResponse);
  await story.create(follower, 'orders', { restoreUid: logUid });
  assert.is(requests.length, 2);
  assert.equal(await story.read(follower, 'orders'), ['0:a']);
});

test.run();
