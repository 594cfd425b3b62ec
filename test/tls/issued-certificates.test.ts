// Certificates that were issued with --out are renewed and revoked by name, and a forward tells when its own ends.
import { X509Certificate } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { readRevocationLists } from '../../src/tls/revocation.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, freePort, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('tls/issued-certificates');
test.after.each(endAll);

async function authority() {
  const cwd = temporaryFolder();
  const attempt = (line) => run(['certs', ...line.split(' ')], { cwd });
  const certs = async (line) => {
    const { code, stdout, stderr } = await attempt(line);
    assert.is(code, 0, stderr);
    return stdout;
  };
  await certs('init');
  const path = (name) => join(cwd, name);
  const read = (name) => new X509Certificate(readFileSync(path(name)));
  const isRevoked = ({ serialNumber }, list = 'certs/crl.pem') =>
    readRevocationLists(readFileSync(path(list), 'utf8'))[0].revoked.some(
      ({ serial }) => serial.toLowerCase() === serialNumber.toLowerCase(),
    );
  return { attempt, certs, path, read, isRevoked };
}

const daysLeft = ({ validTo }) => Math.round((Date.parse(validTo) - Date.now()) / 86_400_000);

test('a renewal by name rewrites that file alone, and never one that has become another key', async () => {
  const { attempt, certs, path, read } = await authority();
  await certs('issue client one --out out --valid-for 2d');
  await certs('renew one --valid-for 9d');
  assert.equal([daysLeft(read('out/client.pem')), daysLeft(read('certs/client.pem'))], [9, 365]);

  await certs('issue client two --out out --force --valid-for 2d');
  await certs('renew one --valid-for 20d');
  assert.equal([read('out/client.pem').subject, daysLeft(read('out/client.pem'))], ['CN=two', 2]);
  const [copy, ...more] = readdirSync(path('certs/one'));
  assert.equal([daysLeft(read(`certs/one/${copy}`)), more], [20, []]);
  assert.not.match(readFileSync(path(`certs/one/${copy}`), 'utf8'), 'PRIVATE');
  assert.match((await attempt('renew three')).stderr, '"three" has no certificate to renew');
});

test('a revocation by name takes back every key of it, and reaches the folders of servers', async () => {
  const { attempt, certs, path, read, isRevoked } = await authority();
  await certs('issue server hub --out hub');
  await certs('issue client box --out first');
  await certs('issue client box --out second');
  const issued = [read('first/client.pem'), read('second/client.pem')];
  await certs('renew');
  issued.push(read('first/client.pem'));
  for (const folder of ['first', 'second']) rmSync(path(folder), { recursive: true });
  await certs('revoke box');
  assert.equal(
    issued.map((one) => isRevoked(one, 'hub/crl.pem')),
    [true, true, true],
  );
  assert.not(isRevoked(read('hub/server.pem')));
  assert.is((await attempt('renew box')).code, 1);

  await certs('issue client box --out third');
  assert.is(readdirSync(path('certs/box')).length, 1, 'the revoked copies have gone');
});

test('--force revokes the client certificate that it overwrites, with its renewals, and no other', async () => {
  const { attempt, certs, read, isRevoked } = await authority();
  await certs('issue server hub --out hub');
  await certs('issue client box');
  const first = read('certs/box/client.pem');
  await certs('renew box');
  const renewed = read('certs/box/client.pem');
  await certs('issue client box --out overlap');
  assert.match(
    (await attempt('issue client box')).stderr,
    '--force overwrites, and revokes the old certificate',
  );
  await certs('issue client box --force');
  const all = [first, renewed, read('overlap/client.pem'), read('certs/box/client.pem')];
  assert.equal(
    all.map((one) => isRevoked(one, 'hub/crl.pem')),
    [true, true, false, false],
  );
  await certs('issue client other --out overlap --force');
  assert.not(isRevoked(all[2]), 'a folder that is reused for another name revokes nothing');
});

