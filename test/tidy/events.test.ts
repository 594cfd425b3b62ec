// Every event in the server's log is declared in src/text/events/, and the logger adds its texts.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { EVENTS, EVENTS_BY_AREA } from '../../src/text/events/events.ts';
import { createLogger } from '../../src/text/logger.ts';
import { eventUses } from './event-calls.ts';

const test = suite('tidy/events');
const USES = eventUses();

const eventsWhere = (holds) => USES.filter(holds).map(({ event }) => event);

function logged(level, event, fields) {
  const lines = [];
  createLogger((line) => lines.push(line) > 0, 'json', 'debug').log(level, event, fields);
  return JSON.parse(lines[0]);
}

test('every logged event is declared', () => {
  assert.equal(
    eventsWhere(({ event }) => !(event in EVENTS)),
    [],
    'declare them in src/text/events/',
  );
});

test('every declared event is logged somewhere', () => {
  const used = new Set(USES.map(({ event }) => event));
  assert.equal(
    Object.keys(EVENTS).filter((event) => !used.has(event)),
    [],
  );
});

test('each event is declared once, with a sentence', () => {
  assert.equal(Object.values(EVENTS_BY_AREA).flatMap(Object.keys), Object.keys(EVENTS));
  for (const { message } of Object.values(EVENTS)) assert.match(message, /^[A-Z].* .*\.$/);
});

test('exactly the warnings and errors declare a remedy', () => {
  assert.equal(
    eventsWhere(({ event, isWarning }) => isWarning !== Boolean(EVENTS[event]?.remedy)),
    [],
  );
});

test('every warning and error has an effect, from its caller or its declaration', () => {
  const hasEffect = ({ event, source }) => source.includes('effect') || EVENTS[event]?.effect;
  assert.equal(
    eventsWhere((use) => use.isWarning && !hasEffect(use)),
    [],
  );
});

test('the logger adds the declared texts, but keeps those of the caller', () => {
  const { message, effect, remedy } = logged('error', 'log stopped', { log: 'a', effect: 'its own' });
  assert.equal({ message, effect, remedy }, { ...EVENTS['log stopped'], effect: 'its own' });
  assert.match(logged('warn', 'budget used up', { log: 'a' }).effect, 'writes to this log are refused');
  for (const own of ['no such log', ''])
    assert.is(logged('debug', 'error answered', { message: own }).message, own);
});

test('a line below level warn gets only the message, after its own fields', () => {
  const line = logged('info', 'process stood still', { ms: 900 });
  assert.equal(Object.keys(line), ['time', 'level', 'event', 'ms', 'message']);
  assert.is(line.message, 'The event loop was blocked.');
});

test.run();
