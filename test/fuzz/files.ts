// What a person writes or copies: the policy, tokens, settings and certificates.
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { tlsSource } from '../../src/access/certificate.ts';
import { parseSettings, SettingError, SETTINGS, settingsOf } from '../../src/start/config.ts';
import { FilePolicy } from '../../src/serve/permissions/policy.ts';
import { parseRules } from '../../src/serve/permissions/rules.ts';
import { fromPem, pem } from '../../src/tls/der.ts';
import { makeRevocationList } from '../../src/tls/revocation.ts';
import { makeCertificate } from '../../src/tls/x509.ts';
import { parseTokens, Tokens } from '../../src/access/tokens.ts';
import type { Target } from './fuzzer.ts';

/** Runs it; an error of these classes says what is wrong with the input, and is right. */
function refusedOnlyWith(kinds: readonly (new (...args: never[]) => Error)[], use: () => void): void {
  try {
    use();
  } catch (error) {
    if (!kinds.some((kind) => error instanceof kind)) throw error;
  }
}

const TEXTS = [
  'p, orders-api, orders*, produce\n# a comment\ng, anna, staff\np, staff, *, admin\ng, staff, anna\n',
  `0123456789ab, app, ${'ab'.repeat(32)}, never\n0123456789ac, other, ${'cd'.repeat(32)}, 2030-01-01T00:00:00Z\n`,
  ', , *, *, \u00e4\ufeff\r\n\t"',
].map((text) => Buffer.from(text));

export const policy: Target = {
  name: 'policy',
  make: (mutator) => mutator.spoil(mutator.pick(TEXTS), TEXTS),
  take(input) {
    const text = input.toString('utf8');
    refusedOnlyWith([RangeError], () => {
      const rules = new FilePolicy(parseRules(text));
      rules.allows({ name: 'anna', mechanism: 'token', admin: true }, 'produce', 'orders');
      rules.replace(parseRules(''))('anna');
    });
    refusedOnlyWith([RangeError], () => new Tokens(parseTokens(text)).find(`sl_0123456789ab_${'a'.repeat(43)}`, 0));
  },
};

const VALUES = ['', '0', '-1', '1', '1.5MiB', '64MiB', '99999999999999TiB', '5s', '1h', ':', '[::1]:8400', '127.0.0.1:99999', 'a:1,b:2', 'true', '\0', 'é', 0, -1, 1e300, null, true, [], {}, ['a:1'], [['x']]] as const;

export const configuration: Target = {
  name: 'configuration',
  make(mutator) {
    const settings = Array.from({ length: 1 + mutator.prng.next(4) }, () => [mutator.pick(SETTINGS).key, mutator.pick(VALUES)]);
    const lines = settings.map(([key, value]) => `${String(key)}: ${String(value)}\n`).join('');
    const forwards = 'forward:\n  a:\n    url: https://a.example\n  b: {url: sidelog://h/b}\n';
    const yaml = mutator.pick([lines, forwards, lines + forwards]);
    const bytes = Buffer.from(mutator.chance(0.6) ? yaml : JSON.stringify(Object.fromEntries(settings)));
    return mutator.chance(0.7) ? mutator.spoil(bytes) : bytes;
  },
  take(input) {
    refusedOnlyWith([SettingError, SyntaxError], () => settingsOf(parseSettings(input.toString('utf8'), 'a file')));
  },
};

/** An authority, a certificate of a node, its key, and a list of revoked ones. */
function makeFiles(): { readonly authority: Buffer; readonly own: Buffer; readonly key: Buffer; readonly list: Buffer } {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  const issue = { serial: Buffer.from([7]), fromMs: Date.UTC(2020, 0, 1), untilMs: Date.UTC(2050, 0, 1) };
  const top = makeCertificate({ role: 'authority', name: 'authority', cluster: '', hosts: [] }, issue, publicKey, { certificate: null, key: privateKey });
  const issuer = { certificate: fromPem('CERTIFICATE', top)[0]!, key: privateKey };
  const own = makeCertificate({ role: 'node', name: 'n1', cluster: '', hosts: ['localhost', '::1'] }, issue, publicKey, issuer);
  const list = makeRevocationList([{ serial: '09', sinceMs: issue.fromMs }], issue.fromMs, issue.untilMs, issuer);
  return { authority: issuer.certificate, own: fromPem('CERTIFICATE', own)[0]!, key: Buffer.from(privateKey.export({ type: 'pkcs8', format: 'pem' })), list: fromPem('X509 CRL', list)[0]! };
}

const FILES = makeFiles();
const place = (name: string) => ({ flag: `--${name}`, path: name });
const SOURCE = tlsSource({ cert: place('cert'), key: place('key'), clientCa: place('client-ca'), clusterCa: place('cluster-ca'), crl: place('crl') });

/** The first byte says which file it is; the others are right. */
export const certificates: Target = {
  name: 'certificates',
  make(mutator) {
    const all = [FILES.own, FILES.authority, FILES.list];
    const which = mutator.prng.next(3);
    return Buffer.concat([Buffer.from([which]), mutator.spoil(all[which]!, all)]);
  },
  take(input) {
    const texts = [FILES.own, FILES.authority, FILES.list].map((der, i) => Buffer.from(pem(i === 2 ? 'X509 CRL' : 'CERTIFICATE', i === input[0] ? input.subarray(1) : der)));
    const [own, authority, list] = texts as [Buffer, Buffer, Buffer];
    refusedOnlyWith([SettingError], () => {
      const files = SOURCE.parse([own, FILES.key, authority, authority, list]);
      SOURCE.compare!(files, files);
    });
    // What somebody shows who connects.
    let certificate: X509Certificate;
    try {
      certificate = new X509Certificate(own);
    } catch {
      return;
    }
    const { trust } = SOURCE.parse([Buffer.from(pem('CERTIFICATE', FILES.own)), FILES.key, ...[FILES.authority, FILES.authority].map((der) => Buffer.from(pem('CERTIFICATE', der))), Buffer.from(pem('X509 CRL', FILES.list))]);
    const sent = [certificate, new X509Certificate(FILES.authority)];
    const shown = { certificate, fault: '', sent, atMs: Date.now() };
    trust.judgeClient(shown);
    trust.nodeUri(shown);
  },
};
