// Sets and reads a log's stream properties for `sidelog log`. The binary protocol does not support them, so
// these requests use HTTP.
import type { LogDescription } from '../../client/client.ts';
import { CREATE_FIELDS } from '../../http/logs/log-settings.ts';
import type { FullDescription, Wanted } from '../../http/logs/log-settings.ts';
import { SECONDS_MAX } from '../../http/streams/stream-headers.ts';
import { parseDuration, parseTime } from '../../text/units.ts';
import { CliError, Exit } from '../command.ts';
import type { OptionValues } from '../command.ts';
import { connectOptions, parsedOption } from '../connection.ts';
import { fetchPage } from '../page.ts';

type StreamSettings = Pick<Wanted, 'contentType' | 'ttlSeconds' | 'expiresAtMs'>;

/** Returns null if the options do not ask for a stream. Throws CliError (usage). */
export function streamSettings(values: OptionValues): StreamSettings | null {
  const optional = <T>(name: string, parse: (text: string) => T): T | undefined =>
    values[name] === 'none' ? undefined : parsedOption(values, name, parse);
  const contentType = optional('content-type', parseContentType);
  const ttlSeconds = optional('ttl', parseTtl);
  const expiresAtMs = optional('expires-at', parseExpiry);
  if (ttlSeconds !== undefined && expiresAtMs !== undefined) {
    throw new CliError('give --ttl or --expires-at, not both', Exit.usage);
  }
  if (contentType !== undefined && values['compact'] === true) {
    throw new CliError('--compact cannot be combined with --content-type: a stream has no keys', Exit.usage);
  }
  if (contentType !== undefined) return { contentType, ttlSeconds, expiresAtMs };
  if (ttlSeconds === undefined && expiresAtMs === undefined) return null;
  throw new CliError('--ttl and --expires-at need --content-type, because only a stream expires', Exit.usage);
}

function parseContentType(text: string): string {
  const type = CREATE_FIELDS.contentType.read(text);
  if (type === undefined) throw new RangeError(CREATE_FIELDS.contentType.expected);
  return type;
}

/** Refuses 0, which means "keep forever" in the retention options, but would delete the stream immediately. */
function parseTtl(text: string): number {
  const seconds = CREATE_FIELDS.ttlSeconds.read(parseDuration(text) / 1000);
  if (!seconds) throw new RangeError(`none, or whole seconds from 1s to ${SECONDS_MAX}s`);
  return seconds;
}

function parseExpiry(text: string): number {
  const timeMs = CREATE_FIELDS.expiresAtMs.read(parseTime(text));
  if (timeMs === undefined || timeMs <= Date.now()) throw new RangeError('none, or a time in the future');
  return timeMs;
}

/** Gives a log that was just created its content type and expiry. Rejects with CliError. */
export async function makeStream(values: OptionValues, log: string, stream: StreamSettings): Promise<void> {
  try {
    await fetchPage(connectOptions(values), `/v1/logs/${log}`, 'replicas', 'PUT', JSON.stringify(stream));
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
    const advice = `while it is empty, a PUT of /v1/stream/${log} with this Content-Type gives it one`;
    throw new CliError(`log "${log}" was created, but has no content type (${error.message}); ${advice}`);
  }
}

/**
 * Adds content type, expiry, closed state and budget to a description. They are omitted if the server cannot
 * report them.
 */
export async function withStreamFacts(
  values: OptionValues,
  description: LogDescription,
): Promise<LogDescription | FullDescription> {
  const path = `/v1/logs/${description.log}?logUid=${description.logUid}`;
  try {
    const whole = await fetchPage<FullDescription>(connectOptions(values), path, 'replicas');
    const { contentType, ttlSeconds, expiresAtMs, closed, budgetBytes, dropRead } = whole;
    const facts = { contentType, ttlSeconds, expiresAtMs, closed, budgetBytes, dropRead };
    const { idempotencyWindowMs, keyIndex, compact, partitions, offlinePartitions, topic, partition } = whole;
    return {
      ...description,
      ...facts,
      ...(idempotencyWindowMs > 0 && { idempotencyWindowMs }),
      ...(keyIndex && { keyIndex }),
      ...(compact !== undefined && { compact }),
      ...(partitions !== undefined && { partitions, offlinePartitions }),
      ...(topic !== undefined && { topic, partition }),
      ...(whole.mirror !== undefined && { mirror: whole.mirror }),
    };
  } catch (error) {
    // A node without a leader cannot confirm these properties.
    if (!(error instanceof CliError)) throw error;
    return description;
  }
}
