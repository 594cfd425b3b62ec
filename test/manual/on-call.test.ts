// The commands of the on-call page, on three nodes with a topic of six partitions, and kcat as the consumer.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { TestCluster } from '../support/cluster.ts';
import { blocksOf, readersFolder, runScript } from '../support/manual.ts';
import { endAll, hasProgram, skipUnless } from '../support/sidecar.ts';

const test = suite('manual/on-call');
test.after(endAll);

const PAGE = 'docs/operating/on-call.md';

const FILL = `
sidelog log create orders --partitions 6
for p in 0 1 2 3 4 5; do seq 10 | sidelog produce orders.p$p --key order-7; done`;

const jsonLines = (text: string) => text.match(/^\{.*/gm)!.map((line) => JSON.parse(line));

test('the page finds the backlog of a consumer, and replays its last ten minutes', async () => {
  if (!skipUnless(hasProgram('kcat'), 'the on-call page: there is no kcat')) return;
  const { addresses } = await TestCluster.start(3, { args: () => ['--kafka'] });
  const folder = readersFolder();
  const sh = async (script: string): Promise<string> => {
    const { code, stdout, stderr } = await runScript(script, folder, { SIDELOG_TO: addresses.join() });
    assert.is(code, 0, `${script}\n${stderr}`);
    return stdout;
  };
  const section = (heading: string): Promise<string> => sh(blocksOf(PAGE, 'sh', heading).join(''));
  const kcat = `kcat -q -b ${addresses[0]} -G billing`;
  await sh(`${FILL}\n${kcat} -X auto.offset.reset=earliest -c 15 orders`);

  const [described, ...positions] = jsonLines(await section('Find a stuck consumer'));
  const [{ group, lag, unread }] = described.consumerGroups;
  assert.equal([group, lag + unread, unread >= 40], ['billing', 45, true]);
  assert.equal([positions.length, positions.reduce((sum, one) => sum + one.lag, 0)], [6, 45]);

  await section('Replay or skip records');
  assert.is((await sh(`${kcat} -X auto.offset.reset=error -e orders`)).match(/\d+/g)!.length, 60);

  assert.is(jsonLines(await section('Find a record')).length, 1 + 60 + 60);
  await section('Export and import records');
  assert.is(await sh('sidelog consume orders-copy --template "{key} {value}" --last'), 'order-7 10\n');
  await sh(blocksOf(PAGE, 'sh')[0]!);
  await sh('sidelog connections --protocol kafka');
  await section('Check the disk');
  await section('Report a bug');
  assert.is(jsonLines(readFileSync(join(folder, 'positions.ndjson'), 'utf8')).length, 6);
  await sh('sidelog cluster status --json; sidelog group list; sidelog log alter orders --retain-time 3d');
});

test.run();
