// Chains of certificates: each link is verified, revocation holds along the path, and an intermediate alone
// is an authority.
import { X509Certificate } from 'node:crypto';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { Trust } from '../../src/tls/trust.ts';
import { AUTHORITY, CLIENT, nodeCalled, Pki, SERVER } from '../support/authority.ts';
import { TestCluster } from '../support/cluster.ts';
import type { Server } from '../support/sidecar.ts';
import {
  endAll,
  exitOf,
  hasProgram,
  run,
  serve,
  skipUnless,
  spawnSidelog,
  until,
} from '../support/sidecar.ts';

const all = suite('tls/chains');
const test = skipUnless(hasProgram('openssl'), 'there is no openssl') ? all : all.skip;
all.after.each(endAll);

/** root → middle → app, root → sibling → other, and root → server. */
function hierarchy(): Pki {
  const pki = new Pki();
  for (const name of ['root', 'middle', 'sibling']) pki.issue(name, 'root', AUTHORITY);
  pki.issue('server', 'root', SERVER);
  pki.issue('app', 'middle', CLIENT);
  pki.issue('other', 'sibling', CLIENT);
  return pki;
}

function guarded(pki: Pki, authorities: string[], ...more: string[]): Promise<Server> {
  const clients = ['--client-ca', pki.bundle(...authorities), '--no-local-identity'];
  return serve({ args: [...pki.showing('server'), ...clients, ...more] });
}

function reaching(server: Server, pki: Pki, chain: string[]): string[] {
  return ['--to', server.address, '--tls-ca', pki.bundle('root'), ...pki.showing(...chain)];
}

/** 'served', or what the client is told. */
async function asked(server: Server, pki: Pki, ...chain: string[]): Promise<string> {
  const { code, stderr } = await run(['log', 'list', ...reaching(server, pki, chain)]);
  return code === 0 ? 'served' : stderr;
}

function writeList(pki: Pki, text: string): string {
  writeFileSync(pki.path('crl.new'), text);
  renameSync(pki.path('crl.new'), pki.path('crl'));
  return pki.path('crl');
}

test('no link that a peer sends makes a certificate of the clients one of a node', () => {
  const pki = new Pki();
  for (const name of ['nodes', 'clients']) pki.issue(name, name, AUTHORITY);
  pki.issue('impostor', 'impostor', AUTHORITY, 'nodes');
  pki.issue('middle', 'clients', AUTHORITY);
  pki.issue('intruder', 'middle', nodeCalled('intruder'));
  pki.issue('member', 'nodes', nodeCalled('member'));
  const forged = `${AUTHORITY}\nauthorityKeyIdentifier=none`;
  for (const name of ['clients', 'middle']) pki.sign(name, 'impostor', forged, `${name}-link`);
  pki.issue('by-member', 'member', nodeCalled('by-member'));
  const read = (name: string) => new X509Certificate(readFileSync(pki.path(`${name}.pem`)));
  const trust = new Trust([read('clients')], [read('nodes')], new Set());
  const uriOf = (leaf: string, ...sent: string[]) =>
    trust.nodeUri({ certificate: read(leaf), sent: sent.map(read), fault: '', atMs: Date.now() });
  assert.is(uriOf('member'), 'sidelog:///node/member');
  assert.is(uriOf('intruder', 'middle', 'clients-link', 'nodes'), '');
  assert.is(uriOf('intruder', 'middle-link', 'middle', 'nodes'), '');
  assert.is(uriOf('by-member', 'member', 'nodes'), '', 'a node is no authority');
});

test('a forged link to the authority of the clients makes no node a client', async () => {
  const pki = hierarchy();
  pki.issue('nodes', 'nodes', AUTHORITY);
  pki.issue('member', 'nodes', nodeCalled('member'));
  pki.issue('impostor', 'impostor', AUTHORITY, 'root');
  pki.sign('nodes', 'impostor', `${AUTHORITY}\nauthorityKeyIdentifier=none`, 'link');
  const server = await guarded(pki, ['root'], '--cluster-ca', pki.bundle('nodes'));
  assert.match(await asked(server, pki, 'member', 'link'), 'an authority that this server does not know');
});

