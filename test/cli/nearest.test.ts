// Guesses for "did you mean …?": near ones are found, far ones are not made up.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { allCommands, intendedCommand } from '../../src/cli/commands.ts';
import { nearest } from '../../src/text/nearest.ts';

const COMMANDS = await allCommands();
const test = suite('cli/nearest');

test('a word that is a slip away, or begun, is found; another one is not', () => {
  const names = ['create', 'delete', 'undelete', 'trim', 'orders', 'orders-eu', 'retain-time', 'retain-bytes', 'a', 'dataDir'];
  const cases: [string, string | null][] = [
    ['crate', 'create'], ['craete', 'create'], ['CREATE', 'create'], ['del', 'delete'], ['orders', 'orders'], ['ordres', 'orders'], ['orders_eu', 'orders-eu'],
    ['retain-tim', 'retain-time'], ['retain', null], ['datadri', 'dataDir'], ['rm', null], ['b', null], ['', null], ['something-else', null],
  ];
  for (const [word, meant] of cases) assert.is(nearest(word, names), meant, word);
});

test('of commands the order and a missing first word are made good too; none is guessed that deletes for one that does not', () => {
  const cases: [string, string | null][] = [
    ['consme orders', 'consume'], ['lgo lst', 'log list'], ['logs list', 'log list'], ['create log', 'log create'], ['list', 'log list'], ['pos get', 'position get'],
    ['log level', 'log-level'], ['log crate', 'log create'], ['log rm orders', null], ['log', null], ['log something', null], ['bogus', null], ['', null],
  ];
  for (const [words, meant] of cases) assert.is(intendedCommand(COMMANDS, words.split(' ')), meant, words);
});

test.run();
