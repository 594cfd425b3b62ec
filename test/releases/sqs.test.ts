// Queues that a release created follow the rules of active version 4 after `upgrade finalize`.
import { suite } from 'uvu';
import { checkRules } from '../http/sqs/rules.ts';
import { endAll, freeAddress, type Server, serve, temporaryFolder } from '../support/sidecar.ts';
import { current, hasVersion3, hasVersion4, testEachRelease } from './release.ts';

const test = suite('releases: SQS');

test.after.each(endAll);

testEachRelease(
  test,
  'its queues and receipt handles follow the new rules after the upgrade',
  async (release) => {
    const options = { dataDir: temporaryFolder(), listen: await freeAddress(), args: [] };
    let server: Server;
    const replaceServer = async (signal: NodeJS.Signals): Promise<void> => {
      await server.end(signal);
      server = await serve(options);
    };
    await checkRules({
      async start(args) {
        options.args = args;
        server = await serve({ ...options, program: release.program });
        return options.listen;
      },
      async upgrade() {
        await replaceServer('SIGTERM');
        await current.command(['upgrade', 'finalize', '--yes', '--to', options.listen]);
      },
      killAndRestart: () => replaceServer('SIGKILL'),
    });
  },
  (release) => hasVersion3(release) && !hasVersion4(release),
);

test.run();
