// A revocation takes effect although another file or line is invalid, and lasts although its file is gone.
import { appendFileSync, copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { revocationLine, revokedTokensIn } from '../../src/access/tokens.ts';
import { Credentials, isAccepted } from '../support/credentials.ts';
import { endAll, serve, until } from '../support/sidecar.ts';

const test = suite('access/revocation-files');
test.after.each(endAll);

const FAULTS: Record<string, (files: Credentials) => void> = {
  'does not match its key': (files) =>
    copyFileSync(files.path('certs/client.pem'), files.path('certs/server.pem')),
  'is missing': (files) => rmSync(files.path('certs/server.pem')),
};

for (const [fault, cause] of Object.entries(FAULTS)) {
  test(`a client is revoked while server.pem ${fault}`, async () => {
    const files = new Credentials();
    await files.run('certs init');
    const [app, other] = [await files.certificate('app'), await files.certificate('other')];
    const { address, output } = await serve({ args: ['--tls-dir', files.path('certs')] });
    cause(files);
    await until(() => output.stderr.includes('certificate not renewed'));
    await files.run('certs revoke app');
    await until(async () => !(await isAccepted(address, app)));
    assert.ok(await isAccepted(address, other));
  });
}

test('a removed token is refused while its file has an invalid line, and is accepted when the file is restored', async () => {
  const files = new Credentials();
  const [app, paused, other] = [
    await files.token('app'),
    await files.token('paused'),
    await files.token('other'),
  ];
  const path = files.path('tokens.csv');
  const { address } = await serve({ args: ['--tokens', path] });
  const text = readFileSync(path, 'utf8');
  writeFileSync(path, `invalid\n# ${text.slice(text.indexOf('\n') + 1)}`);
  await until(async () => !(await isAccepted(address, app)));
  assert.equal([await isAccepted(address, paused), await isAccepted(address, other)], [false, true]);
  writeFileSync(path, text);
  await until(() => isAccepted(address, app));
});

test('a restart with files from before the revocations does not bring the clients back', async () => {
  const files = new Credentials();
  await files.run('certs init');
  const clients = [await files.certificate('app'), await files.token('app'), await files.token('other')];
  const oldTokens = readFileSync(files.path('tokens.csv'));
  const args = ['--tls-dir', files.path('certs'), '--tokens', files.path('tokens.csv')];
  const first = await serve({ args });
  await files.run('certs revoke app');
  await files.run('token revoke app');
  const accepted = ({ address }: { address: string }): Promise<boolean[]> =>
    Promise.all(clients.map((client) => isAccepted(address, client)));
  await until(async () => (await accepted(first)).join() === 'false,false,true');
  await first.end();
  rmSync(files.path('certs/crl.pem'));
  writeFileSync(files.path('tokens.csv'), oldTokens);
  assert.equal(await accepted(await serve({ args, dataDir: first.dataDir })), [false, false, true]);
});

test('a token file keeps only its newest revocations', async () => {
  const files = new Credentials();
  await files.token('app');
  const path = files.path('tokens.csv');
  const hash = readFileSync(path, 'utf8').split(', ')[2];
  const older = Array.from({ length: 10_000 }, (_, i) => i.toString(16).padStart(64, '0'));
  appendFileSync(path, older.map((one) => `${revocationLine(one, 0)}\n`).join(''));
  await files.run('token revoke app');
  const kept = revokedTokensIn(readFileSync(path, 'utf8')).map(({ id }) => id);
  assert.equal(kept, [...older.slice(1), hash]);
});

test.run();
