// The refusals of the catalog's leader.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { refuse } from '../../src/catalog/commands.ts';
import { OWN_SETTINGS } from '../../src/catalog/log-rules.ts';
import { ErrorCode } from '../../src/wire/errors.ts';
import { partOf, Story } from '../sim/story.ts';

const test = suite('cluster/own-catalog');

test('a request is not refused for a state that has changed while the leader confirmed it', async () => {
  const story = await new Story(3).start();
  const leader = story.nodes.find((node) => partOf(node).own.leads)!;
  const { own } = partOf(leader);
  const { decide } = own;
  const request = { ask: 'create', uid: 'b'.repeat(32), name: 'orders', settings: OWN_SETTINGS } as const;
  // A new leader decides like this until it has applied its predecessor's entries.
  own.decide = () => refuse(ErrorCode.INVALID_ARGUMENT, { message: 'the catalog is stale' });
  const asking = own.ask(request, leader.service!.deadline());
  own.decide = decide;
  await story.finish(asking);
  assert.ok(own.catalog.named('orders'));
});

test.run();
