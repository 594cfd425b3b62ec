// The settings of forwards: every way to write them means the same, and every mistake is one line that shows
// no secret.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { loadSettings, SettingError, settingsOf } from '../../../../src/start/config.ts';
import { forwardsOf } from '../../../../src/wiring/forwards/build.ts';
import { checkedForward } from '../../../../src/start/forwards/options.ts';
import {
  parseHeaders,
  parseSigningKeys,
  parseToken,
  reread,
} from '../../../../src/start/forwards/secret-files.ts';
import { fileWith } from './support.ts';

const test = suite('features/forwards/http/settings');

const SECRET = 'hunter2Xyz';
const KEY = Buffer.alloc(24, 'key');
const short = ({ settings: { name, target, parallel } }) => `${name} ${target} ${parallel}`;
const inFile = (text) => loadSettings({ config: fileWith(text) }, {});

const BOTH = ['a https://a.example 4', 'b sidelog://h1:8400,h2:9/b 1'];
const NESTED = `forward:
  a:   # first
    url: https://a.example
    parallel: 4

  b: sidelog://h1,h2:9
idle: 9s
`;

test('flags, variables, programs and each style of file say the same', () => {
  const object = { a: { url: 'https://a.example', parallel: 4 }, b: 'sidelog://h1,h2:9' };
  const pairs = ['a=https://a.example', 'b=sidelog://h1,h2:9'];
  const all = [
    loadSettings({ forward: pairs, 'forward-option': ['a.parallel=4'] }, {}),
    loadSettings({}, { SIDELOG_FORWARD: pairs.join(), SIDELOG_FORWARD_OPTION: 'a.parallel=4,b.log=b' }),
    loadSettings({}, { SIDELOG_FORWARD: `${pairs.join('\n')}\n`, SIDELOG_FORWARD_OPTION: 'a.parallel=4' }),
    loadSettings({ config: fileWith('forward:\n  a:\n    parallel: 4\n'), forward: pairs }, {}),
    loadSettings({ config: fileWith(NESTED.replace('a.example', 'old.example')), forward: [pairs[0]] }, {}),
    settingsOf({ forward: object }),
    ...[
      NESTED,
      NESTED.replace('forward', 'forwards').replaceAll('\n', '\r\n'),
      NESTED.replaceAll('  ', '\t'),
      `\uFEFF${NESTED}`,
      JSON.stringify({ forward: object }, null, 2),
      `forward: ${JSON.stringify(object)}`,
      `forward: ${JSON.stringify(object, null, 2)}`,
      'forward:\n  a: {url: https://a.example, parallel: 4}\n  b: "sidelog://h1,h2:9"',
      'forward:\n- parallel: 4\n  name: a\n  url: https://a.example\n- b=sidelog://h1,h2:9',
      'forward:\n  - a:\n      url: https://a.example\n      parallel: 4\n  - b: sidelog://h1,h2:9',
      `forward: [${pairs[0]}, '${pairs[1]}']\nforwardOption: [a.parallel=4]`,
    ].map(inFile),
  ];
  for (const [i, { forward }] of all.entries())
    assert.equal(forward.map(checkedForward).map(short), BOTH, `${i}`);
  for (const empty of ['forward:', 'forward: {}', 'forward: []', 'forward: ~']) {
    assert.equal(inFile(empty).forward, []);
  }
});

test('another sidelog is reached over TLS, unless it is on this host or plain text is allowed', () => {
  const usesTls = (given) => checkedForward(settingsOf({ forward: { a: given } }).forward[0]).usesTls;
  assert.is(usesTls('sidelog://hub.example'), true);
  assert.is(usesTls('sidelog://localhost:9,hub.example'), true);
  assert.is(usesTls('sidelog://[::1]:9'), false);
  assert.is(usesTls({ url: 'sidelog://localhost:9', tlsCa: 'ca.pem' }), true);
  assert.is(usesTls({ url: 'sidelog://hub.example', allowPlaintext: 'yes' }), false);
});

