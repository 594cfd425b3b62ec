// Deleting a drained prefix on a store that fails.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { packKey } from '../../../src/features/bucket/format/objects.ts';
import { eraseData } from '../../../src/features/pool/erase.ts';
import { openStore } from '../../../src/features/bucket/stores/s3/open.ts';
import { failureOf } from '../bucket/stores/contract.ts';
import { S3Mock } from '../../support/s3-mock.ts';

const test = suite('features/pool/erase');

test('single failures do not end it, and a store that is away does', async () => {
  const mock = await S3Mock.start();
  const store = openStore(mock.url('one'), mock.env);
  const object = { bytes: Buffer.alloc(100), modifiedMs: 0 };
  for (let number = 1; number <= 50; number++) mock.objects.set(`one/${packKey(number)}`, object);
  mock.fault = ({ method }) => (method === 'DELETE' ? { status: 500 } : undefined);
  await failureOf(eraseData(store));
  const failed = new Set<string>();
  mock.fault = ({ method, key }) => {
    if (method !== 'DELETE' || failed.has(key)) return undefined;
    failed.add(key);
    return 'reset';
  };
  await eraseData(store);
  assert.equal(mock.keysUnder(''), []);
  store.close();
  mock.close();
});

test.run();
