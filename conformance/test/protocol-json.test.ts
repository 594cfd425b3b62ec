// The published protocol.json is enough to encode and decode every vector. test/tidy/reference.test.ts checks that
// the file is current.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, skipUnlessInstalled, temporaryFolder } from '../../test/support/sidecar.ts';
import { files } from '../vectors/rows.ts';

const test = suite('conformance/protocol-json');
const PATH = 'docs/reference/generated/protocol.json';
const TEXT = readFileSync(PATH, 'utf8');

const hasPython = (): boolean => skipUnlessInstalled('python3');
const check = (path: string) =>
  spawnSync('python3', ['-B', 'conformance/vectors/from_json/check.py', path], { encoding: 'utf8' });

test.after(endAll);

test('a Python codec that reads only protocol.json passes every vector', () => {
  if (!hasPython()) return;
  const count = Object.values(files).flatMap(({ rows }) => rows).length;
  const { stdout, stderr } = check(PATH);
  assert.is(stdout + stderr, `${count} passed, 0 failed\n`);
});

test('the codec fails when the file has a wrong type, TLV, flag, class or checksum', () => {
  if (!hasPython()) return;
  const path = join(temporaryFolder(), 'protocol.json');
  for (const [right, wrong] of [
    ['"max_inflight", "type": "u16"', '"max_inflight", "type": "u32"'],
    ['"tlv": 3, "name": "prev_term"', '"tlv": 5, "name": "prev_term"'],
    ['"HEADERS": 2', '"HEADERS": 8'],
    ['"code": 402, "class": 3', '"code": 402, "class": 1'],
    ['"from": 44', '"from": 48'],
  ]) {
    writeFileSync(path, TEXT.replaceAll(right, wrong));
    assert.match(check(path).stdout, /, [1-9]\d* failed\n$/, wrong);
  }
});

test('the notation explains every key of a field, and every name that a field uses is defined', () => {
  const protocol = JSON.parse(TEXT);
  const tables = {
    type: { ...protocol.types, ...protocol.structs },
    enum: protocol.enums,
    flags: protocol.flags,
  };
  const targets = { ...tables, of: tables.type, pattern: protocol.patterns, feature: protocol.features };
  const fields: Record<string, string>[] = [];
  JSON.parse(TEXT, (key, value) => {
    if (key !== 'field' && value?.name !== undefined && value.type !== undefined) fields.push(value);
    return value;
  });
  assert.ok(fields.length > 500);
  for (const field of fields) {
    for (const [key, value] of Object.entries(field)) {
      assert.ok(key in protocol.notation.field || key in protocol.notation.tlv, `the key ${key}`);
      if (key in targets) assert.ok(value in targets[key], `the ${key} ${value} of ${field['name']}`);
    }
  }
});

test.run();