test('the target that is shown has no user, password, path or query', () => {
  const url = `https://${SECRET}:${SECRET}@a.example:8443/hooks/${SECRET}?key=${SECRET},b=1`;
  const [only, second] = loadSettings({ forward: [`a=${url}`] }, {}).forward.map(checkedForward);
  assert.equal(
    [only.settings.target, only.target.url.href, second],
    ['https://a.example:8443/…', url, undefined],
  );
});

const HTTPS = 'https://a.example';
const MISTAKES = [
  [[`https://u:${SECRET}@a.example/?k=${SECRET}`], /expected NAME=URL/],
  [[`.a=${HTTPS}`], /the name of a forward must have/],
  [[`a=${HTTPS}`, `a=${HTTPS}/${SECRET}`], /forward a appears twice/],
  [[`a=u:${SECRET}@a.example`], /begins with https:\/\/, http:\/\/, kafka:\/\/ or sidelog:\/\//],
  [['a='], /begins with https/],
  [[`a=https://u:${SECRET}@`], /no valid host/],
  [[`a=https://u:${SECRET}/x@a.example`], /no valid host/],
  [[`a=https://${SECRET}:12/x@a.example`], /ambiguous/],
  [[`a=https://u:${SECRET}#1@a.example`], /%23/],
  [['a=https://a.example:99999'], /no valid host/],
  [[`a=${HTTPS}/$\{KEY}`], /variables are not expanded/],
  [[`a=http://a.example/${SECRET}`], /unencrypted.*--forward-option a.allowPlaintext=true/],
  [['a=http://127.0.0.1.example'], /unencrypted/],
  [[`a=sidelog://${SECRET}@hub`], /tokenFile/],
  [['a=sidelog://hub/x/y'], /name of a log/],
  [['a=local://hub/b'], /expected local:\/\/LOG/],
  [['a=local://'], /expected local:\/\/LOG/],
  [['a=local://b', 'b=local://a'], /leads back to log a/],
  [{ a: { url: 'local://b', tlsDir: 'certs' } }, /tlsDir does not apply to a local target/],
  [{ a: { url: 'local://b', budget: '1GiB' } }, /budget does not apply to a local target/],
  [{ a: { url: 'local://b', parallel: 2 } }, /HTTP targets only/],
  [['a=sidelog://localhost:8400/a'], /leads back to log a/],
  [['a=http://127.0.0.1:8400/v1/spool/b', 'b=sidelog://localhost/a'], /leads back to log a/],
  [{ a: { parallel: 2 } }, /forward a: it has no url/],
  [{ url: `${HTTPS}/${SECRET}` }, /nested under the name of a forward/],
  [{ a: { url: HTTPS, token: SECRET } }, /into a file, and set tokenFile/],
  [{ a: { url: HTTPS, paralel: 2 } }, /did you mean parallel/],
  [{ a: { url: HTTPS, parallel: 65 } }, /1 to 64/],
  [{ a: { url: HTTPS, timeout: 30 } }, /with its unit/],
  [{ a: { url: HTTPS, budget: '1kB' } }, /1MiB or more/],
  [{ a: { url: HTTPS, joinRecords: 5 } }, /needs join/],
  [{ a: { url: 'sidelog://hub', join: 'lines' } }, /HTTP targets only/],
  [{ a: { url: 'sidelog://hub', allowPlaintext: true, tokenFile: 't' } }, /only over TLS/],
  [{ a: { url: 'http://localhost:1', tlsCa: 'ca.pem' } }, /https:\/\//],
  [{ a: { url: HTTPS, rate: '5/s' } }, /requests a second/],
  [{ a: { url: HTTPS, deadStatuses: [400, 200] } }, /from 400 to 599/],
  [{ a: { url: HTTPS, onRefusals: 'stop' } }, /dead-letter or hold/],
  [{ a: { url: HTTPS, spoolStatus: 500 } }, /one of 200, 201, 202, 204/],
  [
    { a: { url: HTTPS, spoolStatus: 204 }, b: { url: HTTPS, log: 'a', spoolStatus: 202 } },
    /another spoolStatus/,
  ],
  [{ a: { url: HTTPS, keepHeaders: 'X-A,Authorization' } }, /authorization is never kept/],
  [{ a: { url: HTTPS, keepHeaders: `X-Key: ${SECRET}` } }, /names of headers/],
  [{ a: { url: HTTPS, keepHeaders: '*' } }, /names of headers/],
  [{ a: { url: HTTPS, proxy: `socks5://u:${SECRET}@p.example:1080` } }, /expected env, or http:/],
  [{ a: { url: HTTPS, proxy: true } }, /expected env, or http:/],
  [{ a: { url: 'http://localhost:1', proxy: 'http://p.example:3128' } }, /to the proxy unencrypted/],
  [{ a: { url: 'sidelog://hub', proxy: 'env' } }, /HTTP targets only/],
  [{ a: { url: HTTPS, tlsCert: 'c.pem' } }, /must be set together/],
  [{ a: { url: HTTPS, deadLetterLog: 'a' } }, /choose another/],
  [{ a: HTTPS, b: { url: HTTPS, deadLetterLog: 'a.dead' } }, /same deadLetterLog/],
  [{ a: { url: HTTPS, deadLetterLog: 'b' }, b: { url: HTTPS, deadLetterLog: 'a' } }, /dead letters.*back/],
  [
    { a: HTTPS, b: { url: HTTPS, log: 'a.dead' }, c: { url: HTTPS, log: 'b.dead', deadLetterLog: 'a' } },
    /back/,
  ],
  [{ a: HTTPS, b: { url: 'sidelog://localhost/a', log: 'a.dead' } }, /dead letters.*back/],
  [{ a: { url: HTTPS, tokenFile: SECRET } }, /tokenFile: there is no such file/],
  [{ a: { url: HTTPS, tokenFile: '/dev/zero' } }, /not a file/],
  [{ a: { url: HTTPS, tokenFile: fileWith(`${SECRET}\n${SECRET}`) } }, /line 2: expected one token/],
  [{ a: { url: HTTPS, headersFile: fileWith(`A: b\n${SECRET}`) } }, /line 2: expected a header/],
  [{ a: { url: HTTPS, headersFile: fileWith('Content-Length: 1') } }, /sidelog sets this header/],
  [{ a: { url: HTTPS, signingKeyFile: fileWith(`whsec_${SECRET}`) } }, /line 1: expected whsec_/],
  [{ a: { url: HTTPS, tlsCa: fileWith(SECRET) } }, /certificates in PEM/],
  [
    { a: { url: `https://u:${SECRET}@a.example`, tokenFile: fileWith(SECRET) } },
    /Authorization is set twice/,
  ],
];

function assertRefused(start, pattern) {
  let error = null;
  try {
    forwardsOf(start());
  } catch (thrown) {
    error = thrown;
  }
  assert.instance(error, SettingError, `${pattern}: ${error}`);
  assert.match(error.message, pattern, error.message);
  assert.not.match(error.message, new RegExp(`${SECRET}|\n`, 'i'));
}

test('each mistake is one line that says what to do, and shows no secret', () => {
  for (const [forward, pattern] of MISTAKES) assertRefused(() => settingsOf({ forward }), pattern);
});

test('a mistake in the file names its own line', () => {
  assertRefused(
    () => inFile(NESTED.replace('4', 'many')),
    /file: line 4: forward a: parallel is not accepted/,
  );
  assertRefused(() => inFile(NESTED.replace('    parallel', '   parallel')), /line 4: its indentation/);
  assertRefused(() => inFile(NESTED.replace('parallel: 4', `url: ${SECRET}`)), /line 4: .*url appears twice/);
  assertRefused(() => inFile('{"forward":\n{"a":\n{"url":"x"}}}'), /line 3: forward a: the target/);
  assertRefused(() => inFile(`forward: {a: ${HTTPS}/${SECRET}`), /line 1: a bracket is not closed/);
  assertRefused(() => inFile(`forward: ${'['.repeat(1000)}`), /nest too deeply/);
});

test('files with secrets are read as editors save them', () => {
  const saved = (line) => [line, `# a comment\r\n\r\n  "${line}"  # another\r\n`, `\uFEFF${line}\r\n`];
  for (const content of [...saved(SECRET), `Bearer ${SECRET}\n`]) {
    assert.is(reread('tokenFile', fileWith(content), parseToken)(), SECRET);
  }
  for (const content of [...saved(`whsec_${KEY.toString('base64')}`), KEY.toString('base64')]) {
    assert.equal(reread('signingKeyFile', fileWith(content), parseSigningKeys)(), [KEY]);
  }
  const headers = parseHeaders('# keys\r\nX-A: "a # b" # c\r\n\r\nX-B=b=#1\r\n');
  assert.equal(headers, { 'x-a': 'a # b', 'x-b': 'b=#1' });
  const ofVendor = 'export OTEL_EXPORTER_OTLP_HEADERS="Authorization=Basic%20eDp5==,x-team=a"';
  assert.equal(parseHeaders(ofVendor), { authorization: 'Basic eDp5==', 'x-team': 'a' });
  assert.throws(() => parseHeaders('a=b%0D%0Ac'), /line 1: .*invisible/);
});

test('a list may be written in each way', () => {
  const flags = ['a.keepHeaders=X-A, X-B-*,a.deadStatuses=400,409', 'a.rate=0.5', 'a.onRefusals=hold'];
  const file = `forward:
  a:
    url: ${HTTPS}
    keepHeaders:
      - X-A
      - X-B-*
    deadStatuses: [400, 409]
    rate: 0.5
    onRefusals: hold
`;
  for (const given of [
    loadSettings({ forward: [`a=${HTTPS}`], 'forward-option': flags }, {}),
    inFile(file),
  ]) {
    const { spool, deadStatuses, rate, onRefusals } = checkedForward(given.forward[0]).settings;
    assert.equal(
      [spool.keptHeaders, deadStatuses, rate, onRefusals],
      [['x-a', 'x-b-*'], [400, 409], 0.5, 'hold'],
    );
  }
});

test('the other variables of an app never become headers', () => {
  const otel = 'OTEL_EXPORTER_OTLP_HEADERS';
  const mistakes = [
    `${otel}=api-key=a\nDATABASE_PASSWORD=${SECRET}`,
    `${otel}=api-key=a\ndb_password=${SECRET}`,
    `${otel}: api-key=a\nDATABASE_PASSWORD: ${SECRET}`,
    `# ${otel}=api-key=a\nPGPASSWORD=${SECRET}\nPORT=80`,
  ];
  for (const content of mistakes) {
    const forward = { a: { url: HTTPS, headersFile: fileWith(content) } };
    assertRefused(() => settingsOf({ forward }), /line 2: .*environment variable/);
  }
  assert.equal(parseHeaders('API_KEY=a'), { api_key: 'a' });
  assert.equal(parseHeaders(`${otel}: a=1\nX-B: 2`), { a: '1', 'x-b': '2' });
});

test('a signing key that was wrapped is not taken for two', () => {
  const long = Buffer.alloc(96, 'key').toString('base64');
  for (const wrapped of [`whsec_${long.replace(/.{64}/, '$&\n')}`, long.replace(/.{76}/, '$&\n')]) {
    assert.throws(() => parseSigningKeys(wrapped), /line 2: .*rest of the key above/);
  }
  assert.is(parseSigningKeys(`whsec_${long}\nwhsec_${long}`).length, 2);
  assert.is(parseSigningKeys(`${KEY.toString('base64')}\n${KEY.toString('base64')}`).length, 2);
});

test.run();
