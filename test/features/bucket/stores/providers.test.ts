// Tokens, proxies and error messages of the providers. Every service is a mock on loopback, and no store reads the
// environment of this process.
import { generateKeyPairSync, verify } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { openStore } from '../../../../src/features/bucket/stores/open.ts';
import { AUTHORITY, Pki, SERVER } from '../../../support/authority.ts';
import { S3Mock } from '../../../support/s3-mock.ts';
import { hasProgram, skipUnless } from '../../../support/sidecar.ts';
import { failureOf } from './contract.ts';
import {
  closeAll,
  closers,
  EMPTY_AZURE,
  EMPTY_GCS,
  EMPTY_S3,
  fileWith,
  KEYS,
  mock,
  open,
  openAzure,
  openGcs,
  openS3,
  TOKEN,
} from './scripted.ts';

const test = suite('features/bucket/stores/providers');

test.after.each(closeAll);

test("Google: a service account's signed assertion is exchanged once for a token", async () => {
  const [store, tokens] = [await mock(EMPTY_GCS), await mock(TOKEN)];
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const account = {
    type: 'service_account',
    client_email: 'app@acme.test',
    private_key_id: 'key-1',
    private_key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
    token_uri: `${tokens.url}/token`,
  };
  const gcs = await openGcs(store.url, { GOOGLE_APPLICATION_CREDENTIALS: fileWith(JSON.stringify(account)) });
  await gcs.list('');
  await gcs.list('');
  assert.is(store.requests[1]!.headers.authorization, 'Bearer issued-token');
  assert.is(tokens.requests.length, 1);
  const { grant_type: grant, assertion } = tokens.requests[0]!.form;
  assert.is(grant, 'urn:ietf:params:oauth:grant-type:jwt-bearer');
  const [header, claims, signature] = assertion!.split('.') as [string, string, string];
  assert.ok(
    verify('sha256', Buffer.from(`${header}.${claims}`), publicKey, Buffer.from(signature, 'base64url')),
  );
  const [{ alg, kid }, { iss, aud, scope, iat, exp }] = [header, claims].map((part) =>
    JSON.parse(Buffer.from(part, 'base64url').toString()),
  );
  assert.equal([alg, kid, iss, aud, exp - iat], ['RS256', 'key-1', 'app@acme.test', account.token_uri, 3600]);
  assert.match(scope, 'devstorage.read_write');
});

test("Google: a rejected user's refresh token is hidden, and the reason is quoted", async () => {
  const tokens = await mock([
    400,
    { error: 'invalid_grant', error_description: 'refresh-secret was revoked' },
  ]);
  const user = { client_id: 'id', client_secret: 'client-secret', refresh_token: 'refresh-secret' };
  const file = fileWith(JSON.stringify({ type: 'authorized_user', token_uri: tokens.url, ...user }));
  const gcs = await openGcs((await mock(EMPTY_GCS)).url, { GOOGLE_APPLICATION_CREDENTIALS: file });
  const { failure, message } = await failureOf(gcs.list(''));
  assert.equal(tokens.requests[0]!.form, { grant_type: 'refresh_token', ...user });
  assert.is(failure, 'refused');
  assert.match(message, /400 invalid_grant: .* was revoked/);
  assert.not.match(message, 'refresh-secret');
});

test("Google: the metadata server's token is replaced when the store rejects it", async () => {
  const metadata = await mock(() => [
    200,
    { access_token: `token-${metadata.requests.length}`, expires_in: 3599 },
  ]);
  const store = await mock(({ headers }) =>
    headers.authorization === 'Bearer token-2' ? EMPTY_GCS : [401, ''],
  );
  const gcs = await openGcs(store.url, { GCE_METADATA_HOST: new URL(metadata.url).host });
  assert.equal(await gcs.list(''), []);
  const { url, headers } = metadata.requests[0]!;
  assert.is(url, '/computeMetadata/v1/instance/service-accounts/default/token');
  assert.is(headers['metadata-flavor'], 'Google');
});

