// Listing and deleting old versions, against mocks on loopback.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import type { OldVersion } from '../../../../src/features/bucket/store.ts';
import { failureOf } from './contract.ts';
import {
  AZURE_KEY,
  closeAll,
  mock,
  openAzure,
  openGcs,
  openS3,
  type Response,
  xmlError,
} from './scripted.ts';

const test = suite('features/bucket/stores/versions');

test.after.each(closeAll);

/** One line for each version: its key, its id and the facts that are true. */
function linesOf(versions: readonly OldVersion[]): string[] {
  return versions.map(({ key, id, ...facts }) =>
    [key, id, ...Object.keys(facts).filter((name) => facts[name])].join(' '),
  );
}

const entry = (element: string, key: string, id: string, isLatest = false): string =>
  `<${element}><Key>x/${key}</Key><VersionId>${id}</VersionId><IsLatest>${isLatest}</IsLatest></${element}>`;

function s3Page(entries: string[], next?: [key: string, id: string]): Response {
  const markers =
    next &&
    `<NextKeyMarker>x/${next[0]}</NextKeyMarker><NextVersionIdMarker>${next[1]}</NextVersionIdMarker>`;
  const head = `<IsTruncated>${next !== undefined}</IsTruncated>${markers ?? ''}`;
  return [200, `<ListVersionsResult>${head}${entries.join('')}</ListVersionsResult>`];
}

test('S3: a key whose versions span pages is listed completely, with its delete marker last', async () => {
  const pages = {
    '': s3Page(
      [entry('Version', 'a', '2', true), entry('Version', 'a', '1'), entry('DeleteMarker', 'b', '4', true)],
      ['b', '4'],
    ),
    'x/b 4': s3Page([entry('Version', 'b', '3'), entry('Version', 'c', 'null', true)]),
  };
  const { url } = await mock(
    ({ query }) => pages[[query['key-marker'], query['version-id-marker']].join(' ').trim()],
  );
  const store = await openS3(url);
  const all = ['a 1 hasCurrent', 'b 3', 'b 4 isDeleteMarker'];
  assert.equal(linesOf(await store.listOldVersions('')), all);
  assert.equal(linesOf(await store.listOldVersions('', undefined, 1)), all.slice(0, 1));
  assert.equal(linesOf(await store.listOldVersions('', undefined, 2)), all);
});

test('S3: a denied listing of versions is an error only if the bucket is versioned', async () => {
  const { url } = await mock(({ method }) =>
    method === 'PUT' ? [200, '', { etag: '"1"', 'x-amz-version-id': '7' }] : xmlError(403, 'AccessDenied'),
  );
  const store = await openS3(url);
  assert.equal(await store.listOldVersions(''), []);
  await store.create('a', Buffer.of(1));
  assert.match((await failureOf(store.listOldVersions(''))).message, 's3:ListBucketVersions');
  assert.match((await failureOf(store.deleteVersion('a', '7'))).message, 's3:DeleteObjectVersion');
});

test('an old version without an id is an invalid listing', async () => {
  const store = await openS3((await mock(s3Page([entry('Version', 'a', '')]))).url);
  assert.match((await failureOf(store.listOldVersions(''))).message, 'not the requested listing');
});

test('Google: noncurrent and soft-deleted objects are merged, and soft delete may be off', async () => {
  const time = '2027-01-01T00:00:00Z';
  const page = (...items: object[]): Response => [200, { kind: 'storage#objects', items }];
  let softDeleted = page({ name: 'x/a', generation: '1', softDeleteTime: time });
  const versions = page(
    { name: 'x/a', generation: '3' },
    { name: 'x/b', generation: '2', timeDeleted: time },
  );
  const store = await openGcs((await mock(({ query }) => (query.softDeleted ? softDeleted : versions))).url);
  assert.equal(linesOf(await store.listOldVersions('')), ['a 1 isSoftDeleted hasCurrent', 'b 2']);
  assert.equal(linesOf(await store.listOldVersions('', 'a')), ['b 2']);
  softDeleted = [400, { error: { message: 'the bucket has no soft delete policy' } }];
  assert.equal(linesOf(await store.listOldVersions('')), ['b 2']);
});

test('Azure: previous and soft-deleted versions are listed, also in an account without versions', async () => {
  const blob = (key: string, inner: string): string => `<Blob><Name>x/${key}</Name>${inner}</Blob>`;
  const page = (...blobs: string[]): Response => [
    200,
    `<EnumerationResults>${blobs.join('')}</EnumerationResults>`,
  ];
  let versions = page(
    blob('a', '<VersionId>1</VersionId>'),
    blob('a', '<VersionId>2</VersionId><IsCurrentVersion>true</IsCurrentVersion>'),
    blob('b', '<VersionId>3</VersionId><Deleted>true</Deleted>'),
    blob('c', ''),
  );
  const deleted = page(blob('d', '<Deleted>true</Deleted>'));
  const { url } = await mock(({ query }) => (query.include === 'deleted' ? deleted : versions));
  const store = await openAzure(url, AZURE_KEY);
  assert.equal(linesOf(await store.listOldVersions('')), ['a 1 hasCurrent', 'b 3 isSoftDeleted']);
  versions = xmlError(400, 'InvalidQueryParameterValue');
  assert.equal(linesOf(await store.listOldVersions('')), ['d  isSoftDeleted']);
});

test('each provider deletes a version by its own parameter', async () => {
  for (const [open, status, parameter] of [
    [openS3, 204, 'versionId'],
    [openGcs, 204, 'generation'],
    [openAzure, 202, 'versionid'],
  ] as const) {
    const { url, requests } = await mock([status, '']);
    await (await open(url, AZURE_KEY)).deleteVersion('a', '7');
    assert.equal(
      requests.map(({ method, query }) => [method, query]),
      [['DELETE', { [parameter]: '7' }]],
    );
  }
});

test.run();
