// The guide to pushes, as a reader follows it.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { blocksOf, readersFolder, runScript } from '../../support/manual.ts';
import { serve } from '../../support/in-process.ts';
import { endAll, freePort, skipUnlessInstalled } from '../../support/sidecar.ts';

const test = suite('push/guide');
test.after(endAll);

const PAGE = 'docs/guides/push.md';

test('its commands print what it says, and its settings file starts a server', async () => {
  if (!skipUnlessInstalled('bash', 'curl')) return;
  const [serverPort, appPort] = [await freePort(), await freePort()];
  const here = (text: string): string =>
    text.replaceAll('8400', `${serverPort}`).replaceAll('3000', `${appPort}`);
  const folder = readersFolder();
  writeFileSync(join(folder, 'app.mjs'), here(blocksOf(PAGE, 'js')[0]));
  const [first, ...rest] = blocksOf(PAGE, 'sh');
  const waiting = `until sidelog group show jobs mail | grep -q '"done":1'; do sleep 0.1; done\n`;
  const address = `127.0.0.1:${serverPort}`;
  const variables = { SIDELOG_TO: address, SIDELOG_LISTEN: address };
  const { code, stdout, stderr } = await runScript(here(first + waiting + rest.join('')), folder, variables);
  assert.is(code, 0, stderr);
  assert.match(stdout, /^# (.*)/m.exec(first)![1]!);

  writeFileSync(
    join(folder, 'push.yaml'),
    blocksOf(PAGE, 'yaml')[0].replace('app.example', `127.0.0.1:${appPort}`),
  );
  const server = await serve({ cwd: folder, args: ['--config', 'push.yaml'] });
  const { pushes } = await (await fetch(`http://${server.address}/status`)).json();
  assert.is(pushes[0].target, `https://127.0.0.1:${appPort}/…`);
});

test.run();
