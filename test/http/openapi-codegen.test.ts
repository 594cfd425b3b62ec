// The two OpenAPI documents. test/external/codegen/run.mjs runs real generated clients.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { codegenDocument } from '../../src/http/openapi/codegen.ts';
import { openApiDocument } from '../../src/http/openapi/document.ts';

const test = suite('http/openapi-codegen');
const exactText = JSON.stringify(openApiDocument());
const derivedText = JSON.stringify(codegenDocument());
const { paths, components } = JSON.parse(derivedText);

function valuesOf(text, wanted) {
  const values = [];
  JSON.parse(text, (key, value) => {
    if (key === wanted) values.push(value);
    return value;
  });
  return values;
}

test('both documents have the same operations, and deriving one leaves the other unchanged', () => {
  assert.equal(valuesOf(derivedText, 'operationId'), valuesOf(exactText, 'operationId'));
  assert.is(JSON.stringify(openApiDocument()), exactText);
});

test('offsets, times and sizes have 64 bits in both documents', () => {
  for (const text of [exactText, derivedText]) {
    for (const name of ['nextOffset', 'baseOffset', 'due', 'budgetBytes']) {
      assert.equal([...new Set(valuesOf(text, name).map(({ format }) => format))], ['int64'], name);
    }
  }
});

test('the derived document has no unions, no dangling references and no class named like its field', () => {
  for (const keyword of ['oneOf', 'anyOf', 'allOf', 'not', 'prefixItems', 'const', 'default']) {
    assert.equal(valuesOf(derivedText, keyword), [], keyword);
  }
  assert.not(valuesOf(derivedText, 'type').some(Array.isArray));
  for (const reference of valuesOf(derivedText, '$ref')) {
    const [kind, name] = reference.split('/').slice(2);
    assert.ok(components[kind][name], reference);
  }
  for (const [name, { properties }] of Object.entries(components.schemas)) {
    assert.not(name[0].toLowerCase() + name.slice(1) in properties, name);
  }
});

test('an append takes an array, and has one response type for immediate and scheduled records', () => {
  const { requestBody, responses } = paths['/v1/logs/{log}/records'].post;
  assert.is(requestBody.content['application/json'].schema.type, 'array');
  assert.equal(responses[200].content, responses[202].content);
  const { properties, required } = components.schemas.AppendRecordsResponse;
  assert.ok(properties.baseOffset && properties.firstId);
  assert.equal(required, ['duplicate', 'logUid']);
});

test('a read keeps the order of its released parameters, which generated clients take by position', () => {
  const released = ['from', 'limit', 'wait', 'key', 'keyBase64', 'last', 'logUid'];
  const names = paths['/v1/logs/{log}/records'].get.parameters.map(({ name }) => name);
  assert.equal(names.slice(0, released.length), released);
});

test.run();
