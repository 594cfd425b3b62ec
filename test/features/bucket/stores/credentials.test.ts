// Credentials that expire, from an agent, a token service and a file. All of them are mocks on loopback.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { StoreError } from '../../../../src/features/bucket/store.ts';
import { CredentialCache } from '../../../../src/features/bucket/stores/http/credentials.ts';
import { openStore } from '../../../../src/features/bucket/stores/s3/open.ts';
import { S3Mock } from '../../../support/s3-mock.ts';
import { temporaryFolder } from '../../../support/sidecar.ts';
import { failureOf } from './contract.ts';

const test = suite('features/bucket/stores/credentials');
const HOUR_MS = 3_600_000;

let mock: S3Mock;
const closers: (() => void)[] = [];

test.before.each(async () => {
  mock = await S3Mock.start();
  mock.keys.clear();
  closers.push(() => mock.close());
});

test.after.each(() => {
  for (const close of closers.splice(0)) close();
});

/** New keys that the store accepts for an hour of its clock. */
function issue() {
  const id = `ID${mock.keys.size}`;
  const key = { secret: `secret-of-${id}`, token: `token-of-${id}` };
  mock.keys.set(id, key);
  return { id, ...key, expiry: new Date(mock.nowMs + HOUR_MS).toISOString() };
}

async function listen(answer: (request: IncomingMessage, body: string) => [number, string]): Promise<string> {
  const server = createServer(async (request, response) => {
    const [status, body] = answer(request, await text(request));
    response.writeHead(status).end(body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  closers.push(() => server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function storeWith(env: Record<string, string>) {
  const store = openStore(mock.url('x'), { AWS_ENDPOINT_URL_S3: mock.env.AWS_ENDPOINT_URL, ...env });
  closers.push(store.close);
  return store;
}

test("a container's agent is asked at first use, and again when its keys have expired", async () => {
  const tokenFile = join(temporaryFolder(), 'token');
  const asked: string[] = [];
  const agent = await listen(({ url, headers }) => {
    asked.push(`${url} ${headers.authorization}`);
    const { id, secret, token, expiry } = issue();
    return [
      200,
      JSON.stringify({ AccessKeyId: id, SecretAccessKey: secret, Token: token, Expiration: expiry }),
    ];
  });
  const store = storeWith({
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `${agent}/v1/credentials?id=7`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile,
  });
  assert.match((await failureOf(store.get('a'))).message, 'AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE');
  writeFileSync(tokenFile, 'first\n');
  await Promise.all([store.get('a'), store.get('b'), store.list('')]);
  writeFileSync(tokenFile, 'second');
  mock.keys.get('ID0')!.isExpired = true;
  assert.equal(await Promise.all([store.get('a'), store.create('b', Buffer.alloc(1))]), [null, 'created']);
  assert.equal(asked, ['/v1/credentials?id=7 first', '/v1/credentials?id=7 second']);
});

test("an agent's broken answer is not quoted", async () => {
  for (const body of ['{"SecretAccessKey": hunter2', '{"SecretAccessKey": "hunter2"}', 'null']) {
    const store = storeWith({ AWS_CONTAINER_CREDENTIALS_FULL_URI: await listen(() => [200, body]) });
    const { message } = await failureOf(store.get('a'));
    assert.match(message, "container's agent");
    assert.not.match(message, 'hunter2');
  }
});

test('a web identity is exchanged, and a refusal of it does not show the token', async () => {
  const tokenFile = join(temporaryFolder(), 'token');
  const forms: Record<string, string>[] = [];
  const sts = await listen((_, body) => {
    const form = Object.fromEntries(new URLSearchParams(body));
    forms.push(form);
    if (form.WebIdentityToken !== 'eyJ.good+') {
      return [
        400,
        `<Error><Code>InvalidIdentityToken</Code><Message>${form.WebIdentityToken}</Message></Error>`,
      ];
    }
    const { id, secret, token, expiry } = issue();
    const fields = { SessionToken: token, SecretAccessKey: secret, Expiration: expiry, AccessKeyId: id };
    const inner = Object.entries(fields).map(([name, value]) => `<${name}>\n  ${value}\n</${name}>`);
    return [200, `<Credentials>${inner.join('')}</Credentials>`];
  });
  const RoleArn = 'arn:aws:iam::123456789012:role/shop';
  const env = { AWS_ENDPOINT_URL_STS: sts, AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile, AWS_ROLE_ARN: RoleArn };
  const store = storeWith(env);
  writeFileSync(tokenFile, 'eyJ.stale');
  const { failure, message } = await failureOf(store.get('a'));
  assert.is(failure, 'unknown', 'STS also says this when it cannot reach the identity provider');
  assert.match(message, /400 InvalidIdentityToken: \[hidden\]$/);
  writeFileSync(tokenFile, 'eyJ.good+\n');
  assert.is(await store.get('a'), null);
  const action = { Action: 'AssumeRoleWithWebIdentity', Version: '2011-06-15', RoleSessionName: 'sidelog' };
  assert.equal(forms[1], { ...action, RoleArn, WebIdentityToken: 'eyJ.good+' });
});

test('keys that were replaced in their file are read again', async () => {
  const file = join(temporaryFolder(), 'credentials');
  const rotate = () => {
    mock.keys.clear();
    const secret = `secret-${mock.requests.length}`;
    mock.keys.set('ID', { secret });
    writeFileSync(file, `[default]\naws_access_key_id=ID\naws_secret_access_key=${secret}`);
  };
  rotate();
  const store = storeWith({ AWS_SHARED_CREDENTIALS_FILE: file });
  assert.is(await store.get('a'), null);
  rotate();
  assert.is(await store.get('a'), null);
});

test('keys are renewed ahead of their expiry, and serve while their source is away', async () => {
  let [nowMs, asked, isUnreachable] = [0, 0, false];
  const source = async () => {
    asked++;
    if (isUnreachable) throw new StoreError('unknown', 'away');
    return { accessKeyId: `at ${nowMs}`, secretAccessKey: 's', expiresMs: nowMs + HOUR_MS };
  };
  const cache = new CredentialCache(source, () => nowMs);
  const keyAt = async (minute: number): Promise<string> => {
    nowMs = minute * 60_000;
    const { accessKeyId } = await cache.get();
    await nextTurn();
    return accessKeyId;
  };
  assert.equal([await keyAt(0), await keyAt(54), asked], ['at 0', 'at 0', 1]);
  isUnreachable = true;
  assert.equal([await keyAt(56), await keyAt(56), await keyAt(56), asked], ['at 0', 'at 0', 'at 0', 2]);
  isUnreachable = false;
  assert.equal([await keyAt(57), await keyAt(57), asked], ['at 0', 'at 3420000', 3]);
  isUnreachable = true;
  assert.is((await failureOf(keyAt(117))).message, 'away');
});

test.run();
