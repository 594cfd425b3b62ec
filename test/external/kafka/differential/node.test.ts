// The differential test on one node.
import { suite } from 'uvu';
import { compareWithKafka, stopServers } from './servers.ts';

const test = suite('kafka/differential/node');

test.after(stopServers);

test('the table lists every difference from Kafka in a random sequence', () => compareWithKafka(1));

test.run();
