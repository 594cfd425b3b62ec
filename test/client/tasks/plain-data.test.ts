import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { encodeInput, encodeStepValue } from '../../../src/client/tasks/values.ts';

const test = suite('client/tasks/plain-data');

test('plain data is encoded as JSON.stringify encodes it', () => {
  const value = JSON.parse('{"b":[1,null,{"__proto__":{"x":"é"}}],"2":false,"a":{}}');
  assert.equal(encodeInput('the input', value), { json: JSON.stringify(value), lost: null });
});

test('a getter of plain data is read once', () => {
  let reads = 0;
  const counter = {
    get id() {
      return reads++ === 0 ? 1 : Number.NaN;
    },
  };
  assert.is(encodeInput('the input', [counter]).json, '[{"id":1}]');
  assert.is(reads, 1);
});

test('a cycle is refused, also if it branches', () => {
  const cycle = [];
  cycle.push(cycle, cycle, { cycle });
  assert.throws(() => encodeInput('the input', cycle), /the input must be JSON/);
});

test('a hole and a named field of an array are reported', () => {
  const items = Object.assign([1, 2], { note: 'x' });
  delete items[0];
  assert.match(encodeStepValue('the value', items).lost, '"was":"undefined"');
  assert.match(encodeStepValue('the value', Object.assign([1], { note: 'x' })).lost, '"fields":["note"]');
});

test.run();
