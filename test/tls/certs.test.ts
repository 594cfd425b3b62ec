// `sidelog certs`, and what certificates mean to a running server. OpenSSL, where it is there, judges what was made.
import { spawnSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { chmodSync, cpSync, existsSync, readFileSync, statSync, unlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect, SidelogError } from '../../src/client/client.ts';
import { makeCertificate as makeOwn } from '../../src/tls/x509.ts';
import { makeCertificate } from '../support/certificate.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, hasProgram, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';

const test = suite('tls/certs');
const hasOpenssl = skipUnless(hasProgram('openssl'), "openssl's judgement of certificates: there is no openssl");

test.after(endAll);

/** Runs `sidelog certs …` and returns the JSON lines. */
async function certs(cwd: string, ...args: string[]): Promise<Record<string, unknown>[]> {
  const { code, stdout, stderr } = await run(['certs', ...args], { cwd });
  assert.is(code, 0, stderr);
  return stdout.trim().split('\n').map((line) => JSON.parse(line) as Record<string, unknown>);
}

/** A folder with `certs`, as `certs init` makes it. */
async function authority(...args: string[]): Promise<{ cwd: string; dir: string }> {
  const cwd = temporaryFolder();
  await certs(cwd, 'init', '--name', 'n1', ...args);
  return { cwd, dir: join(cwd, 'certs') };
}

function openssl(...args: string[]): string {
  const { status, stdout, stderr } = spawnSync('openssl', args, { encoding: 'utf8', input: '' });
  assert.is(status, 0, stderr);
  return stdout + stderr;
}

/** Connects with the files of a folder and asks for the logs; resolves with their names or the error's text. */
async function listedBy(server: Server, dir: string): Promise<string> {
  const [cert, key] = ['client.pem', 'client-key.pem'].map((name) => join(dir, name));
  const own = existsSync(cert!) ? { cert: readFileSync(cert!), key: readFileSync(key!) } : {};
  try {
    const client = await connect({ address: server.address, tls: { ca: readFileSync(join(dir, 'ca.pem')), ...own } });
    const logs = await client.logs.list();
    await client.close();
    return logs.map(({ log }) => log).join();
  } catch (error) {
    assert.instance(error, SidelogError);
    return (error as Error).message;
  }
}

test('keys are for their owner alone, and nothing is overwritten without --force', async () => {
  const { cwd, dir } = await authority();
  const mode = (name: string): number => statSync(join(dir, name)).mode & 0o777;
  assert.equal(['ca-key.pem', 'server-key.pem', 'client-key.pem'].map(mode), [0o600, 0o600, 0o600]);
  const before = readFileSync(join(dir, 'ca-key.pem'), 'utf8');
  unlinkSync(join(dir, 'client.pem'));
  const refused = await run(['certs', 'init'], { cwd });
  assert.is(refused.code, 1);
  assert.match(refused.stderr, 'certs/ca-key.pem, certs/ca.pem, certs/server-key.pem, certs/server.pem, certs/client-key.pem are there already; --force');
  assert.is(readFileSync(join(dir, 'ca-key.pem'), 'utf8'), before);
  assert.not.ok(existsSync(join(dir, 'client.pem')));
  chmodSync(join(dir, 'ca-key.pem'), 0o644);
  await certs(cwd, 'revoke', 'certs/server.pem');
  await certs(cwd, 'init', '--force');
  assert.not(existsSync(join(cwd, 'certs/crl.pem')), 'another authority has taken nothing back');
  assert.is(mode('ca-key.pem'), 0o600);
  assert.is.not(readFileSync(join(dir, 'ca-key.pem'), 'utf8'), before);
});

test('what is wrong is said before anything is written', async () => {
  const { cwd } = await authority();
  const wrong: [string[], RegExp][] = [
    [['issue', 'admin', 'x'], /"admin" is not accepted; expected server or client/],
    [['issue', 'client', 'a,b'], /sidelog: "a,b" is not a name/],
    [['issue', 'server', 'x', '--host', 'not a host'], /--host: "not a host" is not accepted/],
    [['issue', 'server', 'x', '--cluster', 'c'], /--cluster: "c" is not a cluster_id/],
    [['issue', 'client', 'x', '--valid-for', '30'], /--valid-for: "30" is not accepted; expected a duration/],
    [['issue', 'client', 'x', '--valid-for', '99999d'], /expected a duration from 1m/],
    [['issue', 'client', 'x', '--key', 'dsa'], /--key: "dsa" is not accepted; expected ecdsa or ed25519/],
    [['issue', 'client', 'x', '--dir', 'elsewhere'], /there is no elsewhere\/ca.pem; make an authority with `sidelog certs init`/],
    [['revoke', 'x'], /there is no certificate of "x" in certs/],
    [['show', 'certs/server-key.pem'], /certs\/server-key.pem is not a certificate in PEM/],
  ];
  for (const [args, message] of wrong) {
    const { code, stderr } = await run(['certs', ...args], { cwd });
    assert.is.not(code, 0, args.join(' '));
    assert.match(stderr, message);
    assert.is(stderr.trim().split('\n').length, 1);
  }
  assert.not.ok(existsSync(join(cwd, 'certs', 'x')));
});

test('show says whose they are and fails when one does not hold; renew gives time and keeps the rest, but not to revoked ones', async () => {
  const { cwd, dir } = await authority();
  await certs(cwd, 'issue', 'server', 'n2', '--host', 'n2.example.com,10.0.0.2', '--valid-for', '2d');
  await certs(cwd, 'issue', 'client', 'gone', '--valid-for', '2d');
  await certs(cwd, 'revoke', 'gone');
  const shown = await certs(cwd, 'show');
  const brief = shown.map(({ file, name, use, daysLeft }) => [file, name, use, daysLeft]);
  assert.equal(brief.slice(1), [
    ['certs/client.pem', 'root', 'client', 364], ['certs/gone/client.pem', 'gone', 'client', 1], ['certs/n2/server.pem', 'n2', 'server', 1],
    ['certs/server.pem', 'n1', 'server', 364],
  ]);
  const renewed = await certs(cwd, 'renew', '--valid-for', '90d', '--authority');
  assert.not.match(JSON.stringify(renewed), 'gone/client.pem');
  const after = await certs(cwd, 'show', 'certs/n2');
  assert.equal([after[1]!['daysLeft'], after[1]!['hosts'], after[1]!['uri']], [89, shown[3]!['hosts'], 'sidelog:///node/n2']);
  assert.is(readFileSync(join(dir, 'n2', 'ca.pem'), 'utf8'), readFileSync(join(dir, 'ca.pem'), 'utf8'));
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  const old = join(cwd, 'old.pem');
  const wish = { role: 'authority', name: 'old', cluster: '', hosts: [] } as const;
  writeFileSync(old, makeOwn(wish, { serial: Buffer.from([1]), fromMs: 0, untilMs: Date.now() - 1000 }, publicKey, { certificate: null, key: privateKey }));
  assert.is((await run(['certs', 'show', old])).code, 1);
});

if (hasOpenssl) {
  test('openssl takes what is made, strictly, for its use and no other; and shakes hands in TLS 1.3 and 1.2', async () => {
    for (const key of ['ecdsa', 'ed25519']) {
      const { cwd, dir } = await authority('--key', key);
      await certs(cwd, 'issue', 'client', 'app', '--key', key);
      await certs(cwd, 'revoke', 'app');
      const verify = (purpose: string, file: string, ...more: string[]) =>
        spawnSync('openssl', ['verify', '-x509_strict', '-CAfile', join(dir, 'ca.pem'), '-purpose', purpose, ...more, join(dir, file)], { encoding: 'utf8' });
      assert.is(verify('sslserver', 'server.pem').status, 0, verify('sslserver', 'server.pem').stderr);
      assert.is(verify('sslclient', 'server.pem').status, 0);
      assert.is(verify('sslclient', 'client.pem').status, 0);
      assert.is.not(verify('sslserver', 'client.pem').status, 0);
      const list = ['-crl_check', '-CRLfile', join(dir, 'crl.pem')];
      assert.is(verify('sslclient', 'client.pem', ...list).status, 0);
      assert.match(verify('sslclient', 'app/client.pem', ...list).stderr, 'certificate revoked');
      const server = await serve({ ownProcess: true, args: ['--tls-dir', dir] });
      for (const version of ['-tls1_3', '-tls1_2']) {
        const said = openssl(
          's_client', '-connect', server.address, version, '-CAfile', join(dir, 'ca.pem'), '-verify_return_error', '-verify_hostname', 'localhost',
          '-cert', join(dir, 'client.pem'), '-key', join(dir, 'client-key.pem'), '-alpn', 'sidelog/1',
        );
        assert.match(said, 'Verify return code: 0 (ok)');
        assert.match(said, 'ALPN protocol: sidelog/1');
      }
      const old = spawnSync('openssl', ['s_client', '-connect', server.address, '-tls1_1', '-cipher', 'ALL:@SECLEVEL=0'], { encoding: 'utf8', input: '' });
      assert.match(old.stdout + old.stderr, /alert protocol version|Cipher is \(NONE\)/);
      assert.is(await server.end(), 0);
    }
  });

  test('an authority made by openssl is as good, with its own names of files', async () => {
    const dir = temporaryFolder();
    const made = makeCertificate()!;
    openssl('req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '9', '-subj', '/O=Example/CN=Our authority', '-keyout', join(dir, 'ca-key.pem'), '-out', join(dir, 'ca.pem'));
    await certs(dir, 'issue', 'client', 'app', '--dir', '.');
    cpSync(made.cert, join(dir, 'tls.crt'));
    cpSync(made.key, join(dir, 'tls.key'));
    const server = await serve({ args: ['--tls-dir', dir, '--no-local-identity'] });
    cpSync(made.cert, join(dir, 'app', 'ca.pem'));
    assert.is(await listedBy(server, join(dir, 'app')), 'default');
    assert.is(await server.end(), 0);
  });
}

test('who is there is what the certificate says: no other authority, no revoked one, no node as a client of its name', async () => {
  const { cwd, dir } = await authority();
  await certs(cwd, 'issue', 'client', 'app');
  await certs(cwd, 'issue', 'client', 'local');
  const stranger = await authority();
  cpSync(join(dir, 'ca.pem'), join(stranger.dir, 'ca.pem'));
  const nobody = join(temporaryFolder());
  cpSync(join(dir, 'ca.pem'), join(nobody, 'ca.pem'));
  const server = await serve({ args: ['--tls-dir', dir, '--no-local-identity'] });
  assert.is(server.ready['node'], 'n1');
  assert.is(await listedBy(server, join(dir, 'app')), 'default');
  assert.match(await listedBy(server, stranger.dir), 'signed by an authority that this server does not know');
  assert.match(await listedBy(server, join(dir, 'local')), 'names "local", which is kept for clients without one');
  assert.match(await listedBy(server, nobody), 'takes only clients with a certificate');
  const plain = await run(['log', 'list', '--to', server.address]);
  assert.match(plain.stderr, 'takes only clients with a certificate');

  // Who is connected is cut off when its certificate is taken back, and stays out; others go on.
  const files = (folder: string) => ({ ca: readFileSync(join(dir, 'ca.pem')), cert: readFileSync(join(folder, 'client.pem')), key: readFileSync(join(folder, 'client-key.pem')) });
  const states: string[] = [];
  const root = await connect({ address: server.address, tls: files(dir), onState: ({ event }) => states.push(event) });
  const app = await connect({ address: server.address, tls: files(join(dir, 'app')) });
  const reading = (async () => {
    for await (const _ of app.subscribe('default')) assert.unreachable('there are no records');
  })();
  const ended = reading.then(() => '', (error: Error) => error.message);
  // A thief may have a copy from before the renewal.
  cpSync(join(dir, 'app'), join(cwd, 'stolen'), { recursive: true });
  await certs(cwd, 'renew');
  await certs(cwd, 'renew');
  await certs(cwd, 'revoke', 'app');
  assert.match(await ended, 'the certificate was revoked');
  assert.match(await listedBy(server, join(cwd, 'stolen')), 'the certificate was revoked');
  await app.close().catch(() => undefined);
  assert.match(await listedBy(server, join(dir, 'app')), 'the certificate was revoked');
  await root.produce('default', { value: 'still here' });
  assert.equal(states, ['ready']);
  await root.close();

  // A list that vanishes takes nothing back.
  unlinkSync(join(dir, 'crl.pem'));
  await until(() => server.output.stderr.includes('is gone, with the certificates that it revoked'));
  assert.match(await listedBy(server, join(dir, 'app')), 'the certificate was revoked');
  assert.is(await server.end(), 0);
});

test('no TLS session is resumed, so that each connection proves who is there', async () => {
  const { dir } = await authority();
  const server = await serve({ args: ['--tls-dir', dir] });
  const read = (name: string): Buffer => readFileSync(join(dir, name));
  for (const version of ['TLSv1.3', 'TLSv1.2'] as const) {
    let session: Buffer | undefined;
    for (let i = 0; i < 2; i++) {
      const socket = connectTls({
        port: server.port, host: '127.0.0.1', servername: 'localhost', ca: read('ca.pem'), cert: read('client.pem'), key: read('client-key.pem'),
        minVersion: version, maxVersion: version, ...(session === undefined ? {} : { session }),
      });
      socket.on('session', (offered: Buffer) => (session = offered));
      await new Promise<void>((done) => {
        socket.once('secureConnect', () => socket.write('GET /livez HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'));
        socket.on('data', () => undefined);
        socket.once('close', () => done());
      });
      assert.not.ok(socket.isSessionReused(), version);
    }
  }
  assert.is(await server.end(), 0);
});

test('a folder without what is needed is named, with the command that makes it', async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'other'), '');
  const server = await run(['serve', '--tls-dir', folder, '--data-dir', join(folder, 'data'), '--listen', '127.0.0.1:0']);
  assert.is(server.code, 2);
  assert.match(server.stderr, `sidelog certs init --dir ${folder}`);
  const client = await run(['log', 'list', '--tls-dir', folder]);
  assert.is(client.code, 2);
  assert.match(client.stderr, 'has no ca.pem or client.pem');
});

test.run();