test('--force overwrites nothing if it cannot revoke', async () => {
  const { attempt, certs, path, read } = await authority();
  await certs('issue client box');
  const before = read('certs/box/client.pem');
  mkdirSync(path('certs/crl.pem.new'));
  assert.is((await attempt('issue client box --force')).code, 1);
  assert.is(read('certs/box/client.pem').serialNumber, before.serialNumber);
});

test('a replaced server certificate stays valid until its serial number or its name is revoked', async () => {
  const { attempt, certs, path, read, isRevoked } = await authority();
  const issued = [];
  const notes = [];
  for (let i = 0; i < 3; i++) {
    // The first certificate is like one from a release that kept no record.
    if (i === 1) rmSync(path('certs/issued.txt'), { force: true });
    notes.push((await attempt('issue server hub --force')).stderr);
    issued.push(read('certs/hub/server.pem'));
  }
  assert.not(existsSync(path('certs/crl.pem')));
  await certs(/sidelog certs (revoke .*)/.exec(notes[2])[1]);
  assert.equal(
    issued.map((one) => isRevoked(one)),
    [false, true, false],
  );
  await certs('revoke hub');
  assert.equal(
    issued.map((one) => isRevoked(one)),
    [true, true, true],
  );
});

test('a revocation by name covers deleted folders, and the client that init has created', async () => {
  const { certs, path, read, isRevoked } = await authority();
  await certs('issue client box');
  await certs('renew box');
  const deleted = read('certs/box/client.pem');
  rmSync(path('certs/box'), { recursive: true });
  await certs('issue client box');
  await certs('revoke box');
  assert.ok(isRevoked(deleted) && isRevoked(read('certs/box/client.pem')));
  await certs('revoke root');
  assert.equal([isRevoked(read('certs/client.pem')), isRevoked(read('certs/server.pem'))], [true, false]);
});

test('certs show tells which certificates are revoked', async () => {
  const { certs } = await authority();
  await certs('issue client gone --out gone');
  await certs('issue client kept --out kept');
  await certs('revoke gone');
  const shown = (await certs('show'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  const clients = shown.filter(({ use }) => use === 'client').map(({ name, revoked }) => [name, revoked]);
  assert.equal(Object.fromEntries(clients), { root: false, gone: true, kept: false });
});

test('revoking an outdated file takes back the renewed certificate too', async () => {
  const { certs, path, read, isRevoked } = await authority();
  await certs('issue client box --out out');
  cpSync(path('out/client.pem'), path('old.pem'));
  await certs('renew box');
  await certs('revoke old.pem');
  assert.ok(isRevoked(read('out/client.pem')));
});

test('where no copy can be kept the certificate is issued, with a warning', async () => {
  const { attempt, path, read } = await authority();
  writeFileSync(path('certs/box'), '');
  const { code, stderr } = await attempt('issue client box --out out');
  assert.equal([code, read('out/client.pem').subject], [0, 'CN=box']);
  assert.match(stderr, 'cannot be renewed or revoked by name');
});

for (const kind of ['forward', 'mirror'])
  test(`a ${kind} warns of the end of its certificate, and its metric follows a renewal`, async () => {
    const { certs, path, read } = await authority();
    await certs('issue client box --out out --valid-for 2d');
    const target = `${kind === 'mirror' ? 'sidelog' : 'https'}://127.0.0.1:${await freePort()}/up`;
    const args = [`--${kind}`, `up=${target}`, `--${kind}-option`, `up.tlsDir=${path('out')}`];
    const { address, output } = await serve({ args: [...args, '--log-format', 'json'] });
    const isInMetrics = async () => {
      const seconds = Date.parse(read('out/client.pem').validTo) / 1000;
      const scrape = await (await fetch(`http://${address}/metrics`)).text();
      return scrape.includes(
        `sidelog_${kind}_certificate_expiry_timestamp_seconds{${kind}="up"} ${seconds}\n`,
      );
    };
    await until(
      () => output.stderr.match(`"${kind} certificate expires soon".*"${kind}":"up","days":1,`),
      30_000,
    );
    assert.ok(await isInMetrics());
    await certs('renew box --valid-for 90d');
    await until(isInMetrics, 30_000);
    assert.is(output.stderr.match(/(forward|mirror) certificate/g).length, 1);
  });

test.run();
