// Failures and quirks of the providers' identity services. Every service is a mock on loopback.
import { generateKeyPairSync } from 'node:crypto';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { until } from '../../../support/sidecar.ts';
import { failureOf } from './contract.ts';
import {
  closeAll,
  EMPTY_AZURE,
  EMPTY_GCS,
  EMPTY_S3,
  fileWith,
  mock,
  open,
  openAzure,
  openGcs,
  type Response,
  TOKEN,
  xmlError,
} from './scripted.ts';

const test = suite('features/bucket/stores/identities');
const HOUR_MS = 3_600_000;

test.after.each(closeAll);

test("Amazon: an instance role's expired credentials are used while the metadata service is down", async () => {
  const state = { role: 'first' as string | null, aheadMs: 0, rejects: false };
  const metadata = await mock(({ url }): Response => {
    if (state.role === null) return [503, ''];
    if (!url.endsWith('/app')) return [200, 'app'];
    const Expiration = new Date(Date.now() + state.aheadMs + HOUR_MS);
    return [200, { AccessKeyId: state.role, SecretAccessKey: 'dummy-secret', Expiration }];
  });
  const s3 = await mock(() => {
    const [status, body] = state.rejects ? xmlError(400, 'ExpiredToken') : EMPTY_S3;
    return [status, body, { date: new Date(Date.now() + state.aheadMs).toUTCString() }];
  });
  const store = await open('s3://acme/x', {
    AWS_ENDPOINT_URL: s3.url,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata.url,
  });
  const usedKey = async (): Promise<string> => {
    await store.list('');
    return /Credential=(\w+)/.exec(s3.requests.at(-1)!.headers.authorization!)![1]!;
  };
  await usedKey();
  Object.assign(state, { role: null, aheadMs: 2 * HOUR_MS });
  assert.equal([await usedKey(), await usedKey(), await usedKey()], ['first', 'first', 'first']);
  state.rejects = true;
  assert.match((await failureOf(store.list(''))).message, /ExpiredToken.*EC2 instance's role: 503/);
  Object.assign(state, { role: 'second', aheadMs: 3 * HOUR_MS, rejects: false });
  await until(async () => (await usedKey()) === 'second');
});

test('Amazon: AWS_DEFAULT_PROFILE selects the profile, unless AWS_PROFILE is set', async () => {
  const s3 = await mock(EMPTY_S3);
  const profiles = ['default', 'one', 'two'].map(
    (name) => `[${name}]\naws_access_key_id=${name}\naws_secret_access_key=s`,
  );
  const env = { AWS_ENDPOINT_URL: s3.url, AWS_SHARED_CREDENTIALS_FILE: fileWith(profiles.join('\n')) };
  for (const [more, expected] of [
    [{}, 'one'],
    [{ AWS_PROFILE: 'two' }, 'two'],
  ] as const) {
    await (await open('s3://acme/x', { ...env, AWS_DEFAULT_PROFILE: 'one', ...more })).list('');
    assert.match(s3.requests.at(-1)!.headers.authorization!, `Credential=${expected}/`);
  }
  const error = await open('s3://acme/x', { ...env, AWS_DEFAULT_PROFILE: 'three' }).catch((thrown) => thrown);
  assert.match(error.message, 'AWS_DEFAULT_PROFILE names three');
});

test("Azure: 404 and 410 from a managed identity's service are transient, and 400 is a refusal", async () => {
  for (const [status, expected] of [
    [404, 'unknown'],
    [410, 'unknown'],
    [400, 'refused'],
  ] as const) {
    const store = await openAzure((await mock(EMPTY_AZURE)).url, {
      IDENTITY_ENDPOINT: (await mock([status, ''])).url,
    });
    assert.is((await failureOf(store.loadCredentials())).failure, expected, String(status));
  }
});

test('Azure: a host of Azure Arc uses its service principal, and never asks the Arc agent', async () => {
  const [blobs, agent, authority] = [await mock(EMPTY_AZURE), await mock([401, '']), await mock(TOKEN)];
  const arc = { IDENTITY_ENDPOINT: `${agent.url}/token`, IMDS_ENDPOINT: agent.url };
  const principal = { AZURE_CLIENT_SECRET: 'dummy-secret', AZURE_CLIENT_ID: 'id', AZURE_TENANT_ID: 'tenant' };
  await (await openAzure(blobs.url, { ...arc, ...principal, AZURE_AUTHORITY_HOST: authority.url })).list('');
  assert.is(blobs.requests[0]!.headers.authorization, 'Bearer issued-token');
  assert.match(
    (await openAzure(blobs.url, arc).catch((error) => error)).message,
    /Azure Arc.*AZURE_CLIENT_SECRET/,
  );
  assert.is(agent.requests.length, 0);
});

test("Google: a rejected assertion is signed again with the token service's time, if that differs", async () => {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const account = {
    type: 'service_account',
    client_email: 'app@acme.test',
    private_key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
  };
  for (const [aheadMs, isRevoked, attempts] of [
    [2 * HOUR_MS, false, 2],
    [-2 * HOUR_MS, false, 2],
    [2 * HOUR_MS, true, 2],
    [0, true, 1],
  ] as const) {
    const headers = (): Record<string, string> => ({ date: new Date(Date.now() + aheadMs).toUTCString() });
    const tokens = await mock(({ form }) => {
      const { iat } = JSON.parse(Buffer.from(form.assertion!.split('.')[1]!, 'base64url').toString());
      const isValid = !isRevoked && Math.abs(1000 * iat - Date.now() - aheadMs) < 300_000;
      return isValid ? [200, TOKEN[1], headers()] : [400, { error: 'invalid_grant' }, headers()];
    });
    const file = fileWith(JSON.stringify({ ...account, token_uri: tokens.url }));
    const gcs = await mock(() => [200, EMPTY_GCS[1], headers()]);
    const store = await openGcs(gcs.url, { GOOGLE_APPLICATION_CREDENTIALS: file });
    if (isRevoked) assert.match((await failureOf(store.list(''))).message, 'invalid_grant');
    else assert.equal([await store.list(''), await store.list('')], [[], []]);
    assert.is(tokens.requests.length, attempts);
  }
});

test.run();