test('Azure: a managed identity of an app or of a VM gets a token, and renews it at expiry', async () => {
  for (const [env, version, header, value] of [
    [{ IDENTITY_HEADER: 'identity-secret' }, '2019-08-01', 'x-identity-header', 'identity-secret'],
    [{}, '2018-02-01', 'metadata', 'true'],
  ] as const) {
    const identity = await mock(() => {
      const seconds = identity.requests.length === 1 ? 5 : 3600;
      return [
        200,
        { access_token: `for-${seconds}`, expires_on: String(Math.floor(Date.now() / 1000) + seconds) },
      ];
    });
    const store = await mock(EMPTY_AZURE);
    const azure = await openAzure(store.url, {
      IDENTITY_ENDPOINT: `${identity.url}/token`,
      AZURE_CLIENT_ID: 'id',
      ...env,
    });
    for (let i = 0; i < 3; i++) await azure.list('');
    assert.equal(
      store.requests.map(({ headers }) => headers.authorization),
      ['Bearer for-5', 'Bearer for-3600', 'Bearer for-3600'],
    );
    const { url, headers } = identity.requests[0]!;
    assert.is(url, `/token?api-version=${version}&client_id=id&resource=https%3A%2F%2Fstorage.azure.com%2F`);
    assert.is(headers[header], value);
  }
});

test("Azure: a workload identity's file is exchanged for a token", async () => {
  const [store, authority] = [await mock(EMPTY_AZURE), await mock(TOKEN)];
  const azure = await openAzure(store.url, {
    AZURE_FEDERATED_TOKEN_FILE: fileWith('federated\n'),
    AZURE_CLIENT_ID: 'id',
    AZURE_TENANT_ID: 'tenant',
    AZURE_AUTHORITY_HOST: `${authority.url}/`,
  });
  await azure.list('');
  assert.is(store.requests[0]!.headers.authorization, 'Bearer issued-token');
  assert.is(authority.requests[0]!.url, '/tenant/oauth2/v2.0/token');
  assert.equal(authority.requests[0]!.form, {
    grant_type: 'client_credentials',
    client_id: 'id',
    client_assertion_type: 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer',
    client_assertion: 'federated',
    scope: 'https://storage.azure.com/.default',
  });
});

const PRINCIPAL = { AZURE_TENANT_ID: 'tenant', AZURE_CLIENT_ID: 'id', AZURE_CLIENT_SECRET: 'dummy~s+cret=&' };

test("Azure: a service principal's secret is exchanged for a token, and is hidden in errors", async () => {
  const [store, authority] = [await mock(EMPTY_AZURE), await mock(TOKEN)];
  await (await openAzure(store.url, { ...PRINCIPAL, AZURE_AUTHORITY_HOST: authority.url })).list('');
  assert.is(store.requests[0]!.headers.authorization, 'Bearer issued-token');
  assert.is(authority.requests[0]!.url, '/tenant/oauth2/v2.0/token');
  assert.equal(authority.requests[0]!.form, {
    grant_type: 'client_credentials',
    client_id: 'id',
    client_secret: PRINCIPAL.AZURE_CLIENT_SECRET,
    scope: 'https://storage.azure.com/.default',
  });
  const refusing = await mock(({ form }) => [401, { error: 'invalid_client', message: form.client_secret }]);
  const refused = await openAzure(store.url, { ...PRINCIPAL, AZURE_AUTHORITY_HOST: refusing.url });
  const { message } = await refused.list('').catch((error) => error);
  assert.match(message, '401 invalid_client');
  assert.not.match(message, 'dummy');
});

test('Azure: a managed identity takes precedence over a service principal', async () => {
  const [store, identity, authority] = [await mock(EMPTY_AZURE), await mock(TOKEN), await mock(TOKEN)];
  const env = { ...PRINCIPAL, AZURE_AUTHORITY_HOST: authority.url, IDENTITY_ENDPOINT: identity.url };
  await (await openAzure(store.url, env)).list('');
  assert.equal([identity.requests.length, authority.requests.length], [1, 0]);
});

