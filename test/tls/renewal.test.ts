// Certificates are renewed while the server runs: with real files, replaced as people and Kubernetes do it.
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { connect } from '../../src/client/client.ts';
import { makeCertificate } from '../support/certificate.ts';
import type { Certificate } from '../support/certificate.ts';
import { run } from '../support/in-process.ts';
import { endAll, serve, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';
import type { Server } from '../support/sidecar.ts';

const test = suite('tls/renewal');
const made = [makeCertificate(), makeCertificate(), makeCertificate()];
const hasOpenssl = skipUnless(!made.includes(null), 'renewed certificates: there is no openssl');
const [first, second, third] = made as [Certificate, Certificate, Certificate];

test.after(endAll);

/** The certificate that a new connection is shown, in PEM's bytes. */
async function served({ port }: Server): Promise<Buffer> {
  const socket = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  const { raw } = socket.getPeerCertificate();
  socket.destroy();
  return raw;
}

async function serves(server: Server, { cert }: Certificate): Promise<boolean> {
  const pem = readFileSync(cert, 'utf8').replace(/-----.*-----|\n/g, '');
  return (await served(server)).equals(Buffer.from(pem, 'base64'));
}

/** Tells how often the server's log names `event`. */
const said = ({ output }: Server, event: string): number => output.stderr.split(`"event":"${event}"`).length - 1;

/** A folder as Kubernetes mounts a secret: a link to a folder of a version, turned at once. */
function secret(): { files: Certificate; turn: (to: Certificate) => void } {
  const folder = temporaryFolder();
  let version = 0;
  const turn = ({ cert, key }: Certificate): void => {
    const name = `..version-${++version}`;
    mkdirSync(join(folder, name));
    copyFileSync(cert, join(folder, name, 'tls.crt'));
    copyFileSync(key, join(folder, name, 'tls.key'));
    symlinkSync(name, join(folder, '..next'));
    renameSync(join(folder, '..next'), join(folder, '..data'));
  };
  turn(first);
  const files = { cert: join(folder, 'tls.crt'), key: join(folder, 'tls.key') };
  symlinkSync('..data/tls.crt', files.cert);
  symlinkSync('..data/tls.key', files.key);
  return { files, turn };
}

const withTls = ({ cert, key }: Certificate): Promise<Server> => serve({ args: ['--tls-cert', cert, '--tls-key', key] });

if (hasOpenssl) {
  test('a turned link is enough, and who is connected stays so', async () => {
    const { files, turn } = secret();
    const server = await withTls(files);
    const states: string[] = [];
    const client = await connect({ address: server.address, tls: { ca: readFileSync(first.cert) }, onState: ({ event }) => states.push(event) });
    turn(second);
    await until(() => serves(server, second));
    await client.produce('default', { value: Buffer.from('over the connection from before') });
    assert.equal(states, ['ready']);
    await client.close();
    assert.match(server.output.stderr, /"event":"certificate renewed".*"expires":"20/);
    const expiry = /^sidelog_certificate_expiry_timestamp_seconds (\d+)$/m.exec(await (await fetch(`http://${server.address}/metrics`)).text());
    assert.ok(Number(expiry![1]) > Date.now() / 1000 + 86_400);
    assert.is(await server.end(), 0);
  });

  test('files replaced one by one, in either order, are served when they fit; until then the log says what does not', async () => {
    const folder = temporaryFolder();
    const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
    const put = (name: 'cert' | 'key', from: Certificate): void => copyFileSync(from[name], files[name]);
    put('cert', first);
    put('key', first);
    const server = await withTls(files);
    put('key', second);
    await until(() => said(server, 'certificate not renewed') === 1);
    assert.match(server.output.stderr, `--tls-key ${files.key}: is not the key of the certificate in ${files.cert}`);
    assert.ok(await serves(server, first));
    put('cert', second);
    await until(() => serves(server, second));
    put('cert', third);
    put('key', third);
    await until(() => serves(server, third));
    assert.is(await server.end(), 0);
  });

  test('SIGHUP reads them at once and says what came of it; what is wrong or over keeps the old one', async () => {
    const folder = temporaryFolder();
    const files = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
    copyFileSync(first.cert, files.cert);
    copyFileSync(first.key, files.key);
    const server = await withTls(files);
    const reload = async (event: string): Promise<void> => {
      const before = said(server, event);
      server.child.kill('SIGHUP');
      await until(() => said(server, event) > before);
    };
    await reload('certificate unchanged');
    writeFileSync(files.cert, 'no certificate');
    await reload('certificate not renewed');
    assert.match(server.output.stderr, `--tls-cert ${files.cert}: is not a certificate in PEM`);
    const request = join(folder, 'request');
    execFileSync('openssl', ['req', '-new', '-key', files.key, '-subj', '/CN=localhost', '-out', request], { stdio: 'ignore' });
    execFileSync('openssl', ['x509', '-req', '-in', request, '-key', files.key, '-days', '-1', '-out', files.cert], { stdio: 'ignore' });
    await reload('certificate not renewed');
    assert.match(server.output.stderr, /cert\.pem: is valid only from \S+ to \S+/);
    assert.ok(await serves(server, first));
    assert.is(await server.end(), 0);
  });
}

test('without TLS, SIGHUP ends nothing', async () => {
  const server = await serve();
  server.child.kill('SIGHUP');
  await until(() => said(server, 'nothing to reload') === 1);
  assert.is((await run(['produce', 'default', '--to', server.address], { input: 'a\n' })).code, 0);
  assert.is(await server.end(), 0);
});

test.run();
