// The client against real stores.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { openStore } from '../../../../src/features/bucket/stores/s3/open.ts';
import { configureBucket, hasRealStores, startRealStore } from '../../../support/real-stores.ts';
import { endAll, skipUnless } from '../../../support/sidecar.ts';
import { checkContract, checkVersions, failureOf, keysOf, ODD_PREFIX } from './contract.ts';

const test = suite('features/bucket/stores/real-stores');
const BYTES = Buffer.from('some bytes');

test.after.each(endAll);

for (const name of ['minio', 'seaweedfs'] as const) {
  test(`${name} does what the rules rely on`, async () => {
    if (!skipUnless(hasRealStores(), 'it needs the stores that .ci/long fetches')) return;
    const { env, url, close } = await startRealStore(name);
    await checkContract(openStore(url(ODD_PREFIX), env));
    const store = openStore(url('many'), env);
    const keys = Array.from({ length: 1010 }, (_, i) => `packs/${String(i).padStart(4, '0')}`);
    for (let at = 0; at < keys.length; at += 10) {
      await Promise.all(keys.slice(at, at + 10).map((key) => store.create(key, BYTES)));
    }
    assert.equal(await keysOf(store, 'packs/'), keys);
    assert.equal(await keysOf(store, 'packs/', keys[3]), keys.slice(4));
    for (let round = 0; round < 50; round++) {
      const racing = await Promise.all([1, 2, 3, 4].map(() => store.create(`race/${round}`, BYTES)));
      assert.equal(racing.sort(), ['created', 'exists', 'exists', 'exists']);
    }
    const large = Buffer.alloc(16 << 20);
    for (let round = 0; round < 10; round++) assert.is(await store.create(keys[0]!, large), 'exists');
    const strangers = [
      openStore(url('many'), { ...env, AWS_SECRET_ACCESS_KEY: 'wrong' }),
      openStore('s3://absent/many', env),
    ];
    for (const stranger of strangers) {
      const errors = await Promise.all([stranger.get('a'), stranger.list('')].map(failureOf));
      for (const { failure, message } of errors) assert.is(failure, 'refused', message);
    }
    await close();
  });

  test(`${name} shows its lifecycle rules and old versions`, async () => {
    if (!skipUnless(hasRealStores(), 'it needs the stores that .ci/long fetches')) return;
    const real = await startRealStore(name);
    const action = '<Status>Enabled</Status><Expiration><Days>30</Days></Expiration>';
    const rule = `<Rule><ID>tidy</ID><Filter><Prefix>a&amp;b/runs/</Prefix></Filter>${action}</Rule>`;
    await configureBucket(real, 'lifecycle', `<LifecycleConfiguration>${rule}</LifecycleConfiguration>`);
    const store = openStore(real.url('a&b'), real.env);
    await store.create('runs/1', BYTES);
    assert.is((await store.findExpiry(['packs/', 'runs/']))?.lifetimeMs, 30 * 86_400_000);
    assert.is(await store.findExpiry(['packs/']), null);
    await configureBucket(
      real,
      'versioning',
      '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>',
    );
    await checkVersions(openStore(real.url(ODD_PREFIX), real.env));
    await real.close();
  });
}

test('rclone overwrites what exists', async () => {
  if (!skipUnless(hasRealStores(), 'it needs the stores that .ci/long fetches')) return;
  const { env, url } = await startRealStore('rclone');
  const store = openStore(url('shop'), env);
  assert.equal([await store.create('a', BYTES), await store.create('a', BYTES)], ['created', 'created']);
});

test.run();
