// The differential test on three nodes.
import { suite } from 'uvu';
import { compareWithKafka, stopServers } from './servers.ts';

const test = suite('kafka/differential/cluster');

test.after(stopServers);

test('the table lists every difference from Kafka in a random sequence', () => compareWithKafka(3));

test.run();
