// What the libraries repeat of the project's own facts agrees with them.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ErrorCode } from '../../src/wire/errors.ts';
import { FEATURE_TABLE } from '../../src/wire/features.ts';
import { Op } from '../../src/wire/ops.ts';

const test = suite('libraries/tables');

const read = (name) => readFileSync(`examples/clients/${name}`, 'utf8');
const plain = (name) => name.replaceAll('_', '').toLowerCase();

test('both know the same error codes, by the names that the server has for them', () => {
  const [codes] = /^class Code\b.*?^class /ms.exec(read('../../clients/python/sidelog/_core/errors.py'));
  const python = [...codes.matchAll(/^ {4}([A-Z_]+) = (\d{1,3})$/gm)];
  const inPython = python.map(([, name, code]) => [name, Number(code)]);
  const go = [...read('go/errors.go').matchAll(/^\t(\d+): +"(\w+)",$/gm)];
  const inGo = go.map(([, code, name]) => [name, Number(code)]);
  assert.equal(inPython, inGo);
  assert.ok(inGo.length > 40);
  for (const [name, code] of inGo) assert.is(ErrorCode[name], code, name);
});

/** Returns the constants of assignments such as `A, B = 1, 0x02`, by their names in lower case without underscores. */
function constantsIn(source) {
  const assignments = source.matchAll(/^\s*(\w+(?:, \w+)*)(?: +uint8)? += (\d\w*(?:, \d\w*)*)$/gm);
  return new Map(
    [...assignments].flatMap(([, names, values]) =>
      names.split(', ').map((name, i) => [plain(name), Number(values.split(', ')[i])]),
    ),
  );
}

test('both have the op codes and feature bits of the server, including those of compaction', () => {
  const python = constantsIn(read('../../clients/python/sidelog/_core/wire.py'));
  const go = constantsIn(read('go/wire.go'));
  const agree = (name, value, goPrefix, isRequired) => {
    for (const found of [python.get(plain(name)), go.get(goPrefix + plain(name))])
      if (isRequired || found !== undefined) assert.is(found, value, name);
  };
  for (const [name, code] of Object.entries(Op)) agree(name, code, 'op', name.endsWith('_COMPACTION'));
  for (const [name, { bit }] of Object.entries(FEATURE_TABLE))
    agree(name, 2 ** bit, 'feature', name === 'compaction');
});

test('the Python package has the version of the project', () => {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
  for (const folder of ['clients/python', 'examples/clients']) {
    assert.match(readFileSync(`${folder}/pyproject.toml`, 'utf8'), `\nversion = "${version}"\n`);
  }
});

test.run();
