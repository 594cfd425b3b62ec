// Which clients see the whole cluster, and which address the others get.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { addressingOf } from '../../../src/kafka/connection/addressing.ts';
import { formatAddress, parseAddress } from '../../../src/text/units.ts';

const test = suite('kafka/connection/addressing');
const listen = parseAddress('0.0.0.0:8400');

test('a client sees the cluster if it is on another host, or has dialed the advertised host', () => {
  for (const [advertised, peer, dialed, expected] of [
    ['n1.example:9092', '10.0.0.9:5000', '10.0.0.1:8400', 'cluster'],
    ['localhost:8401', '172.17.0.1:5000', '172.17.0.2:8400', 'cluster'],
    ['localhost:8401', '127.0.0.1:5000', '127.0.0.1:8400', 'cluster'],
    ['N1.example:9092', '127.0.0.1:5000', 'n1.example:8400', 'cluster'],
    ['n1.example:9092', '[::ffff:127.0.0.1]:5000', '127.0.0.1:8400', '127.0.0.1:8400'],
    ['n1.example:9092', '[::1]:5000', 'localhost:8400', 'localhost:8400'],
    ['n1.example:9092', '', null, 'n1.example:9092'],
  ]) {
    const kafkaAdvertise = parseAddress(advertised);
    const node = { listen, kafkaAdvertise, brokerHost: kafkaAdvertise.host };
    const connection = { peer, dialedAddress: dialed && parseAddress(dialed) };
    const { broker, mayReachCluster } = addressingOf(node, connection);
    assert.is(mayReachCluster ? 'cluster' : formatAddress(broker), expected, `${peer} to ${dialed}`);
    assert.equal(addressingOf({ ...node, brokerHost: null }, connection), {
      broker: kafkaAdvertise,
      mayReachCluster: false,
    });
  }
});

test.run();
