// The reference explains exactly the error codes and feature bits that the server and the libraries have.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { FEATURE_BITS } from '../../conformance/wire/layouts.ts';
import { LocalCode } from '../../src/client/errors.ts';
import { ErrorCode } from '../../src/wire/errors.ts';
import { FEATURE, FEATURE_TABLE, FEATURES_KNOWN } from '../../src/wire/features.ts';
import { HTTP_ERRORS, LIBRARY_ERRORS, PROTOCOL_ERRORS, SQS_ERRORS } from '../../tools/reference/errors.ts';
import { globSync } from '../support/glob.mjs';

const test = suite('tidy/declarations');

const textOf = (folder, extension) =>
  globSync(folder, extension)
    .map((path) => readFileSync(path, 'utf8'))
    .join('\n');
const outsideProtocol = (codes) => codes.filter((code) => !(code in ErrorCode));

function assertExplains(explanations, codes) {
  assert.equal(Object.keys(explanations).sort(), [...new Set(codes)].sort());
  for (const { meaning, remedy } of Object.values(explanations)) {
    for (const text of [meaning, remedy]) assert.match(text, /^[A-Z].+\.$/);
  }
}

test("the protocol's error codes are explained", () => {
  assertExplains(PROTOCOL_ERRORS, Object.keys(ErrorCode));
});

test('the codes that only HTTP has are explained', () => {
  assertExplains(
    HTTP_ERRORS,
    outsideProtocol(textOf('src/http', '.ts').match(/(?<=\bcode(?::| =) ')[A-Z_]+(?=')/g)),
  );
});

test('the local codes of the three libraries are explained', () => {
  const python = readFileSync('clients/python/sidelog/_core/errors.py', 'utf8').match(/[A-Z_]+(?= = -\d)/g);
  const go = textOf('examples/clients/go', '.go').match(/(?<=\bCode = ")[A-Z_]+/g);
  assertExplains(LIBRARY_ERRORS, outsideProtocol([...Object.keys(LocalCode), ...python, ...go]));
});

test('the error types of SQS are explained', () => {
  const [types] = /const QUERY_CODES = .*?as const/s.exec(textOf('src/http/sqs', '.ts'));
  assertExplains(SQS_ERRORS, types.match(/(?<=^ {2})\w+/gm));
});

test('every feature bit is explained once, and offered', () => {
  const rows = Object.entries(FEATURE_TABLE);
  for (const [, { description }] of rows) assert.match(description, /^[A-Z].+\.$/);
  assert.equal(
    rows.map(([, { bit }]) => bit),
    [...rows.keys()],
  );
  assert.is(FEATURES_KNOWN, 2 ** rows.length - 1);
});

test('the feature bits have the names and values of the conformance suite', () => {
  const rows = Object.entries(FEATURE_TABLE).map(([name, { specName }]) => [specName, BigInt(FEATURE[name])]);
  assert.equal(Object.fromEntries(rows), FEATURE_BITS);
});

test.run();
