// Reads the requests that pass the proxies, to tell a client's own repetitions from a fault of the server.
import type { Socket } from 'node:net';
import type { TcpProxy } from '../../../support/proxy.ts';
import { TOPIC } from './nodes.ts';

const PRODUCE_KEY = 0;
const OFFSET_COMMIT_KEY = 8;
/** The position of the client id within a request. */
const CLIENT_ID_AT = 8;
/** The range of the producer's id and epoch within a partition of Produce, which begins with the batch's size. */
const PRODUCER_RANGE = [47, 57] as const;

function observe(proxies: readonly TcpProxy[], apiKey: number, onRequest: (request: Buffer) => void): void {
  const partialFrames = new WeakMap<Socket, Buffer>();
  for (const proxy of proxies) {
    proxy.onRequest = (chunk, { client, upstream }) => {
      let input = Buffer.concat([partialFrames.get(client) ?? Buffer.alloc(0), chunk]);
      while (input.length >= 4 && input.length >= 4 + input.readUInt32BE(0)) {
        const end = 4 + input.readUInt32BE(0);
        if (input.readUInt16BE(4) === apiKey) onRequest(input.subarray(4, end));
        input = input.subarray(end);
      }
      partialFrames.set(client, input);
      upstream.write(chunk);
    };
  }
}

/** Skips the topic's name, the number of partitions and the index of the only partition. */
function partitionOf(request: Buffer): Buffer {
  return request.subarray(request.indexOf(TOPIC) + TOPIC.length + 8);
}

/**
 * Returns a function that counts the epochs in which one of `libraries` has sent a record, without compression.
 *
 * When a record times out, librdkafka starts a new epoch and renumbers the records behind it, including those that
 * may be stored already. Java does the same when it notices a request timeout and a delivery timeout at once. No broker
 * can recognize such a retry, so the record may be stored once for each epoch.
 */
export function observeEpochs(
  proxies: readonly TcpProxy[],
  libraries: readonly string[],
): (name: string) => number {
  const epochs = new Map<string, Set<string>>();
  // A name is followed by dots only in the record's value.
  const names = new RegExp(`(?:${libraries.join('|')}):\\d+(?=\\.\\.)`, 'g');
  observe(proxies, PRODUCE_KEY, (request) => {
    const partition = partitionOf(request);
    const epoch = partition.toString('hex', ...PRODUCER_RANGE);
    for (const [name] of partition.toString('latin1').matchAll(names))
      epochs.set(name, (epochs.get(name) ?? new Set<string>()).add(epoch));
  });
  return (name) => epochs.get(name)?.size ?? 1;
}

export type IsOwnRewind = (group: string, from: number, to: number) => boolean;

/**
 * Returns a function that tells whether one member, within one generation, has committed `to` after `from`.
 *
 * librdkafka retries an earlier commit after a later one has succeeded. A broker must accept that from the member
 * that holds the topic, because a deliberate rewind looks the same.
 */
export function observeCommits(proxies: readonly TcpProxy[]): IsOwnRewind {
  const commits = new Map<string, { group: string; offsets: number[] }>();
  observe(proxies, OFFSET_COMMIT_KEY, (request) => {
    const stringEnd = (at: number): number => at + 2 + Math.max(0, request.readInt16BE(at));
    const groupAt = stringEnd(CLIENT_ID_AT);
    const generationAt = stringEnd(groupAt);
    const member = request.toString('hex', groupAt, stringEnd(generationAt + 4));
    if (!request.includes(TOPIC)) return;
    const group = request.toString('utf8', groupAt + 2, generationAt);
    if (!commits.has(member)) commits.set(member, { group, offsets: [] });
    commits.get(member)!.offsets.push(Number(partitionOf(request).readBigInt64BE(0)));
  });
  return (name, from, to) =>
    [...commits.values()].some(
      ({ group, offsets }) =>
        group === name && offsets.includes(from) && offsets.lastIndexOf(to) > offsets.indexOf(from),
    );
}
