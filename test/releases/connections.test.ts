// `sidelog connections` against a release that lacks the list.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, run, serve } from '../support/sidecar.ts';
import { testEachRelease } from './release.ts';

const test = suite('releases: connections');

test.after.each(endAll);

testEachRelease(
  test,
  'the command says that the server must be upgraded',
  async ({ program }) => {
    const server = await serve({ program });
    const { code, stdout, stderr } = await run(['connections', '--to', server.address]);
    assert.equal([code, stdout], [1, '']);
    assert.match(stderr, 'the server cannot list its connections, because it runs sidelog 0.9 or older');
  },
  ({ version }) => version === '0.9.0',
);

test.run();
