// A client that is configured by the SIDELOG_* variables. No profile requires this.
import { writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { Skip } from '../../engine/failure.ts';
import { selfSigned } from '../../selftest/certificate.ts';
import { clientArea } from '../case.ts';
import { type ClientContext, LOG } from '../context.ts';

const defineAuth = clientArea('environment', 'auth');
const defineTls = clientArea('environment', 'tls');
const TOKEN = 'correct-horse-battery';

async function connectAndAppend(t: ClientContext, variables: Record<string, string>): Promise<void> {
  try {
    await t.ok(t.send('connect_from_environment', { variables }));
  } catch (error) {
    throw error instanceof Skip ? new Skip('environment', error.message) : error;
  }
  await t.ok(t.append('first'));
}

export const environmentCases = [
  defineAuth('token', 'CLIENT-18', 'The client uses SIDELOG_TO and SIDELOG_TOKEN.', async (t) => {
    Object.assign(t.server.hello, { auth_required: 1, auth_mechs: ['token'] });
    await connectAndAppend(t, { SIDELOG_TO: `http://${await t.server.addNode()}`, SIDELOG_TOKEN: TOKEN });
    t.equal(String(t.server.requestsOf(['AUTH'])[0]?.fields['data']), TOKEN, 'the token');
  }),
  clientArea('environment')(
    'addresses',
    'CLIENT-18',
    'SIDELOG_TO can list several addresses, also of IPv6.',
    async (t) => {
      const down = await t.server.addNode();
      t.server.stopListening(down);
      const up = await t.server.addNode({ host: '::1' }).catch(() => {
        throw new Skip('ipv6', 'this machine has no IPv6 loopback address');
      });
      await connectAndAppend(t, { SIDELOG_TO: `${down},sidelog://${up}` });
      t.equal(t.server.values(LOG), ['first'], 'the log');
    },
  ),
  defineTls('renewed', 'CLIENT-18 CLIENT-19', 'A new connection uses the renewed ca.crt.', async (t) => {
    const [old, renewed] = [selfSigned('localhost'), selfSigned('localhost')];
    const first = await t.server.addNode({ certificate: old });
    const second = await t.server.addNode({ certificate: renewed });
    const ca = t.file('ca.crt', old.cert);
    const servers = `${first},${second}`.replaceAll('127.0.0.1', 'localhost');
    await connectAndAppend(t, { SIDELOG_TO: servers, SIDELOG_TLS_DIR: dirname(ca) });
    writeFileSync(ca, renewed.cert);
    t.server.stopListening(first);
    t.server.dropConnections();
    // The client may send this one before it notices that its connection is closed.
    await t.answer(t.append('x'));
    await t.ok(t.append('y'));
    t.equal(t.server.values(LOG).at(-1), 'y', 'the last record');
  }),
];
