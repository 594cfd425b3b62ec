import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ReadPlaces } from '../../../src/kafka/connection/read-places.ts';

const test = suite('kafka/connection/read-places');

test('a connection forgets a deleted log, but not one that has only left its Fetch', () => {
  const places = new ReadPlaces({ find: (log) => (log === 'paused' ? { log: {} } : null) });
  places.begin('paused');
  places.begin('deleted');
  places.keepOnly([]);
  places.forgetDeleted();
  assert.equal([places.hasBegun('paused'), places.hasBegun('deleted')], [true, false]);
});

test.run();