test('revoking an intermediate ends the connections of its clients, and of no others', async () => {
  const pki = hierarchy();
  const server = await guarded(pki, ['root'], '--crl', writeList(pki, pki.revoke('root')));
  await run(['produce', 'default', ...reaching(server, pki, ['app', 'middle'])], { input: 'a\n' });
  const reader = spawnSidelog([
    'consume',
    'default',
    '--follow',
    ...reaching(server, pki, ['app', 'middle']),
  ]);
  await new Promise((resolve) => reader.stdout!.once('data', resolve));
  writeList(pki, pki.revoke('root', 'middle'));
  await until(() => reader.exitCode !== null, 20_000);
  assert.is.not(await exitOf(reader), 0);
  assert.match(await asked(server, pki, 'app', 'middle'), 'the authority of the certificate was revoked');
  assert.is(await asked(server, pki, 'other', 'sibling'), 'served');
});

test('a revoked intermediate counts for nothing though it is configured', async () => {
  const pki = hierarchy();
  pki.issue('lower', 'middle', AUTHORITY);
  pki.issue('deep', 'lower', CLIENT);
  const list = writeList(pki, pki.revoke('root', 'middle'));
  for (const authorities of [['lower', 'middle', 'root'], ['middle']]) {
    const server = await guarded(pki, authorities, '--crl', list);
    assert.match(await asked(server, pki, 'deep', 'lower'), 'was revoked', authorities.join());
  }
});

test("the list of an intermediate that only clients bring holds beside the root's", async () => {
  const pki = hierarchy();
  const own = pki.revoke('middle', 'app');
  const alone = await guarded(pki, ['root'], '--crl', writeList(pki, own)).then(String, String);
  assert.match(alone, "add that intermediate's certificate");
  const server = await guarded(pki, ['root'], '--crl', writeList(pki, pki.revoke('root') + own));
  assert.match(await asked(server, pki, 'app', 'middle'), 'the certificate was revoked');
  assert.is(await asked(server, pki, 'other', 'sibling'), 'served');
});

test('an intermediate alone lets in its own clients, and not those of its root', async () => {
  const pki = hierarchy();
  const server = await guarded(pki, ['middle']);
  assert.is(await asked(server, pki, 'app'), 'served');
  assert.is(await asked(server, pki, 'app', 'middle', 'root'), 'served');
  assert.match(await asked(server, pki, 'other', 'sibling', 'root'), 'does not know');
});

test('nodes and commands trust each other by an intermediate alone', async () => {
  const pki = hierarchy();
  const authority = pki.bundle('middle');
  for (const name of ['n1', 'n2']) pki.issue(name, 'middle', nodeCalled(name));
  const args = (n: number) => [...pki.showing(`n${n}`, 'middle'), '--cluster-ca', authority];
  const [first] = (await TestCluster.start(2, { expect: 1, args })).nodes;
  const to = ['--to', first!.address, '--tls-ca', authority];
  assert.is((await run(['log', 'list', ...to])).code, 0);
  await until(async () => (await run(['members', '--json', ...to])).stdout.includes('"n2"'), 20_000);
  const stranger = await run(['log', 'list', '--to', first!.address, '--tls-ca', pki.bundle('sibling')]);
  assert.match(stranger.stderr, 'give the authority that signed its certificate');
});

test('the name in a certificate reaches no terminal unescaped', async () => {
  const pki = hierarchy();
  const name = 'a\x1b[2Jb\u009bc\u202ed';
  pki.issue('odd', 'root', CLIENT, name);
  pki.issue('odd-server', 'root', 'extendedKeyUsage=serverAuth', name);
  writeFileSync(pki.path('policy'), 'p, app, *, admin\n');
  const server = await guarded(
    pki,
    ['root'],
    '--policy',
    pki.path('policy'),
    '--audit-log',
    pki.path('audit'),
  );
  const refused = await run(['log', 'create', 'x', ...reaching(server, pki, ['odd'])]);
  assert.match(refused.stderr, String.raw`"a\u001b[2Jb\u009bc\u202ed" has no permission`);
  await server.end();
  const misnamed = await serve({ args: pki.showing('odd-server') });
  const to = ['--to', misnamed.address, '--tls-ca', pki.bundle('root'), '--tls-servername', 'localhost'];
  const { stderr } = await run(['log', 'list', ...to]);
  assert.match(stderr, '2Jb');
  for (const text of [stderr, server.output.stderr, readFileSync(pki.path('audit'), 'utf8')]) {
    assert.equal(
      [...'\x1b\u009b\u202e'].filter((char) => text.includes(char)),
      [],
      text,
    );
  }
});

all.run();
