// Ordered compaction with a damaged replica, on three simulated nodes.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FETCH } from '../../../src/kafka/requests/fetch.ts';
import { PRODUCE } from '../../../src/kafka/requests/produce.ts';
import { compactTopic } from '../../../src/kafka/topics/compacted.ts';
import { UNCOMPRESSED_ONLY } from '../../../src/wire/keys.ts';
import { KafkaStory } from '../../sim/kafka/story.ts';
import { kill, replicaOn } from '../../sim/story.ts';
import { decodeCompacted, encodeBatch } from '../support/batches.ts';
import { fetchRequest, produceRequest } from '../support/client.ts';
import { recordsOf, textOf } from './support.ts';

const test = suite('kafka/compaction/repair');
const RETAIN_MS = 20_000;

test('a replica regains a first segment that has tombstones and no record', async () => {
  const story = new KafkaStory();
  await story.start();
  const log = await story.newLog({ compressions: UNCOMPRESSED_ONLY });
  const [node] = story.followersOf(log);
  const write = (...texts: string[]) =>
    story.ask(node, PRODUCE, produceRequest(log, encodeBatch(recordsOf(texts))));
  await story.use(node, (logs) => compactTopic(logs, { log }, RETAIN_MS));
  await write('a=1', 'a');
  await story.pass(RETAIN_MS / 1_000);
  const replica = replicaOn(node, log)!;
  await story.until(() => replica.log.firstOffset === 2);
  await story.pass(1);
  const segments = () =>
    node.disk.media
      .files()
      .map(([path]) => path)
      .filter((path) => path.startsWith(replica.log.directory) && path.endsWith('.seg'));
  const withoutRecords = segments();
  replica.log.completeSegment();
  await write('b=1');
  await story.pass(1);
  await story.finish(node.node!.directory.find(log)!.here!.upkeep!.snapshot());
  kill(node);
  assert.is(segments().length, withoutRecords.length + 1);
  for (const path of withoutRecords) node.disk.vanish(path);
  await story.start();
  await story.pass(4);
  const { topics } = await story.ask(node, FETCH, fetchRequest({ [log]: 0 }));
  const [{ error, records }] = topics[0].partitions;
  assert.equal([error, textOf(decodeCompacted(records).records)], [0, '1:a 2:b=1']);
});

test.run();