test('unsupported or incomplete credentials are refused with an alternative', async () => {
  const federation = { GOOGLE_APPLICATION_CREDENTIALS: fileWith('{"type":"external_account"}') };
  for (const [openWith, env, expected] of [
    [openGcs, federation, /not support external_account.*GCE_METADATA_HOST/],
    [openAzure, { AZURE_CLIENT_SECRET: 'dummy' }, /needs AZURE_CLIENT_ID and AZURE_TENANT_ID/],
    [openAzure, { AZURE_CLIENT_CERTIFICATE_PATH: 'app.pem' }, /not support.*AZURE_CLIENT_SECRET/],
  ]) {
    assert.match((await openWith('http://127.0.0.1:9', env).catch((error) => error)).message, expected);
  }
});

test('Amazon: an ignored endpoint setting causes a warning until the endpoint is explicit', async () => {
  const warningsOf = async (env) => {
    const warnings = [];
    const all = { ...KEYS, AWS_REGION: 'us-east-1', ...env };
    (await openStore('s3://acme/x', all, { warn: (message) => warnings.push(message) })).close();
    return warnings.join('\n');
  };
  const explicit = { AWS_ENDPOINT_URL_S3: 'http://127.0.0.1:9' };
  const fips = { AWS_CONFIG_FILE: fileWith('[default]\nuse_fips_endpoint = true\n') };
  for (const [env, named] of [
    [{ AWS_USE_FIPS_ENDPOINT: 'true' }, 'AWS_USE_FIPS_ENDPOINT'],
    [{ AWS_USE_DUALSTACK_ENDPOINT: 'True' }, 'AWS_USE_DUALSTACK_ENDPOINT'],
    [fips, 'use_fips_endpoint'],
    [{ AWS_REGION: 'eusc-de-east-1' }, 'eusc-de-east-1'],
    [{ AWS_REGION: 'us-isob-east-1' }, 'us-isob-east-1'],
  ]) {
    assert.match(await warningsOf(env), new RegExp(`${named}.*set AWS_ENDPOINT_URL_S3`));
    assert.is(await warningsOf({ ...env, ...explicit }), '');
  }
  assert.is(await warningsOf({ ...fips, AWS_USE_FIPS_ENDPOINT: 'false', AWS_REGION: 'us-gov-west-1' }), '');
  const role = {
    AWS_ACCESS_KEY_ID: '',
    AWS_SECRET_ACCESS_KEY: '',
    AWS_WEB_IDENTITY_TOKEN_FILE: 'token',
    AWS_ROLE_ARN: 'arn',
  };
  assert.match(await warningsOf({ ...fips, ...explicit, ...role }), 'set AWS_ENDPOINT_URL_STS');
});

test("Amazon: an EC2 instance's role is requested with a session token", async () => {
  const role = {
    Code: 'Success',
    AccessKeyId: 'role-id',
    SecretAccessKey: 'role-secret',
    Token: 'role-token',
  };
  const metadata = await mock(({ method, url, headers }) => {
    if (method === 'PUT' && url === '/latest/api/token') return [200, 'session'];
    if (headers['x-aws-ec2-metadata-token'] !== 'session') return [401, ''];
    return [200, url.endsWith('/security-credentials/shop') ? role : 'shop'];
  });
  const store = await mock(EMPTY_S3);
  await (
    await open('s3://acme/x', {
      AWS_ENDPOINT_URL: store.url,
      AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata.url,
    })
  ).list('');
  assert.is(store.requests[0]!.headers['x-amz-security-token'], 'role-token');
});

test('without credentials, no provider falls back to a metadata service', async () => {
  for (const [url, env] of [
    ['s3://acme/x', { AWS_REGION: 'eu-west-1' }],
    ['gs://acme/x', {}],
    ['az://acme/x', { AZURE_STORAGE_ACCOUNT: 'account' }],
  ] as const) {
    assert.match(
      await open(url, env).then(
        () => 'opened',
        ({ message }) => message,
      ),
      /^no credentials/,
    );
  }
});

