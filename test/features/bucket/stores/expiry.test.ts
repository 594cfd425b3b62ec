// Which lifecycle rules the clients report, against mocks on loopback.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { subStore } from '../../../../src/features/bucket/store.ts';
import { failureOf } from './contract.ts';
import { closeAll, mock, openGcs, openS3, type Response, xmlError } from './scripted.ts';

const test = suite('features/bucket/stores/expiry');
const DAY_MS = 86_400_000;
const FOLDERS = ['packs/', 'runs/'];
const DENIED = xmlError(403, 'AccessDenied');
const NOW_MS = Date.parse('2027-03-01T10:00:00Z');

test.after.each(closeAll);

const days = (count: number): string => `<Expiration><Days>${count}</Days></Expiration>`;
const rule = (inner: string, status = 'Enabled'): string =>
  `<Rule><ID>tidy</ID><Status>${status}</Status>${inner}</Rule>`;
const filtered = (filter: string): string => rule(`<Filter>${filter}</Filter>${days(7)}`);
const configuration = (rules: string): Response => [
  200,
  `<LifecycleConfiguration>${rules}</LifecycleConfiguration>`,
];
const daysOf = (expiry) => (expiry === null ? 'none' : (expiry.lifetimeMs ?? 0) / DAY_MS || 'any age');

test('S3: only an enabled rule that can delete a current object in the folders counts', async () => {
  for (const [rules, expected] of [
    [rule(`<Filter/>${days(30)}`), 30],
    [rule(days(30)) + filtered('<Prefix>x</Prefix>'), 7],
    [rule(days(30), 'Disabled'), 'none'],
    [rule(`<Prefix>other/</Prefix>${days(30)}`), 'none'],
    [filtered('<Prefix>x/runs/</Prefix>'), 7],
    [filtered('<Prefix>x/packs/000</Prefix>'), 7],
    [filtered('<Prefix>x/uploads/</Prefix>'), 'none'],
    [filtered('<Prefix></Prefix><And><Prefix>xy/</Prefix></And>'), 'none'],
    [filtered('<And><Prefix>x/</Prefix><Tag><Key>a</Key><Value>b</Value></Tag></And>'), 'none'],
    [filtered('<ObjectSizeGreaterThan>1000000</ObjectSizeGreaterThan>'), 7],
    [filtered('<ObjectSizeGreaterThan>1000000000</ObjectSizeGreaterThan>'), 'none'],
    [filtered('<ObjectSizeLessThan>100</ObjectSizeLessThan>'), 7],
    [filtered('<ObjectSizeLessThan>1</ObjectSizeLessThan>'), 'none'],
    [rule('<Expiration><Date>2030-01-01T00:00:00Z</Date></Expiration>'), 'any age'],
    [rule('<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>'), 'none'],
    [
      rule('<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>'),
      'none',
    ],
    [rule('<Transition><Days>30</Days><StorageClass>STANDARD_IA</StorageClass></Transition>'), 'none'],
  ] as const) {
    const store = await openS3((await mock(configuration(rules))).url);
    assert.is(daysOf(await store.findExpiry(FOLDERS)), expected, rules);
  }
});

test('a view of a store asks about its own folders', async () => {
  const store = await openS3((await mock(configuration(filtered('<Prefix>x/a/runs/</Prefix>')))).url);
  const expiry = await subStore(store, 'a').findExpiry(FOLDERS);
  assert.is(expiry?.description, 'the lifecycle rule "tidy" deletes objects after 7 days');
  assert.is(await subStore(store, 'b').findExpiry(FOLDERS), null);
});

test('a refused request for the rules is no error, but an outage is', async () => {
  for (const open of [openS3, openGcs]) {
    for (const response of [
      DENIED,
      xmlError(404, 'NoSuchLifecycleConfiguration'),
      xmlError(501, 'NotImplemented'),
    ]) {
      assert.is(await (await open((await mock(response)).url)).findExpiry(FOLDERS), null);
    }
    const failing = await open((await mock([500, ''])).url);
    assert.is((await failureOf(failing.findExpiry(FOLDERS))).failure, 'unknown');
  }
});

/** Every object was written at NOW_MS, and expires at the first midnight after 30 days. */
async function announcingStore(rules: Response) {
  const clock = { nowMs: NOW_MS };
  const { url } = await mock(({ query, method }) => {
    const date = new Date(clock.nowMs).toUTCString();
    if ('lifecycle' in query) return [rules[0], rules[1], { date }];
    const expiration = 'expiry-date="Thu, 01 Apr 2027 00:00:00 GMT", rule-id="tidy"';
    const modified = method === 'GET' && { 'last-modified': new Date(NOW_MS).toUTCString() };
    return [200, '', { date, etag: '"1"', 'x-amz-expiration': expiration, ...modified }];
  });
  return { clock, store: await openS3(url) };
}

test('S3: x-amz-expiration shows a rule that may not be read, until it is no longer announced', async () => {
  const { clock, store } = await announcingStore(DENIED);
  await store.create('checks/1', Buffer.of(1));
  assert.is(daysOf(await store.findExpiry(FOLDERS)), 30);
  clock.nowMs += 20 * DAY_MS;
  await store.get('packs/1');
  assert.is(daysOf(await store.findExpiry(FOLDERS)), 30);
  clock.nowMs += 31 * DAY_MS;
  assert.is(await store.findExpiry(FOLDERS), null);
});

test('S3: an announced rule does not count if its filter shows that it covers another folder', async () => {
  const { store } = await announcingStore(configuration(filtered('<Prefix>x/checks/</Prefix>')));
  await store.create('checks/1', Buffer.of(1));
  assert.is(await store.findExpiry(FOLDERS), null);
});

test('Google: only a rule that can delete a live object in the folders counts', async () => {
  for (const [condition, expected, type = 'Delete'] of [
    [{ age: 30 }, 30],
    [{ age: 30 }, 'none', 'SetStorageClass'],
    [{ age: 30, isLive: true, matchesPrefix: ['tmp/', 'x/runs/'] }, 30],
    [{ age: 30, matchesPrefix: ['tmp/'] }, 'none'],
    [{ age: 30, matchesSuffix: ['.png'] }, 'none'],
    [{ age: 30, isLive: false }, 'none'],
    [{ numNewerVersions: 2 }, 'none'],
    [{ daysSinceNoncurrentTime: 0 }, 'none'],
    [{ daysSinceCustomTime: 3 }, 'none'],
    [{ createdBefore: '2020-01-01' }, 'none'],
    [{ createdBefore: '2999-01-01' }, 'any age'],
  ] as const) {
    const { url } = await mock([200, { lifecycle: { rule: [{ action: { type }, condition }] } }]);
    assert.is(daysOf(await (await openGcs(url)).findExpiry(FOLDERS)), expected, JSON.stringify(condition));
  }
});

test.run();
