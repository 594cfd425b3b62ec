// A server for bench/scrub.mjs. SIGUSR2 pauses its scrubber, and the next SIGUSR2 resumes it.
import { startSidecar } from '../../src/sidecar.ts';
import { settingsOf } from '../../src/start/config.ts';
import { createLogger } from '../../src/text/logger.ts';

async function main(dataDir: string): Promise<void> {
  const settings = settingsOf({ dataDir, listen: '127.0.0.1:0' }, () => {});
  const logger = createLogger((line) => process.stderr.write(line), 'pretty', 'error');
  const sidecar = await startSidecar(settings, logger);
  const { scrub } = sidecar.node;
  const tick = scrub.tick.bind(scrub);
  let isPaused = false;
  scrub.tick = (nowMs) => {
    if (!isPaused) tick(nowMs);
  };
  process.on('SIGUSR2', () => {
    isPaused = !isPaused;
  });
  process.on('SIGTERM', () => void sidecar.stop().then(() => process.exit()));
  console.log(JSON.stringify(sidecar.ready));
}

void main(process.argv[2]!);
