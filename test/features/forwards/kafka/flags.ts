// The flags of a server that forwards its log to Kafka.
import { LOG } from '../processes.ts';

export function kafkaFlags(
  addresses: string | readonly string[],
  options: Record<string, unknown> = {},
  topic = LOG,
): string[] {
  const extra = Object.entries(options).flatMap(([key, value]) => [
    '--forward-option',
    `${LOG}.${key}=${value}`,
  ]);
  return ['--forward', `${LOG}=kafka://${[addresses].flat().join(',')}/${topic}`, ...extra];
}
