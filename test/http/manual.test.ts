// The curl commands of docs/guides/http.md, as a reader types them. Each must print what the page shows.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, hasProgram, serve, skipUnless, until } from '../support/sidecar.ts';

const test = suite('http/manual');
test.after(endAll);

/** The commands of the page, each with the comment after it, in which … stands for anything. */
function stepsOf(page: string) {
  return [...page.matchAll(/^```sh\n(.*?)^```/gms)].flatMap(([, block]) =>
    block!.split(/(?<=^# .*\n)/m).map((step) => {
      const [command, shown = ''] = step.split(/^# /m);
      const parts = shown
        .trim()
        .split('…')
        .map((part) => part.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&'));
      return { command: command!, pattern: new RegExp(`^${parts.join('.*')}`) };
    }),
  );
}

test('with curl alone a log is made, written, read and drained', async () => {
  if (!skipUnless(hasProgram('curl') && hasProgram('gzip'), 'it needs curl and gzip')) return;
  const server = await serve();
  // test/external/codegen/run.mjs covers the last section.
  const steps = stepsOf(readFileSync('docs/guides/http.md', 'utf8').split('## Generate a client')[0]);
  assert.ok(steps.length >= 8);
  for (const { command, pattern } of steps) {
    const script = command
      .replaceAll('localhost:8400', server.address)
      .replace('curl', 'curl -sSf --noproxy "*"');
    const run = () => execFileSync('sh', ['-c', script], { encoding: 'utf8' });
    // Records that were read go a moment later.
    if (pattern.source.includes('"logStart":3')) await until(() => pattern.test(run()));
    else assert.match(run(), pattern);
  }
});

test.run();
