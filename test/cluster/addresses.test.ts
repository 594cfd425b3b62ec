// Addresses come from flags, from other nodes and from name servers. None of them may end a node.
import { createSocket } from 'node:dgram';
import { Resolver } from 'node:dns/promises';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { decodeAnswer } from '../../src/node/cluster/ports.ts';
import { decodeReport } from '../../src/node/cluster/node-report.ts';
import { faultOfAddress } from '../../src/peers/address.ts';
import { CallError } from '../../src/peers/calls.ts';
import { Datagrams } from '../../src/tls/datagrams.ts';
import { addressWarning } from '../../src/tls/own-address.ts';
import { endAll, serve, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('cluster/addresses');

test.after(endAll);

const UNUSABLE = [
  '127.0.0.1:0',
  '127.0.0.1:65536',
  '127.0.0.1',
  '',
  'a b:1',
  '[::1:1',
  `${'x'.repeat(300)}:1`,
];

test('an address that no node can use is told from one that may be tried', () => {
  assert.equal(
    UNUSABLE.filter((address) => faultOfAddress(address) === ''),
    [],
  );
  assert.equal(['n1.example:8400', '[::1]:1', '10.0.0.1:65535'].map(faultOfAddress), ['', '', '']);
});

test('a node that listens on port 0 announces the port that it got, also after a restart', async () => {
  const secret = join(temporaryFolder(), 'secret');
  writeFileSync(secret, '5e'.repeat(32), { mode: 0o600 });
  const options = { dataDir: join(temporaryFolder(), 'data'), args: ['--cluster-secret-file', secret] };
  for (let start = 0; start < 2; start++) {
    const server = await serve(options);
    const announced = async () =>
      (await (await fetch(`http://${server.address}/cluster`)).json()).nodes?.[0].address;
    await until(async () => (await announced()) === server.address);
    await server.end();
  }
});

test('a datagram that cannot be sent is lost, and the next one arrives', async () => {
  const receiver = createSocket('udp4').bind(0, '127.0.0.1');
  await once(receiver, 'listening');
  const address = `127.0.0.1:${receiver.address().port}`;
  const datagrams = await Datagrams.open(
    { host: '127.0.0.1', port: 0 },
    () => 0,
    () => {},
  );
  try {
    for (const bad of ['127.0.0.1:0', '127.0.0.1:65536', '127.0.0.1', ''])
      datagrams.send(bad, Buffer.from('a'));
    datagrams.send(address, Buffer.from('b'));
    assert.is(String((await once(receiver, 'message'))[0]), 'b');
  } finally {
    datagrams.close();
    receiver.close();
  }
  assert.not.throws(() => datagrams.send(address, Buffer.from('late')));
});

test('a name that was not known is asked for again within a second', async () => {
  const { resolve4, resolve6 } = Resolver.prototype;
  let known: string[] = [];
  Object.assign(Resolver.prototype, { resolve4: async () => known, resolve6: async () => [] });
  const receiver = createSocket('udp4').bind(0, '127.0.0.1');
  await once(receiver, 'listening');
  const address = `new-pod.test.:${receiver.address().port}`;
  let nowMs = 0;
  const datagrams = await Datagrams.open(
    { host: '127.0.0.1', port: 0 },
    () => nowMs,
    () => {},
  );
  const send = async () => {
    datagrams.send(address, Buffer.from('a'));
    await setImmediate();
  };
  try {
    await send();
    known = ['127.0.0.1'];
    nowMs = 1000;
    await send();
    nowMs = 1200;
    const arrived = once(receiver, 'message');
    await send();
    assert.is(datagrams.sinceUnknownMs(address), 200);
    await arrived;
  } finally {
    Object.assign(Resolver.prototype, { resolve4, resolve6 });
    datagrams.close();
    receiver.close();
  }
});

const hosts = readFileSync('/etc/hosts', 'utf8');
const loopbackName = /^(?:127\.[\d.]+|::1)\s.*?(?<=\s)(?!localhost\s)([a-z][\w.-]*)/m.exec(hosts)?.[1];

(loopbackName ? test : test.skip)('a name that /etc/hosts puts on loopback is told', () => {
  const warning = addressWarning({ listen: { host: loopbackName ?? '', port: 8400 }, advertise: null });
  assert.match(warning, /the loopback address .* --listen 0\.0\.0\.0:8400/);
});

test('an answer of another shape counts as none', () => {
  const shapes = ['', '{', 'null', '[]', '{"logs":[null]}', '{"logs":[],"faults":[{}]}', '{"logs":{}}'];
  for (const text of shapes) {
    assert.is(decodeReport(Buffer.from(text)), null, text);
    assert.throws(
      () => decodeAnswer(Buffer.from(text)),
      (error: unknown) => error instanceof CallError,
    );
  }
  const ofLastRelease = { logs: [{ uid: 'a', voters: [1], learners: [], behind: [[1, 0]] }], silences: null };
  assert.equal(decodeReport(Buffer.from(JSON.stringify(ofLastRelease))), ofLastRelease);
});

test('a wildcard is no address to advertise, and loopback by choice is no mistake', () => {
  const listen = { host: '0.0.0.0', port: 8400 };
  assert.match(addressWarning({ listen, advertise: listen }), /leads each host to itself/);
  assert.is(addressWarning({ listen: { host: 'localhost', port: 8400 }, advertise: null }), '');
});

test.run();
