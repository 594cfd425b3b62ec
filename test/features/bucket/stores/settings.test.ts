// Where requests would go, by the URL, the variables and the files. Nothing here opens a connection.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { agentUrl, chooseSource } from '../../../../src/features/bucket/stores/s3/credential-sources.ts';
import { locate, stsEndpoint } from '../../../../src/features/bucket/stores/s3/location.ts';
import { readProfile } from '../../../../src/features/bucket/stores/s3/profile.ts';
import { type Environment, StoreSettingError } from '../../../../src/features/bucket/stores/http/settings.ts';
import { parseBucketUrl } from '../../../../src/features/bucket/stores/http/url.ts';
import { temporaryFolder } from '../../../support/sidecar.ts';

const test = suite('features/bucket/stores/settings');

function baseOf(url: string, env: Environment): string {
  const { origin, path, region } = locate(parseBucketUrl(url), env, readProfile(env));
  return `${origin.origin}${path} ${region}`;
}

function sourceOf(env: Environment) {
  const send = () => assert.unreachable('a host was asked');
  return chooseSource(env, readProfile(env), { local: send, remote: send });
}

function refusalOf(work: () => unknown): string {
  try {
    work();
  } catch (error) {
    assert.instance(error, StoreSettingError);
    return (error as Error).message;
  }
  return assert.unreachable('it was accepted');
}

function homeWith(files: Record<string, string>): string {
  const home = temporaryFolder();
  mkdirSync(join(home, '.aws'));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(home, '.aws', name), text);
  return home;
}

test('a URL names a bucket and a prefix, with or without a final slash', () => {
  const expected = { url: 's3://acme/a b/ü', bucket: 'acme', prefix: 'a b/ü/' };
  assert.equal(parseBucketUrl('s3://acme/a b/ü'), expected);
  assert.equal(parseBucketUrl('s3://acme/a b/ü/'), expected);
  assert.equal(parseBucketUrl('s3://acme/'), { url: 's3://acme', bucket: 'acme', prefix: '' });
});

test('a wrong URL is refused without being repeated', () => {
  const withKeys = ['s3://key:hunter2@acme/x', 's3://key/hunter2@acme', 's3://acme/x?secret=hunter2'];
  for (const url of [...withKeys, 'acme/x', 'gs://acme/x', 's3://', 's3://a/x', '']) {
    const message = refusalOf(() => parseBucketUrl(url));
    assert.match(message, 's3://BUCKET/PREFIX');
    assert.not.match(message, 'hunter2');
  }
  for (const prefix of ['a//b', '/', '../b', 'a/.', 'a\nb', 'a\\b', '\ud800', 'x'.repeat(513)]) {
    assert.match(
      refusalOf(() => parseBucketUrl(`s3://acme/${prefix}`)),
      'prefix',
    );
  }
});

test('Amazon gets the host style where its certificate allows it, and other stores the path style', () => {
  const region = { AWS_REGION: 'eu-west-1', AWS_DEFAULT_REGION: 'us-west-2' };
  const own = { AWS_ENDPOINT_URL: 'https://store.test:9000/s3/' };
  const cases: [string, Environment, string][] = [
    ['acme', region, 'https://acme.s3.eu-west-1.amazonaws.com eu-west-1'],
    ['ac.me', region, 'https://s3.eu-west-1.amazonaws.com/ac.me eu-west-1'],
    ['acme', { AWS_DEFAULT_REGION: 'cn-north-1' }, 'https://acme.s3.cn-north-1.amazonaws.com.cn cn-north-1'],
    ['acme', own, 'https://store.test:9000/s3/acme us-east-1'],
    ['acme', { ...own, AWS_S3_ADDRESSING_STYLE: 'virtual' }, 'https://acme.store.test:9000/s3 us-east-1'],
    ['acme', { ...own, AWS_ENDPOINT_URL_S3: 'http://[::1]:1' }, 'http://[::1]:1/acme us-east-1'],
  ];
  for (const [bucket, env, base] of cases) assert.is(baseOf(`s3://${bucket}/x`, env), base);
  assert.is(stsEndpoint(region, new Map()).href, 'https://sts.eu-west-1.amazonaws.com/');
});

