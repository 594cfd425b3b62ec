// A bulk action covers only what its prompt has counted, although more arrives while the prompt is open.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { type Client, connect } from '../../src/client/client.ts';
import { serve } from '../support/in-process.ts';
import { endAll, type Server, skipUnless } from '../support/sidecar.ts';
import { hasTerminal, onTerminal } from '../support/terminal.ts';

const test = suite('cli/prompts');
const atTerminal = skipUnless(hasTerminal, 'prompts at a terminal: there is no script') ? test : test.skip;
let server: Server;
let client: Client;

test.before(async () => {
  server = await serve();
  client = await connect(server.address);
});
test.after(async () => {
  await client.close();
  await endAll();
});

const confirmAfter = (line, meanwhile) =>
  onTerminal([...line.split(' '), '--to', server.address], () => meanwhile().then(() => 'y\n'));

atTerminal('group purge keeps a job that was added during the prompt', async () => {
  await client.groups.create('default', 'mail');
  await client.produce('default', [{ value: 'a' }, { value: 'b' }]);
  const { screen } = await confirmAfter('group purge default mail', () =>
    client.produce('default', { value: 'c' }),
  );
  assert.match(screen, /has 2 records left.*Canceled 2 jobs/s);
  assert.is((await client.groups.describe('default', 'mail')).backlog, 1);
  const refusal = await client.groups.purge('default', 'mail', { before: 1 }).catch((error) => error);
  assert.match(refusal.message, 'nothing was canceled');
});

atTerminal('schedule cancel --all keeps a record that was scheduled during the prompt', async () => {
  const schedule = (value) => client.schedule('default', { value }, { afterMs: 3_600_000 });
  await schedule('a');
  const { screen } = await confirmAfter('schedule cancel default --all', () => schedule('b'));
  assert.match(screen, /has 1 scheduled record.*Canceled 1 record/s);
  const { records } = await client.schedules.list('default');
  assert.equal(
    records.map(({ value }) => String(value)),
    ['b'],
  );
});

test.run();
