// `--from ADDR` and SIDELOG_FROM, the older names of `--to` and SIDELOG_TO.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { parseCommand } from '../../src/cli/command.ts';
import { allCommands } from '../../src/cli/commands.ts';
import { consumeCommand } from '../../src/cli/consume/consume.ts';
import { run, serve } from '../support/in-process.ts';
import { endAll, freePort } from '../support/sidecar.ts';

const COMMANDS = await allCommands();
const test = suite('cli/server-flag');

test.after(endAll);

const consumeOptions = (...args) => ({ ...parseCommand(consumeCommand, ['log', ...args]).values });

test('every command that takes --to takes --from ADDR for it', () => {
  const clients = COMMANDS.filter(({ options }) => 'to' in options);
  assert.ok(clients.length > 10);
  for (const command of clients) {
    const operands = Array(command.arity?.[0] ?? 0).fill('x');
    const { values } = parseCommand(command, [...operands, '--from', 'a:1']);
    assert.equal([values.to, values.from], ['a:1', undefined], command.name);
  }
});

test('consume tells an address from where to begin', () => {
  for (const to of [
    'localhost:8400',
    '[::1]:8400',
    'unix:log.sock',
    '/run/log.sock',
    'a:1,b:2',
    '2024-db:1',
  ]) {
    assert.equal(consumeOptions('--from', to), { to });
  }
  const starts = ['12', 'next', 'time:1700', 'time:2026-01-31T12:00', 'position:8400', '2026-01-31T12:00'];
  for (const from of starts) assert.equal(consumeOptions('--from', from), { from });
  assert.equal(consumeOptions('--from', 'a:1', '--to', 'b:2'), { to: 'b:2' });
});

test('a flag goes before a variable, and SIDELOG_TO before SIDELOG_FROM', async () => {
  const { address } = await serve();
  const nobody = `127.0.0.1:${await freePort()}`;
  const consume = async (args, env) => (await run(['consume', 'default', ...args], { env })).stdout;
  await run(['produce', 'default', '--from', address], { input: 'a\nb\n' });
  assert.is(await consume(['--from', address, '--offset', '1'], { SIDELOG_TO: nobody }), 'b\n');
  assert.is(await consume(['--from', '1'], { SIDELOG_FROM: address }), 'b\n');
  assert.is(await consume([], { SIDELOG_TO: address, SIDELOG_FROM: nobody }), 'a\nb\n');
});

test('a --from that is no address is refused by commands that do not read', async () => {
  const { code, stderr } = await run(['log', 'list', '--from', 'earliest']);
  assert.is(code, 2);
  assert.is(stderr, 'sidelog: --from: "earliest" is not an address; the server is given as --to HOST:PORT\n');
});

test.run();