test('an error about the encryption key names the key permission, and any other the object permission', async () => {
  const xml = (code: string, message: string): string =>
    `<Error><Code>${code}</Code><Message>${message}</Message></Error>`;
  const json = (message: string): object => ({ error: { errors: [{ reason: 'forbidden' }], message } });
  const s3 = (url: string) => open('s3://acme/x', { AWS_ENDPOINT_URL: url, ...KEYS });
  const azure = (url: string) => openAzure(url, { AZURE_STORAGE_KEY: 'ZHVtbXk=' });
  for (const [openAt, response, expected] of [
    [
      s3,
      [403, xml('AccessDenied', 'may not use kms:GenerateDataKey')],
      /may not use.*need kms:GenerateDataKey and kms:Decrypt/,
    ],
    [s3, [400, xml('KMS.DisabledException', 'disabled')], /KMS.DisabledException.*KMS key must be enabled/],
    [s3, [403, xml('AccessDenied', 'denied')], /need s3:PutObject/],
    [
      openGcs,
      [403, json('Permission denied on Cloud KMS key')],
      /Cloud KMS key.*cryptoKeyEncrypterDecrypter/,
    ],
    [openGcs, [403, json('denied')], /need storage.objects.create/],
    [
      azure,
      [403, xml('KeyVaultEncryptionKeyNotFound', 'not found')],
      /KeyVaultEncryptionKeyNotFound.*Key Vault Crypto/,
    ],
    [azure, [403, xml('AuthorizationPermissionMismatch', 'denied')], /needs blobs\/write/],
  ] as const) {
    const store = await openAt((await mock(response)).url);
    const { failure, message } = await failureOf(store.create('a', Buffer.of(1)));
    assert.is(failure, 'refused');
    assert.match(message, expected);
  }
});

test('a proxy is used only on request, and never for a metadata service', async () => {
  const [proxy, store, metadata] = [await mock(EMPTY_GCS), await mock(EMPTY_GCS), await mock(TOKEN)];
  const named = ({ url }: { url: string }): string => url.replace('127.0.0.1', 'service.test');
  const env = {
    HTTP_PROXY: proxy.url.replace('//', '//user:password@'),
    GCE_METADATA_HOST: named(metadata),
    SIDELOG_BUCKET_ALLOW_PLAINTEXT: 'true',
  };
  await (await openGcs(named(store), env)).list('');
  await (await openGcs(named(store), { ...env, SIDELOG_BUCKET_PROXY: 'env', NO_PROXY: 'service.test' })).list(
    '',
  );
  assert.equal([proxy.requests.length, store.requests.length], [0, 2]);
  await (await openGcs(named(store), { ...env, SIDELOG_BUCKET_PROXY: 'env' })).list('');
  assert.equal([proxy.requests.length, store.requests.length, metadata.requests.length], [1, 2, 3]);
  assert.ok(proxy.requests[0]!.url.startsWith(`${named(store)}/storage/v1/b/acme/o?`));
  assert.is(proxy.requests[0]!.headers['proxy-authorization'], `Basic ${btoa('user:password')}`);
});