test('nothing is guessed, and only loopback goes without TLS', () => {
  const cases: [Environment, string][] = [
    [{}, 'set AWS_REGION'],
    [{ AWS_REGION: 'store.test/' }, 'the region must be'],
    [{ AWS_ENDPOINT_URL: 'http://store.test' }, 'not encrypted'],
    [{ AWS_ENDPOINT_URL: 'http://127.0.0.1.store.test' }, 'not encrypted'],
    [{ AWS_ENDPOINT_URL: 'http://localhost', AWS_S3_ADDRESSING_STYLE: 'virtual' }, 'needs an https'],
    [{ AWS_ENDPOINT_URL: 'store.test:9000' }, 'expected https://'],
    [{ AWS_ENDPOINT_URL: 'https://me:hunter2@store.test' }, 'without a user'],
    [{ AWS_REGION: 'auto', AWS_S3_ADDRESSING_STYLE: 'host' }, 'path, virtual or auto'],
    [{ AWS_PROFILE: 'absent' }, 'AWS_PROFILE names absent'],
    [{ AWS_CONFIG_FILE: '/dev/zero' }, 'AWS_CONFIG_FILE cannot be read'],
  ];
  for (const [env, expected] of cases) {
    const message = refusalOf(() => baseOf('s3://acme/x', env));
    assert.match(message, expected);
    assert.not.match(message, 'hunter2');
  }
});

test('the shared files give region, endpoint, style and keys, and variables come first', async () => {
  const HOME = homeWith({
    config: [
      '[default]\r\nregion = eu-north-1 ; near\r',
      '[profile  shop]\nservices = own\ns3 =\n  addressing_style = virtual\nregion=auto',
      '# a comment\n[services own]\ns3 =\n  endpoint_url = https://store.test',
    ].join('\n'),
    credentials: '[shop]\naws_access_key_id = ID\nAWS_SECRET_ACCESS_KEY = se=cr#et\n',
  });
  const shop = { HOME, AWS_PROFILE: 'shop' };
  assert.is(baseOf('s3://acme', { HOME }), 'https://acme.s3.eu-north-1.amazonaws.com eu-north-1');
  assert.is(baseOf('s3://acme', shop), 'https://acme.store.test auto');
  assert.is(baseOf('s3://acme', { ...shop, AWS_REGION: 'r2' }), 'https://acme.store.test r2');
  assert.is((await sourceOf(shop)()).secretAccessKey, 'se=cr#et');
  const keys = { AWS_ACCESS_KEY_ID: 'OTHER\n', AWS_SECRET_ACCESS_KEY: 's' };
  assert.is((await sourceOf({ ...shop, ...keys })()).accessKeyId, 'OTHER');
});

test('without credentials it says what to set, and asks nobody', () => {
  const cases: [Environment, string][] = [
    [{}, 'no credentials'],
    [{ HOME: temporaryFolder() }, 'no credentials'],
    [{ AWS_ACCESS_KEY_ID: 'ID' }, 'both an access key and a secret key'],
    [{ AWS_ACCESS_KEY_ID: 'I\nD', AWS_SECRET_ACCESS_KEY: 's' }, 'has a space'],
    [{ AWS_WEB_IDENTITY_TOKEN_FILE: '/token' }, 'needs AWS_ROLE_ARN'],
    [{ HOME: homeWith({ config: '[default]\nrole_arn = r\naws_access_key_id = ID' }) }, 'uses role_arn'],
    [{ AWS_CONTAINER_CREDENTIALS_FULL_URI: 'http://agent.test/' }, 'expected an https URL'],
    [{ AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: '@agent.test/' }, 'begins with /'],
  ];
  for (const [env, expected] of cases) {
    assert.match(
      refusalOf(() => sourceOf(env)),
      expected,
    );
  }
  assert.is(agentUrl({}), null);
});

test.run();
