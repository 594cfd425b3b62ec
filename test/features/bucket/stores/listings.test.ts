// Long listings, protected objects and archive tiers, against mocks on loopback.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { packKey } from '../../../../src/features/bucket/format/objects.ts';
import { ArchivedError, StoreError } from '../../../../src/features/bucket/store.ts';
import { HttpStore } from '../../../../src/features/bucket/stores/http/store.ts';
import { openStore } from '../../../../src/features/bucket/stores/open.ts';
import { eraseData } from '../../../../src/features/pool/erase.ts';
import { storeEnvironment } from '../../../support/s3-mock.ts';
import { failureOf, keysOf } from './contract.ts';

const test = suite('features/bucket/stores/listings');
const DATE = '2026-01-01T00:00:00Z';

/** Like OneLake, this store cannot start a listing at a key. Its tokens are positions, which deletions shift. */
function pagedStore(count) {
  const state = { pages: 0, keys: Array.from({ length: count }, (_, i) => `packs/${10_000 + i}`) };
  const listPage = async (_call, { token }) => {
    state.pages++;
    const end = Number(token) + 2;
    const objects = state.keys.slice(end - 2, end).map((key) => ({ key, size: 1, modifiedMs: 0 }));
    return { objects, token: end < state.keys.length ? `${end}` : null };
  };
  return { state, store: new HttpStore({ url: 'az://acme', prefix: '' }, { listPage }) };
}

test('a listing passes thousands of pages of old objects, and the next poll skips them', async () => {
  const { state, store } = pagedStore(5_000);
  assert.equal(await keysOf(store, 'packs/', 'packs/14998'), ['packs/14999']);
  state.pages = 0;
  state.keys.push('packs/15000');
  assert.equal(await keysOf(store, 'packs/', 'packs/14999'), ['packs/15000']);
  assert.is(state.pages, 2);
  assert.is((await store.list('packs/', undefined, 10)).length, 10);
});

test('an outdated continuation token skips no key', async () => {
  const { state, store } = pagedStore(20);
  const expected = await keysOf(store, 'packs/', 'packs/10010');
  state.keys.splice(0, 5);
  assert.equal(await keysOf(store, 'packs/', 'packs/10010'), expected);
});

test("a protected object does not stop the deletion of a pool instance's other objects", async () => {
  const keys = new Set(Array.from({ length: 100 }, (_, i) => packKey(i + 1)));
  const store = {
    list: async () => [...keys].map((key) => ({ key, size: 1 })),
    async delete(key) {
      if (key === packKey(1)) throw new StoreError('refused', 'legal hold');
      keys.delete(key);
    },
  };
  assert.is((await failureOf(eraseData(store))).message, 'legal hold');
  assert.equal([...keys], [packKey(1)]);
});

const s3Object = (tier) =>
  `<Contents><Key>${tier}</Key><Size>1</Size><LastModified>${DATE}</LastModified><StorageClass>${tier}</StorageClass></Contents>`;
const azureBlob = (tier) =>
  `<Blob><Name>${tier}</Name><Properties><Content-Length>1</Content-Length><Last-Modified>${DATE}</Last-Modified><AccessTier>${tier}</AccessTier></Properties></Blob>`;

const PROVIDERS = [
  {
    url: 's3://acme',
    envOf: (endpoint) => storeEnvironment(endpoint, 'dummy-id', 'dummy-secret'),
    listing: `<ListBucketResult>${['DEEP_ARCHIVE', 'GLACIER', 'GLACIER_IR'].map(s3Object).join('')}<IsTruncated>false</IsTruncated></ListBucketResult>`,
    archived: ['DEEP_ARCHIVE', 'GLACIER'],
    refusal: [403, 'InvalidObjectState'],
  },
  {
    url: 'az://acme',
    envOf: (endpoint) => ({
      AZURE_STORAGE_CONNECTION_STRING: `AccountName=dummy;AccountKey=ZHVtbXk=;BlobEndpoint=${endpoint}/dummy`,
    }),
    listing: `<EnumerationResults><Blobs>${['Archive', 'Cold'].map(azureBlob).join('')}</Blobs></EnumerationResults>`,
    archived: ['Archive'],
    refusal: [409, 'BlobArchived'],
  },
];

for (const { url, envOf, listing, archived, refusal } of PROVIDERS) {
  test(`${url} reports objects in offline tiers as archived`, async () => {
    const server = createServer((request, response) => {
      if (request.url.includes('?')) response.end(listing);
      else response.writeHead(refusal[0]).end(`<Error><Code>${refusal[1]}</Code></Error>`);
    });
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    const store = await openStore(url, envOf(`http://127.0.0.1:${server.address().port}`));
    try {
      const listed = await store.list('');
      assert.equal(
        listed.filter(({ isArchived }) => isArchived).map(({ key }) => key),
        archived,
      );
      assert.instance(await failureOf(store.get(archived[0])), ArchivedError);
    } finally {
      store.close();
      server.close();
    }
  });
}

test.run();
