// The SIDELOG_* variables, and TLS files that are renewed while a client runs.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { selfSigned } from '../../conformance/selftest/certificate.ts';
import { endpointOf } from '../../src/client/connection/endpoint.ts';
import { temporaryFolder } from '../support/sidecar.ts';

const test = suite('client/environment');

function endpointWith(variables: Record<string, string>, options = {}) {
  const original = process.env;
  process.env = variables;
  try {
    return endpointOf(options);
  } finally {
    process.env = original;
  }
}

function folderWith(files: Record<string, string>, dir = temporaryFolder()): string {
  for (const [name, content] of Object.entries(files)) writeFileSync(join(dir, name), content);
  return dir;
}

test('options take precedence, and a client with an address ignores the variables', () => {
  const variables = { SIDELOG_TOKEN: 'secret', SIDELOG_TLS: 'true', SIDELOG_TLS_SERVERNAME: 'node' };
  const { token, tls } = endpointWith(variables);
  assert.equal([token, tls!().servername], ['secret', 'node']);
  assert.is(endpointWith(variables, { token: 'own' }).token, 'own');
  const addressed = endpointWith(variables, { address: '127.0.0.1:1' });
  assert.equal([addressed.token, addressed.tls], [undefined, undefined]);
});

test('SIDELOG_FROM is refused, unless the client has an address', () => {
  const variables = { SIDELOG_FROM: '127.0.0.1:1', SIDELOG_TO: '127.0.0.1:2' };
  assert.throws(
    () => endpointWith(variables),
    /^SIDELOG_FROM is no longer supported; rename it to SIDELOG_TO$/,
  );
  assert.is(endpointWith(variables, { address: '127.0.0.1:3' }).targets.length, 1);
});

test("the server's own certificate variables do not turn on TLS", () => {
  assert.is(endpointWith({ SIDELOG_TLS_CERT: 'server.pem', SIDELOG_TLS_KEY: 'key.pem' }).tls, undefined);
});

test('a wrong variable or file is a TypeError that names it', () => {
  assert.throws(() => endpointWith({ SIDELOG_TLS: 'yes' }), /SIDELOG_TLS: "yes" is not accepted/);
  assert.throws(() => endpointWith({ SIDELOG_TLS_DIR: temporaryFolder() }), /has no ca\.pem/);
  assert.throws(() => endpointWith({ SIDELOG_TLS_CA: temporaryFolder() }), /expected a regular file/);
});

test('a renewed certificate is used once its key matches', async () => {
  const [old, renewed] = [selfSigned('app'), selfSigned('app')];
  const dir = folderWith({ 'ca.crt': old.cert, 'tls.crt': old.cert, 'tls.key': old.key });
  const source = endpointWith({ SIDELOG_TLS_DIR: dir }).tls!;
  folderWith({ 'tls.crt': renewed.cert }, dir);
  const warned = once(process, 'warning');
  assert.is(source().cert, old.cert);
  assert.match((await warned)[0].message, 'the previous TLS files stay in use');
  folderWith({ 'tls.key': renewed.key }, dir);
  const { ca, cert, key } = source();
  assert.equal([ca, cert, key], [old.cert, renewed.cert, renewed.key]);
});

test.run();
