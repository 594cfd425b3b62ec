// Listings of Azure Blob Storage with soft-deleted blobs, against a mock on loopback.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { failureOf, keysOf } from './contract.ts';
import { AZURE_KEY, closeAll, EMPTY_AZURE, mock, openAzure, type Response, xmlError } from './scripted.ts';

const test = suite('features/bucket/stores/azure-listings');
const KEYS = ['x/checks/1', 'x/packs/8', 'x/packs/9'];
const PROPERTIES = '<Content-Length>1</Content-Length><Last-Modified>2027-01-01</Last-Modified>';

test.after.each(closeAll);

function page(keys: readonly string[], marker = ''): Response {
  const blobs = keys.map((key) => `<Blob><Name>${key}</Name>${PROPERTIES}</Blob>`).join('');
  return [
    200,
    `<EnumerationResults><Blobs>${blobs}</Blobs><NextMarker>${marker}</NextMarker></EnumerationResults>`,
  ];
}

/** A listing from the start of `packs/` first gets `emptyPages` pages. */
async function container(emptyPages: number, forStartFrom?: Response) {
  const { url, requests } = await mock(({ query: { prefix, marker = '0', startFrom = '' } }) => {
    if (startFrom !== '' && forStartFrom !== undefined) return forStartFrom;
    const isScanning = prefix === 'x/packs/' && startFrom === '' && Number(marker) < emptyPages;
    if (isScanning) return page([], String(Number(marker) + 1));
    return page(KEYS.filter((key) => key.startsWith(prefix) && key >= startFrom));
  });
  return { requests, store: await openAzure(url, AZURE_KEY) };
}

test('a listing passes any number of empty pages', async () => {
  const { store } = await container(1_100);
  assert.equal(await keysOf(store, 'packs/'), ['packs/8', 'packs/9']);
});

test('a listing fails if its markers form a cycle', async () => {
  const { url } = await mock(({ query }) => page([], String((Number(query.marker ?? 0) % 7) + 1)));
  const store = await openAzure(url, AZURE_KEY);
  assert.match((await failureOf(store.list(''))).message, 'repeats a continuation token');
});

test('after the first listing, a listing starts at its key and skips the soft-deleted blobs', async () => {
  const { store, requests } = await container(50);
  await store.list('checks/1');
  requests.length = 0;
  assert.equal(await keysOf(store, 'packs/', 'packs/8'), ['packs/9']);
  assert.is(requests.length, 1);
});

test('no key is missed if the service returns nothing for startFrom, or rejects it', async () => {
  for (const response of [EMPTY_AZURE, xmlError(400, 'UnsupportedQueryParameter')]) {
    const { store, requests } = await container(0, response);
    for (let round = 0; round < 10; round++)
      assert.equal(await keysOf(store, 'packs/', 'packs/8'), ['packs/9']);
    assert.is(requests.filter(({ query }) => query.startFrom).length, 3);
  }
});

test.run();
