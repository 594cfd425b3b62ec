// `--segment-bytes` applies only to new logs. A log does not record whether it chose its own size, so the two sizes that
// are known to have been defaults stand for the logs that did not: the built-in one, and that of the log `default`.
import type { Directory } from '../node/directory.ts';
import type { Logger } from '../text/logger.ts';
import { exactSize, parseSize } from '../text/units.ts';
import { SETTINGS } from './config.ts';

/** Warns if the setting is given, and existing logs have an earlier default. */
export function reportEarlierSegmentSize(segmentBytes: number, directory: Directory, logger: Logger): void {
  const builtInBytes = parseSize(String(SETTINGS.find(({ key }) => key === 'segmentBytes')!.fallback));
  if (segmentBytes === builtInBytes) return;
  const defaults = [builtInBytes, directory.find('default')?.log.settings.segmentBytes];
  const logs = directory
    .list('')
    .map(({ log }) => log)
    .filter(({ name }) => !name.startsWith('$'))
    .filter(
      ({ settings }) => settings.segmentBytes !== segmentBytes && defaults.includes(settings.segmentBytes),
    );
  const [first] = logs;
  if (first === undefined) return;
  logger.log('warn', 'setting is not applied', {
    setting: '--segment-bytes',
    wanted: exactSize(segmentBytes),
    log: first.name,
    actual: exactSize(first.settings.segmentBytes),
    logs: logs.length,
    remedy: 'a log keeps the segment size that it was created with; to change it, create a new log',
  });
}
