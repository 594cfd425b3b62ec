// A forward that another sidelog does not let in names the settings to look at.
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { settingsOf } from '../../../src/start/config.ts';
import { forwardsOf } from '../../../src/wiring/forwards/build.ts';
import { fileWith } from './http/support.ts';
import { run, serve } from '../../support/in-process.ts';
import { endAll, temporaryFolder } from '../../support/sidecar.ts';

const test = suite('the credentials of a forward');
test.after.each(endAll);

async function faultOf(address, options) {
  const [{ upstream }] = forwardsOf(
    settingsOf({ forward: { a: { url: `sidelog://${address}`, ...options } } }),
  );
  const fault = await upstream.identify().catch(({ message }) => message);
  upstream.close();
  return fault;
}

async function certificates() {
  const dir = join(temporaryFolder(), 'certs');
  assert.is((await run(['certs', 'init', '--dir', dir])).code, 0);
  return dir;
}

test('a wrong authority, certificate or token', async () => {
  const [own, other] = await Promise.all([certificates(), certificates()]);
  const tokens = join(temporaryFolder(), 'tokens');
  assert.is((await run(['token', 'create', 'edge', '--tokens', tokens])).code, 0);
  const { address } = await serve({ args: ['--tls-dir', own, '--tokens', tokens, '--no-local-identity'] });
  const tlsCa = join(own, 'ca.pem');
  const stranger = { tlsCert: join(other, 'client.pem'), tlsKey: join(other, 'client-key.pem') };
  assert.match(await faultOf(address, { tlsDir: other }), /tlsCa or tlsDir/);
  assert.match(await faultOf(address, { tlsCa, ...stranger }), /tlsDir.*tlsCert/);
  assert.match(await faultOf(address, { tlsCa, tokenFile: fileWith('wrong') }), /tokenFile/);
  assert.match(await faultOf(address, { tlsCa }), /tokenFile/);
});

test.run();
