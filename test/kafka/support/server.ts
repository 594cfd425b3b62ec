// The built server with `--kafka`, and what tests observe of it.
import { CREATE_TOPICS } from '../../../src/kafka/requests/topics.ts';
import { type ServeOptions, type Server, serve, until } from '../../support/sidecar.ts';
import { KafkaClient, type RequestOf } from './client.ts';

type NewTopic = RequestOf<typeof CREATE_TOPICS>['topics'][number];

/** The memory of the WebAssembly kernels for CRC-32C, records and snappy. Each is taken at its first use. */
export const KERNEL_SIZES = [64, 192, 2048].map((kibibytes) => kibibytes * 1024);

/** Whether this is the memory of none, some or all of the kernels. */
export function isKernelMemory(bytes: number): boolean {
  return KERNEL_SIZES.reduceRight((left, size) => (left >= size ? left - size : left), bytes) === 0;
}

export function serveKafka(args: readonly string[] = [], options: ServeOptions = {}): Promise<Server> {
  return serve({ ...options, args: ['--kafka', ...args] });
}

/** Opens a connection, and creates the topics. */
export async function connectTo({ address }: Server, ...topics: string[]): Promise<KafkaClient> {
  const client = await KafkaClient.connect(address);
  if (topics.length > 0) await client.createTopics(...topics);
  return client;
}

export async function createTopic(
  client: KafkaClient,
  topic: Partial<NewTopic> & { name: string },
  validateOnly = false,
): Promise<{ error: number; message: string | null }> {
  const topics = [{ partitionCount: 1, replicationFactor: 1, configs: [], ...topic }];
  return (await client.call(CREATE_TOPICS, { topics, timeoutMs: 30_000, validateOnly })).topics[0]!;
}

export function jsonLines(text: string): Record<string, unknown>[] {
  const complete = text.split('\n').slice(0, -1);
  return complete.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line));
}

/** Waits until the server has logged `event` with a matching reason, and returns all such lines. */
export function untilLogged(server: Server, event: string, reason = /^/): Promise<Record<string, unknown>[]> {
  return until(() => {
    const lines = jsonLines(server.output.stderr).filter(
      (line) => line['event'] === event && reason.test(String(line['reason'])),
    );
    return lines.length > 0 && lines;
  });
}

/** Returns the value of a series such as `name{label="x"}`, or 0 if it has no sample. */
export async function metric({ address }: Server, series: string): Promise<number> {
  const lines = (await (await fetch(`http://${address}/metrics`)).text()).split('\n');
  return Number(lines.find((line) => line.startsWith(`${series} `))?.slice(series.length) ?? 0);
}

/** Calls `send`, and waits until the server has begun one more Fetch. */
export async function startFetch<T>(
  server: Server,
  send: () => Promise<T>,
): Promise<{ response: Promise<T> }> {
  const count = (): Promise<number> => metric(server, 'sidelog_kafka_requests_total{api="Fetch"}');
  const before = await count();
  const response = send();
  response.catch(() => {});
  await until(async () => (await count()) > before);
  return { response };
}
