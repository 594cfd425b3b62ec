// The policy, the tokens and the secret as spreadsheets and editors save them.
import { readFileSync, writeFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { selfSigned } from '../../conformance/selftest/certificate.ts';
import { readClusterSecret } from '../../src/access/secret.ts';
import { parseTokens } from '../../src/access/tokens.ts';
import { FilePolicy } from '../../src/serve/permissions/policy.ts';
import { parseRules } from '../../src/serve/permissions/rules.ts';
import { decodeText } from '../../src/text/lines.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, until } from '../support/sidecar.ts';
import { fileWith, refusalOf, savedForms, wideForms } from './support.ts';

const test = suite('access files');
test.after(endAll);

const HASH = 'ab'.repeat(32);

test('a policy allows the same however it was saved', () => {
  const typed = '# staff\np, staff, orders*, admin\ng, jörg, staff\n';
  const forms = [
    ...savedForms(typed).map(([, bytes]) => decodeText(bytes)),
    'p,staff,orders*,admin,,\n,,,,,\ng,jörg,staff,,,\n',
    '"# all, really","",""\n"p","staff","orders*","admin"\n"g", "jörg", "staff", ""\n',
    'sep=;\np;staff;orders*;admin\ng;jörg;staff;\n',
    'p\tstaff\torders*\tadmin\ng\tjörg\t\tstaff\t\n',
    'p\t, staff, orders*, admin\ng,\u00A0jörg\u00A0, staff\n\x1a',
    'ptype,v0,v1,v2\nP,staff,orders*,Admin\nG,jörg,staff,\n',
    ',p,staff,orders*,admin\n,g,jörg,staff,\n',
    '"p, staff, orders*, admin";;\ng, jörg, staff;;\n',
  ];
  for (const text of forms) {
    const rules = parseRules(text);
    assert.is(rules.size, 1, text);
    assert.ok(rules.find('jörg', 'admin', 'orders-eu'), text);
    assert.is(rules.find('jörg', 'admin', 'other'), null, text);
  }
});

test('names keep their separators, quotes and number signs', () => {
  const names = [
    ['"Doe, Jane"', 'Doe, Jane'],
    ['"the ""A"" team"', 'the "A" team'],
    ['a;b|c', 'a;b|c'],
    ["O'Brien", "O'Brien"],
    ['Team #one', 'Team #one'],
  ];
  for (const [written, name] of names) {
    const rules = parseRules(`p, ${written}, x, consume\ng, anna, ${written}`);
    assert.ok(rules.find(name, 'consume', 'x') && rules.find('anna', 'consume', 'x'), written);
  }
});

test('what is wrong in a policy is refused with its line and its cause', () => {
  const wrong = [
    ['p, staff, *, admin\ng, anna, staff # since May', /^line 2: .*a comment needs a line of its own/],
    ['p, staff, *, admin # all, really', /^line 1: .*a comment needs a line of its own/],
    ['\rp, "staff, *, admin', /^line 2: a quote is not closed/],
    ['Our policy,,,\np,a,b,admin', /^line 1: .*a title or comment begins with #/],
    ['p,,orders,admin', /^line 1: .*expected p, SUBJECT, LOG, ACTION/],
    ['p, “anna”, x, admin', /^line 1: it has typographic quotes/],
    ['g, j\uFFFDrg, staff', /^line 1: it is not in UTF-8/],
    ['p, \x1b[2Janna, x, admin', /^line 1: it has the invisible character U\+001B/],
  ];
  for (const [text, message] of wrong) assert.match(refusalOf(() => parseRules(text)) ?? '', message);
});

test('a new policy takes a permission away exactly when no rule covers the old one', () => {
  const hasLost = (old, renewed) =>
    new FilePolicy(parseRules(`p, a, ${old}`)).replace(parseRules(`p, a, ${renewed}`))('a');
  assert.not.ok(hasLost('ab, consume', 'ab, consume'));
  assert.not.ok(hasLost('ab, consume', 'ab*, consume'));
  assert.not.ok(hasLost('ab*, consume', '*, consume'));
  assert.ok(hasLost('ab*, consume', 'ab, consume'));
  assert.ok(hasLost('ab*, consume', 'abc*, consume'));
  assert.ok(hasLost('ab, consume', '*, admin'));
});

test('tokens are read from a spreadsheet, and what it has spoiled is named', () => {
  const [token] = parseTokens(`ID;Name;SHA-256;Expires\r\n"0123456789AB";"app";"${HASH}";"Never";\r\n`);
  assert.equal(token, { line: 2, id: '0123456789ab', name: 'app', hash: HASH, expiresMs: Infinity });
  const wrong = [
    [`1.23457E+11,app,${HASH},never`, 'a spreadsheet has turned the ID into a number'],
    [`0123456789ab,app,${HASH},01/02/2030`, 'EXPIRES is neither'],
    [`0123456789ab,app,${HASH},47484`, 'EXPIRES is neither'],
  ];
  for (const [text, cause] of wrong) assert.match(refusalOf(() => parseTokens(text)) ?? '', cause);
});

test('tokens are added to, and revoked from, a file that a spreadsheet has saved', async () => {
  const rows = `"0123456789ab";"old";"${HASH}";"never"\r\n"0123456789ac";"kept";"${HASH}";"never"\r\n`;
  const file = fileWith(`\uFEFF${rows}`);
  const secret = (await run(['token', 'create', 'new', '--tokens', file])).stdout.trim();
  assert.is((await run(['token', 'revoke', 'old', '--tokens', file])).code, 0);
  const names = parseTokens(decodeText(readFileSync(file))).map(({ name }) => name);
  assert.equal(names, ['kept', 'new']);

  const policy = fileWith('\uFEFFp\tnew\tdefault\tproduce\r\n');
  const server = await serve({ args: ['--tokens', file, '--policy', policy, '--no-local-identity'] });
  const { code, stderr } = await run(['produce', 'default', '--to', server.address, '--token', secret], {
    input: 'a\n',
  });
  assert.is(code, 0, stderr);
  await server.end();
});

test('a certificate may have a byte order mark and CRLF, but no other encoding than UTF-8', async () => {
  const { cert, key } = selfSigned('localhost');
  const check = (file: string) => run(['serve', '--check', '--tls-cert', file, '--tls-key', fileWith(key)]);
  const saved = await check(fileWith(`\uFEFF${cert.replaceAll('\n', '\r\n')}`));
  assert.is(saved.code, 0, saved.stderr);
  for (const [form, bytes] of wideForms(cert)) {
    const file = fileWith(bytes);
    const client = await run(['log', 'list', '--tls-ca', file, '--to', `unix:${file}.sock`]);
    for (const { code, stderr } of [await check(file), client]) {
      assert.is(code, 2, form);
      assert.match(stderr, new RegExp(`${file}: .*the file is not in UTF-8; save it as PEM in UTF-8`), form);
    }
  }
});

test('a token file that is saved in another encoding still withdraws the tokens that it lacks', async () => {
  const file = fileWith('');
  const create = async (name: string) =>
    (await run(['token', 'create', name, '--tokens', file])).stdout.trim();
  const kept = await create('kept');
  const remaining = readFileSync(file, 'utf8');
  const removed = await create('removed');
  const server = await serve({ args: ['--tokens', file, '--no-local-identity'] });
  const accepts = async (token: string) =>
    (await run(['log', 'list', '--to', server.address, '--token', token])).code === 0;
  assert.ok(await accepts(removed));
  writeFileSync(file, Buffer.from(`\uFEFF${remaining}`, 'utf16le'));
  await until(async () => !(await accepts(removed)));
  assert.ok(await accepts(kept));
  await server.end();
});

test('a secret is its bytes less white space at the ends, and formatting in it is named', async () => {
  const secret = '0123456789abcdef'.repeat(2);
  const read = async (content) => {
    const reasons = [];
    const logger = { log: (_level, _event, { reason }) => reasons.push(reason) };
    return [await readClusterSecret(fileWith(content), logger), reasons];
  };
  assert.equal(await read(` ${secret}\r\n\r\n`), [Buffer.from(secret), []]);
  const formatted = [
    [Buffer.from(`\uFEFF${secret}`), 'line 1 begins with a byte order mark (BOM)'],
    [Buffer.from(`\uFEFF${secret}`, 'utf16le'), 'line 1: the file is not in UTF-8'],
    [Buffer.from(`${secret}\r\n${secret}`), 'line 1 ends with a carriage return (CRLF)'],
    [Buffer.from(`"${secret}"`), 'line 1 has quotes around the secret'],
    [Buffer.from(`${secret}\n# of production`), 'line 2 has a comment'],
  ];
  for (const [bytes, reason] of formatted) assert.equal(await read(bytes), [bytes, [reason]]);
});

test.run();
