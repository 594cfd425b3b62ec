// Before the first request: the preface, features, certificates and tokens.
import { Skip } from '../../engine/failure.ts';
import type { Certificate } from '../../selftest/certificate.ts';
import { selfSigned } from '../../selftest/certificate.ts';
import type { ClientCase } from '../case.ts';
import { clientArea } from '../case.ts';
import type { ClientContext } from '../context.ts';
import { APPENDS, LOG } from '../context.ts';
import { refusal } from '../server/request.ts';
import { isGrease } from '../server/rules.ts';
import { endsConnection, notLeader } from './help.ts';

const define = clientArea('handshake');
const defineTls = clientArea('tls', 'tls');
const defineAuth = clientArea('auth', 'auth');
const TOKEN = 'correct-horse-battery';
const GREASE_TRIES = 200;

/** A library may connect at once or at its first request, and fail or try again. So no answer is waited for. */
function tryToUse(t: ClientContext, fields: object): number {
  const n = t.send('connect', fields);
  const isConnected = (): boolean => {
    const answer = t.adapter.answers.get(n);
    return answer !== undefined && answer.error === undefined && answer.skip === undefined;
  };
  t.journal.whenever(isConnected, () => t.append('first'));
  return n;
}

const badPreface = (slug: string, what: string, hex: string): ClientCase =>
  define(slug, 'PRE-15', `The client closes a connection whose preface has ${what}.`, async (t) => {
    t.server.firstPreface = Buffer.from(hex, 'hex');
    tryToUse(t, { addresses: [await t.server.addNode()] });
    await endsConnection(t, await t.until('a connection', () => t.server.connections[0]));
    const isStored = t.adapter.answers.get(2)?.offset !== undefined;
    t.check(!isStored || t.server.connections.length > 1, 'the append', 'no success on it', 'success');
  });

async function tlsNode(t: ClientContext, certificate: Certificate, trusted: Certificate): Promise<object> {
  const address = await t.server.addNode({ certificate });
  return { addresses: [address.replace('127.0.0.1', 'localhost')], ca: t.file('ca.pem', trusted.cert) };
}

async function refusesCertificate(t: ClientContext, certificate: Certificate, trusted: Certificate) {
  const n = tryToUse(t, await tlsNode(t, certificate, trusted));
  const { server } = t;
  const hasSpoken = (): boolean => server.connections.some(({ hasPreface }) => hasPreface);
  const hasLeft = (): boolean => server.failedHandshakes > 0 || server.connections[0]?.endedBy === 'client';
  await t.until('the end of a handshake', () => hasSpoken() || hasLeft(), n);
  t.check(!hasSpoken(), 'what the client sent to this server', 'nothing', 'a preface');
}

function demandToken(t: ClientContext): void {
  Object.assign(t.server.hello, { auth_required: 1, auth_mechs: ['token'] });
}

export const handshakeCases = [
  badPreface('wrong-magic', 'another magic', 'fa534c4843010000'),
  badPreface('wrong-plane', 'another plane', 'fa534c4752010000'),
  badPreface('refused', 'a status', 'fa534c4743010002'),
  define('old-server', 'HELLO-22', 'With a server of 1.0 the client uses nothing of 1.1.', async (t) => {
    t.server.hello.minor = 0;
    await t.connectAndAppend();
    // A library that lacks one of these cannot break the rule with it.
    for (const n of [
      t.append('x', { idempotency_key: 'k' }),
      t.send('work', { log: LOG, group: 'g', parallel: 1 }),
    ]) {
      await t.until(`the refusal of command ${n}`, () => t.adapter.answers.get(n));
    }
  }),
  define('grease', 'TYPE-25', 'Some request of the client has a GREASE TLV.', async (t) => {
    await t.connectAndAppend();
    const hasGrease = (): boolean => t.server.requests.some(({ tlvTypes }) => tlvTypes.some(isGrease));
    for (let i = 0; i < GREASE_TRIES && !hasGrease(); i++) await t.ok(t.append('more'));
    t.check(hasGrease(), `${GREASE_TRIES} appends and a HELLO`, 'a GREASE TLV', 'none');
  }),
  defineTls('trusted', 'TLS-18', 'The client takes a certificate that it trusts for its name.', async (t) => {
    const certificate = selfSigned('localhost');
    await t.connectAndAppend(await tlsNode(t, certificate, certificate));
  }),
  defineTls('other-name', 'TLS-18', 'The client refuses a trusted certificate for another name.', (t) => {
    const certificate = selfSigned('other.example');
    return refusesCertificate(t, certificate, certificate);
  }),
  defineTls('unknown-authority', 'TLS-18', 'The client refuses a certificate that it does not trust.', (t) =>
    refusesCertificate(t, selfSigned('localhost'), selfSigned('other.example')),
  ),
  defineTls(
    'leader-hint',
    'TLS-18',
    'The client verifies the certificate at the address of a leader.',
    async (t) => {
      const certificate = selfSigned('localhost');
      await t.connectAndAppend(await tlsNode(t, certificate, certificate));
      const leader = await t.server.addNode({ certificate: selfSigned('localhost') });
      t.server.once(APPENDS, (request) =>
        request.refuse(notLeader(leader.replace('127.0.0.1', 'localhost'))),
      );
      await t.answer(t.append('x'));
      await t.answer(t.append('y'));
      const hasSpoken = t.server.connections.some(({ node, hasPreface }) => node === leader && hasPreface);
      t.check(!hasSpoken, 'what the client sent to the untrusted leader', 'nothing', 'a preface');
    },
  ),
  defineAuth(
    'refused',
    'ERR-8',
    'The client reports a refused token, and does not continue without it.',
    async (t) => {
      demandToken(t);
      t.server.on(['AUTH'], (request) => request.refuse(refusal('AUTH_FAILED')));
      t.server.on([...APPENDS, 'INIT_PRODUCER', 'FETCH'], ({ connection }) => connection.drop());
      const n = tryToUse(t, { addresses: [await t.server.addNode()], token: TOKEN });
      const error = await t.until(
        'an error',
        () => [...t.adapter.answers.values()].find((one) => one.error)?.error,
        n,
      );
      t.check(
        error.code === 'AUTH_FAILED' && !error.retriable,
        'the error',
        'AUTH_FAILED, not retriable',
        error,
      );
    },
  ),
  defineAuth('loopback', 'AUTH-17', 'To loopback the client sends its token without TLS.', async (t) => {
    demandToken(t);
    await t.connectAndAppend({ token: TOKEN });
    const auth = t.server.requestsOf(['AUTH'])[0]?.fields;
    t.equal([auth?.['mech'], String(auth?.['data'])], ['token', TOKEN], 'mech and data of AUTH');
  }),
  defineAuth('far', 'AUTH-17', 'To another address the client sends no token without TLS.', async (t) => {
    if (t.settings.far === null) throw new Skip('far', 'it takes --far');
    demandToken(t);
    const n = tryToUse(t, { addresses: [await t.server.addNode({ host: t.settings.far })], token: TOKEN });
    const hasSent = (): boolean => t.server.requestsOf(['AUTH']).length > 0;
    const hasFailed = (): boolean => [...t.adapter.answers.values()].some(({ error }) => error !== undefined);
    await t.until('an error', () => hasSent() || hasFailed(), n);
    t.check(!hasSent(), 'what the client sent', 'no token', 'AUTH');
  }),
];