test('HTTPS passes through a tunnel of the proxy, and a refused tunnel names the proxy', async () => {
  if (!skipUnless(hasProgram('openssl'), 'it needs openssl')) return;
  const pki = new Pki();
  pki.issue('ca', 'ca', AUTHORITY);
  pki.issue('store', 'ca', `${SERVER},DNS:store.test`);
  const [cert, key] = ['pem', 'key'].map((end) => readFileSync(pki.path(`store.${end}`), 'utf8'));
  const s3 = await S3Mock.start({ cert: cert!, key: key! });
  closers.push(() => s3.close());
  const proxy = await mock([405, '']);
  proxy.server.on('connect', ({ url }, socket) => {
    if (url !== 'store.test:443') return void socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    const upstream = connect(s3.port, '127.0.0.1').on('error', () => socket.destroy());
    socket
      .on('error', () => upstream.destroy())
      .pipe(upstream)
      .pipe(socket);
  });
  const env = { ...s3.env, AWS_CA_BUNDLE: pki.path('ca.pem'), SIDELOG_BUCKET_PROXY: proxy.url };
  const store = await open(s3.url('x'), { ...env, AWS_ENDPOINT_URL: 'https://store.test' });
  assert.is(await store.create('a', Buffer.of(1)), 'created');
  const other = await open(s3.url('x'), { ...env, AWS_ENDPOINT_URL: 'https://other.test' });
  assert.match((await failureOf(other.list(''))).message, /403.*connects through the proxy 127.0.0.1/);
});

test("a 412 for an absent key is an error with the store's message, and otherwise means that the key exists", async () => {
  const message = 'the request violates a constraint';
  const timeCreated = '2027-01-01T00:00:00Z';
  const s3Object = `<Contents><Key>x/a</Key><Size>1</Size><LastModified>${timeCreated}</LastModified></Contents>`;
  for (const [openAt, rejection, empty, listed] of [
    [
      openGcs,
      { error: { message, errors: [{ reason: 'conditionNotMet' }] } },
      EMPTY_GCS,
      { kind: 'storage#objects', items: [{ name: 'x/a', size: '1', timeCreated }] },
    ],
    [
      openS3,
      message,
      EMPTY_S3,
      `<ListBucketResult>${s3Object}<IsTruncated>false</IsTruncated></ListBucketResult>`,
    ],
  ] as const) {
    let listing: Response = empty;
    const store = await openAt(
      (await mock(({ method }) => (method === 'GET' ? listing : [412, rejection]))).url,
    );
    const error = await failureOf(store.create('a', Buffer.of(1)));
    assert.is(error.failure, 'refused');
    assert.match(error.message, message);
    listing = [200, listed];
    assert.is(await store.create('a', Buffer.of(1)), 'exists');
  }
});

test('Google: a create succeeds if the object that caused its 412 has been deleted since', async () => {
  const responses: Response[] = [[412, ''], EMPTY_GCS, [200, { name: 'x/a' }]];
  const store = await openGcs((await mock(() => responses.shift()!)).url);
  assert.is(await store.create('a', Buffer.of(1)), 'created');
});

test('Amazon: a directory bucket is refused by its name', async () => {
  const env = { ...KEYS, AWS_ENDPOINT_URL: (await mock(EMPTY_S3)).url };
  const error = await open('s3://acme--euw1-az1--x-s3/x', env).catch((thrown) => thrown);
  assert.match(String(error.message), 'acme--euw1-az1--x-s3 is a directory bucket');
});

test('Tigris: a bucket counts as consistent only if its location proves that', async () => {
  const location = (name: string): Response => [
    200,
    `<LocationConstraint xmlns="s3">${name}</LocationConstraint>`,
  ];
  for (const [server, [status, body], expected] of [
    ['Tigris OS', location('global'), true],
    ['Tigris OS', location('auto'), true],
    ['Tigris OS', location('fra,ams'), true],
    ['Tigris OS', [200, '<LocationConstraint/>'], true],
    ['Tigris OS', [403, ''], true],
    ['Tigris OS', location('iad'), false],
    ['Tigris OS', location('eur'), false],
    ['MinIO', location('global'), false],
  ] as const) {
    const { url, requests } = await mock(({ query }) =>
      'location' in query ? [status, body, { server }] : [200, EMPTY_S3[1], { server }],
    );
    const store = await openS3(url);
    await store.list('');
    assert.is(await store.isConsistentOnlyPerRegion(), expected, `${server} ${body}`);
    assert.ok(requests.every(({ headers }) => headers['x-tigris-consistent'] === 'true'));
  }
});

test.run();
