// What the bucket's rules rely on, for the mock and for real stores alike.
import { randomBytes } from 'node:crypto';
import * as assert from 'uvu/assert';
import { type ObjectStore, StoreError } from '../../../../src/features/bucket/store.ts';

/** A prefix with what signatures, URLs and XML each escape in their own way. */
export const ODD_PREFIX = "it's a+b&c=<ü>/100% (x)";

export async function failureOf(call: Promise<unknown>): Promise<StoreError> {
  const error = await call.then(
    () => 'it succeeded',
    (thrown: unknown) => thrown,
  );
  assert.instance(error, StoreError, String(error));
  return error as StoreError;
}

export async function keysOf(store: ObjectStore, prefix: string, after?: string): Promise<string[]> {
  return (await store.list(prefix, after)).map(({ key }) => key);
}

/** `store` is empty. */
export async function checkContract(store: ObjectStore): Promise<void> {
  assert.equal(await store.list(''), []);
  assert.is(await store.get('packs/1'), null);
  for (const [key, size] of Object.entries({ 'packs/1': 0, 'packs/2': 100, 'runs/1': 12 << 20 })) {
    const bytes = randomBytes(size);
    assert.is(await store.create(key, bytes), 'created');
    assert.is(await store.create(key, randomBytes(size + 1)), 'exists');
    assert.ok(bytes.equals((await store.get(key))!), `${key} has its first bytes`);
  }
  assert.equal(await keysOf(store, ''), ['packs/1', 'packs/2', 'runs/1']);
  assert.equal(await keysOf(store, 'pa'), ['packs/1', 'packs/2']);
  const [{ key, size, modifiedMs }, ...others] = await store.list('packs/', 'packs/1');
  assert.equal([key, size, others], ['packs/2', 100, []]);
  assert.ok(Math.abs(store.dateMs()! - modifiedMs) < 120_000, 'the times are of one clock');
  for (const absentToo of ['packs/1', 'packs/1', 'packs/2', 'runs/1']) await store.delete(absentToo);
  assert.equal(await store.list(''), []);
  assert.is(await store.create('packs/1', Buffer.from('a freed key')), 'created');
  assert.equal(await store.listOldVersions(''), []);
  assert.equal([await store.findExpiry(['packs/']), await store.isConsistentOnlyPerRegion()], [null, false]);
}

/** `store` is empty, and its bucket keeps versions. */
export async function checkVersions(store: ObjectStore): Promise<void> {
  for (const key of ['packs/1', 'packs/2', 'packs/3']) await store.create(key, Buffer.from('first'));
  for (const key of ['packs/1', 'packs/2']) await store.delete(key);
  assert.is(await store.create('packs/2', Buffer.from('second')), 'created');
  const versions = await store.listOldVersions('packs/');
  const withData = versions.filter(({ isDeleteMarker }) => !isDeleteMarker);
  assert.equal(
    withData.map(({ key, hasCurrent }) => `${key} ${hasCurrent}`),
    ['packs/1 false', 'packs/2 true'],
  );
  assert.equal(
    await store.listOldVersions('packs/', 'packs/1'),
    versions.filter(({ key }) => key !== 'packs/1'),
  );
  for (const { key, id } of [...versions, versions[0]!]) await store.deleteVersion(key, id);
  assert.equal(await store.listOldVersions(''), []);
  assert.equal(await keysOf(store, ''), ['packs/2', 'packs/3']);
  assert.is(String(await store.get('packs/2')), 'second');
}
