// A sidecar inside an app's process. What a process of its own would need (signals, a ready line) stays with the app.
import type { EmbeddedSidecar, ServeOptions } from '../client/serve.ts';
import { settingsOf } from './config.ts';
import { createLogger } from '../text/logger.ts';
import { startSidecar } from '../sidecar.ts';

/** client/serve.ts tells what it does. */
export async function serve(options: ServeOptions = {}): Promise<EmbeddedSidecar> {
  const settings = settingsOf({ listen: '127.0.0.1:0', logLevel: 'warn', ...options });
  const write = (line: string): boolean => {
    process.stderr.write(line);
    return true;
  };
  const sidecar = await startSidecar(settings, createLogger(write, settings.logFormat === 'json' ? 'json' : 'pretty', settings.logLevel));
  return {
    address: sidecar.ready.address,
    async stop() {
      if (!(await sidecar.stop())) throw new Error('the disk did not answer in time: what was acked is safe, and the directory stays locked until this process ends');
    },
  };
}
