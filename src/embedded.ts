// A sidecar inside an app's process. What a process of its own would need (signals, a ready line) stays with the app.
import { issueAppToken } from './access/app-token.ts';
import type { EmbeddedSidecar, ServeOptions } from './client/serve.ts';
import { settingsOf } from './start/config.ts';
import { createLogger } from './text/logger.ts';
import { startSidecar } from './sidecar.ts';

/** client/serve.ts tells what it does. */
export async function serve(options: ServeOptions = {}): Promise<EmbeddedSidecar> {
  const doubts: string[] = [];
  const given = { listen: '127.0.0.1:0', logLevel: 'warn', ...options };
  const settings = settingsOf(given, (doubt) => doubts.push(doubt));
  const write = (line: string): boolean => {
    process.stderr.write(line);
    return true;
  };
  const logger = createLogger(write, settings.logFormat === 'json' ? 'json' : 'pretty', settings.logLevel);
  for (const reason of doubts) logger.log('warn', 'check this setting', { reason });
  const start = settings.bucketPool === null ? startSidecar : (await import('./pooled.ts')).startPooledSidecar;
  const sidecar = await start(settings, logger);
  return {
    address: sidecar.ready.address,
    token: issueAppToken(settings) ?? undefined,
    linkAddress: sidecar.ready.linkAddress,
    async stop() {
      if (!(await sidecar.stop())) throw new Error('the disk did not answer in time: what was acked is safe, and the directory stays locked until this process ends');
      if (sidecar.bucket?.isComplete === false) throw new Error('the bucket lacks acknowledged records, or the node could not take it back: the log says which');
    },
  };
}
