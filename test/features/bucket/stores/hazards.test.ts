// Real servers and `bucket check` on a bucket with a lifecycle rule, and on a global bucket of Tigris.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { S3Mock } from '../../../support/s3-mock.ts';
import { endAll, run, serve, temporaryFolder } from '../../../support/sidecar.ts';
import { Prefix, post, valuesOf } from '../processes.ts';

const test = suite('features/bucket/stores/hazards');
const MONTH_MS = 30 * 86_400_000;
let mock: S3Mock;

test.before.each(async () => {
  mock = await S3Mock.start();
});
test.after.each(async () => {
  await endAll();
  mock.close();
});

/** The credentials may not read the rule, so only the responses about objects show it. */
function announceExpiry(prefix: string): void {
  const expiration = (): string =>
    `expiry-date="${new Date(mock.nowMs + MONTH_MS).toUTCString()}", rule-id="tidy"`;
  mock.headersFor = (key) => (key.startsWith(prefix) ? { 'x-amz-expiration': expiration() } : {});
}

function configureExpiry(prefix: string): void {
  const action = '<Status>Enabled</Status><Expiration><Days>30</Days></Expiration>';
  mock.configuration.set('lifecycle', `<Rule><ID>tidy</ID><Prefix>${prefix}</Prefix>${action}</Rule>`);
}

function becomeTigris(): void {
  mock.headersFor = () => ({ server: 'Tigris OS' });
  mock.configuration.set('location', '<LocationConstraint>global</LocationConstraint>');
}

const EXPIRY = {
  flag: '--bucket-allow-expiry',
  message: /"tidy" deletes objects after 30 days.*--bucket-allow-expiry/,
};
const HAZARDS = [
  { ...EXPIRY, name: 'an announced rule', arrange: () => announceExpiry(''), checkWithData: 1 },
  {
    ...EXPIRY,
    name: 'a rule for one folder',
    arrange: (folder) => configureExpiry(folder),
    checkWithData: 1,
  },
  {
    name: 'Tigris',
    arrange: becomeTigris,
    flag: '--bucket-same-region',
    message: /Tigris.*--bucket-same-region/,
    checkWithData: 0,
  },
];

for (const { name, arrange, flag, message, checkWithData } of HAZARDS) {
  test(`${name}: an empty prefix needs ${flag}, and one with data does not`, async () => {
    arrange('shop/runs/');
    const prefix = new Prefix(mock, 'shop');
    const check = (...args: string[]) => prefix.run('bucket', 'check', prefix.url, ...args);
    for (const { code, stderr } of [await check(), await prefix.refusedStart(temporaryFolder())]) {
      assert.is(code, 1, stderr);
      assert.match(stderr, message);
    }
    assert.equal(mock.keysUnder(''), []);
    assert.is((await check(flag)).code, 0);
    const first = await prefix.serve([flag]);
    assert.is((await post(first, 'default', 'kept')).status, 200);
    await first.end();
    assert.equal(await valuesOf(await prefix.serve(), 'default'), ['kept']);
    const { code, stderr } = await check();
    assert.is(code, checkWithData);
    assert.match(stderr, message);
  });

  test(`${name}: a new pool needs ${flag}, and one that has been used does not`, async () => {
    arrange('pool/markers/');
    mock.objects.set('pool/instances/starting-1/checks/1', { bytes: Buffer.of(1), modifiedMs: mock.nowMs });
    const args = ['--bucket-pool', mock.url('pool'), '--forward', 'hooks=http://127.0.0.1:9/'];
    const place = ['--listen', '127.0.0.1:0', '--data-dir', temporaryFolder()];
    const { code, stderr } = await run(['serve', ...place, ...args], { env: mock.env });
    assert.is(code, 1, stderr);
    assert.match(stderr, `--bucket-pool ${mock.url('pool')}: `);
    assert.match(stderr, message);
    assert.is(mock.objects.size, 1);
    await (await serve({ args: [...args, flag], env: mock.env })).end();
    await (await serve({ args, env: mock.env })).end();
  });
}

test('a data directory is not uploaded to an empty prefix that expires, and still starts without it', async () => {
  const dataDir = temporaryFolder();
  const alone = await serve({ dataDir });
  await post(alone, 'default', 'local');
  await alone.end();
  announceExpiry('');
  assert.match((await new Prefix(mock, 'shop').refusedStart(dataDir)).stderr, EXPIRY.message);
  assert.equal(await valuesOf(await serve({ dataDir }), 'default'), ['local']);
});

test("the check finds an unreadable rule on a folder's objects, and reads the server's variable", async () => {
  const prefix = new Prefix(mock, 'shop');
  await (await prefix.serve()).end();
  announceExpiry('shop/packs/');
  assert.match((await prefix.run('bucket', 'check', prefix.url)).stderr, EXPIRY.message);
  const env = { ...mock.env, SIDELOG_BUCKET_ALLOW_EXPIRY: 'true' };
  assert.is((await run(['bucket', 'check', prefix.url], { env })).code, 0);
});

test("the check passes beside another program's object that it may not read", async () => {
  mock.objects.set('shop/runs/report', { bytes: Buffer.of(1), modifiedMs: mock.nowMs });
  mock.fault = ({ key }) => (key.endsWith('report') ? { status: 403, code: 'AccessDenied' } : undefined);
  const { code, stderr } = await run(['bucket', 'check', mock.url('shop')], { env: mock.env });
  assert.is(code, 0, stderr);
});

test.run();
