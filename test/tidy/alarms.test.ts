// A warning or error in the server's log says what it means and what to do.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { ALARMS } from '../../src/text/alarms.ts';
import { createLogger } from '../../src/text/logger.ts';
import { globSync } from '../support/glob.mjs';

const test = suite('tidy/alarms');

const CALL = /(?:\.log|logEvent)\(\s*'(?:warn|error)',\s*'([^']+)'(.*?)\);$/gms;

function logged(level, event, fields) {
  const lines = [];
  createLogger((line) => lines.push(line) > 0, 'json', 'debug').log(level, event, fields);
  return JSON.parse(lines[0]);
}

test('every warning and error has an effect and a remedy, from its caller or the table', () => {
  const calls = globSync('src', '.ts').flatMap((path) => [...readFileSync(path, 'utf8').matchAll(CALL)]);
  assert.ok(calls.length > 40);
  const missing = calls.flatMap((call) => {
    const [, event, given] = call;
    // Fields that are passed by name are made a few lines above.
    const fields = given.includes('fields') ? call.input.slice(call.index - 600, call.index) + given : given;
    return ['effect', 'remedy']
      .filter((name) => !fields.includes(name) && ALARMS[event]?.[name] === undefined)
      .map((name) => `"${event}" has no ${name}: add it to src/text/alarms.ts`);
  });
  assert.equal(missing, []);
});

test("the logger adds the table's sentences, but keeps those of the caller", () => {
  const { effect, remedy } = logged('error', 'log stopped', { log: 'a', effect: 'its own' });
  assert.equal([effect, remedy], ['its own', ALARMS['log stopped'].remedy]);
  assert.match(logged('warn', 'budget used up', { log: 'a' }).effect, 'writes to this log are refused');
});

test('a line below level warn gets no advice', () => {
  assert.equal(Object.keys(logged('info', 'refused', {})), ['time', 'level', 'event']);
});

test.run();
