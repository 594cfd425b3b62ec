// The coordinator's log does not count toward --max-logs.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { JOIN_GROUP } from '../../../src/kafka/requests/membership.ts';
import { logLimitShare } from '../../../src/node/logs/log-limit.ts';
import { KAFKA_GROUPS_LOG } from '../../../src/wire/hidden-logs.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import { joinRequest } from '../support/groups.ts';

const test = suite('kafka/coordinator/max-logs');

for (const nodeCount of [1, 3] as const) {
  test(`with ${nodeCount} nodes, exactly --max-logs logs can exist beside a group`, async () => {
    const story = new KafkaStory({ logsMax: 3 }, nodeCount);
    const [first] = story.nodes;
    if (nodeCount === 1) first.start();
    else await story.start();
    await story.until(() => first.node?.directory.find('default')?.here?.replica != null);
    const { directory, context } = first.node;
    const freeCount = 3 - directory.size;
    const create = (log) => story.use(first, (logs) => logs.create(log, DEFAULT_SETTINGS));
    await story.ask(first, JOIN_GROUP, joinRequest('app', ['default']));
    assert.ok(directory.find(KAFKA_GROUPS_LOG));
    for (let i = 0; i < freeCount; i++) await create(`log-${i}`);
    assert.is(logLimitShare(directory, context), 1);
    assert.match(await create('more').catch(({ message }) => message), 'at most 3 logs');
  });
}

test.run();
