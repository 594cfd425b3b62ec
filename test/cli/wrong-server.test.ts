// Commands towards a server that speaks something else: one line at once, with what to do.
import { readFileSync } from 'node:fs';
import { createServer as createHttp } from 'node:http';
import { createServer as createHttps } from 'node:https';
import { createServer } from 'node:net';
import type { AddressInfo, Server as NetServer } from 'node:net';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { makeCertificate } from '../support/certificate.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, skipUnless } from '../support/sidecar.ts';

const test = suite('cli/wrong-server');
const servers: NetServer[] = [];

test.after(async () => {
  for (const server of servers) server.close();
  await endAll();
});

async function listening(server: NetServer): Promise<string> {
  servers.push(server);
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Runs both ways to ask a server, HTTP and the protocol; every answer is one line and comes before a connection is given up by time. */
async function told(address: string, expected: RegExp, ...tls: string[]): Promise<void> {
  for (const { code, stdout, stderr } of await Promise.all([['status'], ['consume', 'default']].map((command) => run([...command, '--to', address, ...tls])))) {
    assert.is(code, 3, stderr);
    assert.is(stdout, '');
    assert.ok(stderr.startsWith(`sidelog: cannot reach a sidelog server at ${address}: `), stderr);
    assert.match(stderr, expected);
    assert.match(stderr, /^[^\n]+\n$/);
    assert.not.match(stderr, /not ready after|SSL routines/);
  }
}

test('TLS towards plaintext', async () => {
  const server = await serve();
  await told(server.address, /speaks no TLS: leave out https:.. and any --tls option, or start it/, '--tls');
  assert.is(await server.end(), 0, server.output.stderr);
});

test('a web server, with and without TLS', async () => {
  const web = await listening(createHttp((_request, response) => response.writeHead(404).end('<html>\n<p>nothing here\n</html>\n')));
  await told(web, /is no sidelog server\n/);
  await told(web, /: it speaks no TLS: leave out/, '--tls');
  const certificate = makeCertificate();
  if (!skipUnless(certificate !== null, 'a web server with TLS: there is no openssl')) return;
  const secure = await listening(createHttps({ cert: readFileSync(certificate!.cert), key: readFileSync(certificate!.key) }, (_request, response) => response.end('{}')));
  await told(secure, /closed the connection before it was ready|hang up/);
  await told(secure, /if it wants TLS, give --tls or --tls-ca FILE\n/);
  await told(secure, /is no sidelog server\n/, '--tls-ca', certificate!.cert);
});

test('a server that speaks first, and one that only knows TLS', async () => {
  const answering = (bytes: string): NetServer => createServer((socket) => void socket.on('error', () => undefined).write(bytes, 'latin1'));
  await told(await listening(answering('SSH-2.0-x\r\n')), /is no sidelog server\n/);
  const alert = await run(['consume', 'default', '--to', await listening(answering('\x15\x03\x01\x00\x02\x02\x46'))]);
  assert.match(alert.stderr, /the server speaks nothing but TLS; if it wants|the server speaks nothing but TLS/);
});

test.run();
