// The link format, the secret file and `sidelog link sign`. OpenSSL computed the signatures in vectors.json.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { LinkSecrets } from '../../../src/access/link-secrets.ts';
import { signLink } from '../../../src/client/sign-link.ts';
import { settingsOf } from '../../../src/start/config.ts';
import { divideDescriptors } from '../../../src/start/descriptor-shares.ts';
import { parseLink } from '../../../src/wire/streams/signed-link.ts';
import { blocksOf } from '../../support/manual.ts';
import { run } from '../../support/in-process.ts';
import { hasProgram, skipUnless } from '../../support/sidecar.ts';
import { SECRET, secretFile } from './support.ts';

const test = suite('http/links/signing');
const VECTORS = JSON.parse(readFileSync('test/http/links/vectors.json', 'utf8'));
const OTHER = 'o'.repeat(32);
const secretsOf = (content) => new LinkSecrets(Buffer.from(content));
const hidesSecret =
  (pattern) =>
  ({ message }) =>
    pattern.test(message) && !message.includes('first-secret');

test('signLink matches the vectors, and changing any character invalidates a link', () => {
  for (const { secret, mode, log, keyHex, expires, link } of VECTORS) {
    const options = { secret, expiresAt: new Date(expires * 1000), stream: mode === 'stream' };
    assert.is(signLink(log, Buffer.from(keyHex, 'hex'), options), link);
    const secrets = secretsOf(`${secret} *`);
    assert.ok(secrets.accepts(parseLink(link)));
    for (let at = 0; at < link.length; at++) {
      for (const other of ['', '/', String.fromCharCode(link.charCodeAt(at) + 1)]) {
        const changed = parseLink(link.slice(0, at) + other + link.slice(at + 1));
        assert.is(changed !== null && secrets.accepts(changed), other === link[at]);
      }
    }
  }
});

test('the shell example of the reference prints the link that it shows', () => {
  if (!skipUnless(hasProgram('openssl'), 'openssl is missing')) return;
  const [script] = blocksOf('docs/reference/streams.md', 'sh', 'Signed links');
  assert.is(execFileSync('sh', ['-c', script]).toString().trim(), VECTORS[0].link);
  assert.match(script, VECTORS[0].link);
});

test('signLink rejects bad arguments without quoting the secret', () => {
  const secret = SECRET;
  for (const [pattern, ...args] of [
    [/secret must/, 'chat', '7', secret],
    [/secret must/, 'chat', '7', { secret: `${secret} chat` }],
    [/log/, 'a/b', '7', { secret }],
    [/key must be/, 'chat', 7, { secret }],
    [/not 0/, 'chat', '', { secret }],
    [/not 2049/, 'chat', 'k'.repeat(2049), { secret }],
    [/must be a Date/, 'chat', '7', { secret, expiresAt: 5 }],
    [/must expire/, 'chat', '7', { secret, expiresAt: new Date('never') }],
    [/combined/, 'chat', '7', { secret, expiresAt: new Date(), validForMs: 1 }],
    [/has no "ttl"/, 'chat', '7', { secret, ttl: 1 }],
  ]) {
    assert.throws(() => signLink(...args), hidesSecret(pattern));
  }
});

test('each secret covers only its own logs, however an editor has saved the file', () => {
  const text = `\uFEFF# links\r\n${SECRET}\tchat, docs-* # new \r\n\r\n${OTHER} jobs \r\n`;
  for (const content of [text, text.slice(1).replaceAll('\r', '')]) {
    const covered = (secret) =>
      ['chat', 'chat2', 'docs-a', 'docs', 'jobs', 'new'].filter((log) =>
        secretsOf(content).accepts(parseLink(signLink(log, '7', { secret }))),
      );
    assert.equal([covered(SECRET), covered(OTHER)], [['chat', 'docs-a'], ['jobs']]);
  }
});

test('an error in the secret file names the line and does not quote it', () => {
  for (const [content, pattern] of [
    ['# nothing', /has no secret/],
    [`\n${SECRET}`, /line 2: .*logs that it covers/],
    [`chat ${SECRET}`, /must begin with a secret/],
    [`"${SECRET} chat"`, /quotes/],
    [`${SECRET} *chat`, /logs that it covers/],
    [`${SECRET}\u200B chat`, /invisible/],
    [`${SECRET} chat\n`.repeat(17), /at most 16/],
  ]) {
    assert.throws(() => secretsOf(content), hidesSecret(pattern));
  }
});

test('the link port needs a secret file, and a pool refuses it', () => {
  const linkListen = '127.0.0.1:0';
  assert.throws(() => settingsOf({ linkListen }), /needs --link-secret-file/);
  assert.throws(
    () => settingsOf({ linkListen, linkSecretFile: 'f', bucketPool: 's3://b/p' }),
    /needs a key index/,
  );
});

test('link connections leave descriptors for clients and logs', () => {
  for (const limit of [128, 1024, 4096, 15_000]) {
    const { connections, linkConnections, spareSockets, filesMax } = divideDescriptors(
      limit,
      20,
      10_000,
      1e6,
    );
    assert.ok(linkConnections > 0 && connections >= linkConnections);
    assert.ok(20 + connections + linkConnections + spareSockets + filesMax(Infinity) <= limit);
  }
  assert.is(divideDescriptors(20_000, 20, 10_000, 10_000, 1000).openLogs, 1000);
  const ample = divideDescriptors(65_536, 20, 100, 5000);
  assert.equal([ample.connections, ample.linkConnections], [100, 5000]);
});

test('link sign uses the first secret that covers the log', async () => {
  const env = { SIDELOG_LINK_SECRET_FILE: secretFile(`${OTHER} jobs\n${SECRET} chat\n${OTHER} chat`) };
  const sign = (...args) => run(['link', 'sign', ...args], { env });
  const beforeMs = Date.now();
  const link = (await sign('chat', 'room/7', '--stream', '--valid-for', '2d')).stdout.trim();
  const expiresAt = new Date(parseLink(link).expiresSeconds * 1000);
  assert.is(link, signLink('chat', 'room/7', { secret: SECRET, stream: true, expiresAt }));
  assert.is(Math.floor((expiresAt - beforeMs) / 3_600_000), 48);
  assert.match((await sign('other', '7')).stderr, /no secret in .* covers log "other"/);
  assert.match((await sign('chat', '7', '--link-secret-file', 'missing')).stderr, /^.*cannot be read.*\n$/);
});

test.run();
