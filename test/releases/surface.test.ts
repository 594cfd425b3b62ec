// This build still offers every line of surface.txt, the list of what the latest release offers.
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { parseCommand } from '../../src/cli/command.ts';
import { allCommands, isNamed } from '../../src/cli/commands.ts';
import { endAll, skipUnless } from '../support/sidecar.ts';
import { current } from './release.ts';
import { clusterLines, exportLines, memberLines, singleNodeLines, storedLines } from './surface.ts';

const COMMANDS = await allCommands();
/** A full log now refuses new keys, so it evicts none. */
const SUPERSEDED = ['metric sidelog_idempotency_keys_evicted_total counter'];

const test = suite('releases/surface');

test.after(endAll);

function assertNoneMissing(kinds, isOffered) {
  const released = storedLines().filter((line) => kinds.includes(line.split(' ')[0]));
  assert.ok(released.length > 0);
  const missing = released.filter((line) => !isOffered(line) && !SUPERSEDED.includes(line));
  assert.ok(missing.length === 0, `released, and gone:\n${missing.join('\n')}`);
}

/** Asks the parser and not the help, which omits some options. */
function isAccepted(line) {
  const [, name, flag] = /^\w+ (.*?)(?: (-.*))?$/.exec(line);
  const command = COMMANDS.find((candidate) => isNamed(candidate, name));
  if (command === undefined || flag === undefined) return command !== undefined;
  const operands = Array(command.arity?.[0] ?? 0).fill('x');
  return [[flag], [flag, 'host:1']].some((args) => {
    try {
      return parseCommand(command, [...operands, ...args]) !== undefined;
    } catch {
      return false;
    }
  });
}

test('every released command and flag is accepted', () => {
  assertNoneMissing(['command', 'flag'], isAccepted);
});

test('every released export is there', () => {
  const offered = new Set(exportLines(current));
  assertNoneMissing(['export'], (line) => offered.has(line));
});

test('every released method, option and field of the library is declared', () => {
  if (!skipUnless(existsSync(join(dirname(current.file), 'types')), 'the package is not built')) return;
  const offered = new Set(memberLines(current));
  assertNoneMissing(['member'], (line) => offered.has(line));
});

test('every released route, metric and JSON field is served', async () => {
  const offered = new Set([...(await singleNodeLines(current)), ...(await clusterLines(current))]);
  assertNoneMissing(['route', 'metric', 'json'], (line) => offered.has(line));
});

test.run();
