// Builds a node's forwards from its settings, without connecting them. Targets and secrets come only from the
// settings, so no client can point the server at an address.
import type { Forward, Upstream } from '../../features/forwards/upstream.ts';
import { type Address, formatAddress, isLoopback } from '../../text/units.ts';
import { NodeHttpUpstream } from '../../features/forwards/targets/http.ts';
import type { Environment } from '../../outbound/proxy.ts';
import { SidelogClientUpstream } from '../../features/forwards/targets/sidelog.ts';
import { LocalUpstream } from '../../features/forwards/sidelog-target/local-upstream.ts';
import { SettingError, type Settings } from '../../start/config.ts';
import { httpRouteOf, tlsOf, tokenOf } from '../../start/forwards/credentials.ts';
import { checkedForward, type ForwardOptions } from '../../start/forwards/options.ts';
import { chooseProxy } from '../../start/forwards/proxy.ts';
import type { buildKafkaUpstream } from './kafka.ts';

type KafkaBuilder = typeof buildKafkaUpstream;

/** Loads the code that the targets need, and builds the forwards. Rejects with SettingError. */
export async function loadForwards(settings: Settings): Promise<Forward[]> {
  const needsKafka = settings.forward.some((given) => checkedForward(given).target.kind === 'kafka');
  return forwardsOf(
    settings,
    process.env,
    needsKafka ? (await import('./kafka.ts')).buildKafkaUpstream : null,
  );
}

/** `buildKafka` must be given if a target is Kafka. Throws SettingError. */
export function forwardsOf(
  settings: Settings,
  environment: Environment = process.env,
  buildKafka: KafkaBuilder | null = null,
): Forward[] {
  const all = settings.forward.map(checkedForward);
  return all.map((options) => {
    try {
      checkDeadLetters(options, all);
      checkSpoolStatus(options, all);
      checkLoop(options, all, settings);
      const tls = tlsOf(options);
      const upstream = upstreamOf(options, tls, settings.nodeName, environment, buildKafka);
      const certificate = options.usesTls && tls().cert !== undefined ? () => String(tls().cert) : undefined;
      return { settings: options.settings, upstream, certificate };
    } catch (error) {
      throw error instanceof RangeError ? new SettingError(`${options.source}: ${error.message}`) : error;
    }
  });
}

function upstreamOf(
  options: ForwardOptions,
  tls: ReturnType<typeof tlsOf>,
  nodeName: string,
  environment: Environment,
  buildKafka: KafkaBuilder | null,
): Upstream {
  const { settings, target, timeoutMs, join, contentType, usesTls } = options;
  if (target.kind === 'http') {
    const { spool, deadStatuses } = settings;
    const stamp = settings.stamps ? nodeName : undefined;
    const route = httpRouteOf(options, target, environment);
    return new NodeHttpUpstream({ ...route, timeoutMs, join, contentType, spool, stamp, deadStatuses });
  }
  if (target.kind === 'local') return new LocalUpstream(target.log);
  if (target.kind === 'kafka') return buildKafka!(options, target, tls);
  const { connectNote } = chooseProxy(target, options.proxy, environment);
  const token = tokenOf(options);
  const address = target.addresses.map(formatAddress);
  const connect = () => ({ address, token: token(), tls: usesTls ? tls() : undefined });
  return new SidelogClientUpstream({ log: target.log, timeoutMs, connect, connectNote });
}

function checkSpoolStatus(
  { settings: { log, spool } }: ForwardOptions,
  all: readonly ForwardOptions[],
): void {
  if (spool?.status === undefined) return;
  const other = all.find(
    ({ settings }) => settings.log === log && (settings.spool?.status ?? spool.status) !== spool.status,
  );
  if (other === undefined) return;
  throw new RangeError(`forward ${other.settings.name} has the same log and another spoolStatus; choose one`);
}

function checkDeadLetters({ settings }: ForwardOptions, all: readonly ForwardOptions[]): void {
  const { name, deadLetterLog } = settings;
  const other = all.find((one) => one.settings.name !== name && one.settings.deadLetterLog === deadLetterLog);
  if (other === undefined) return;
  throw new RangeError(`forward ${other.settings.name} has the same deadLetterLog; give each its own`);
}

/**
 * Throws RangeError if forwards that target this node form a loop. A loop through another name for this node
 * is detected only when the forward sends.
 */
function checkLoop(first: ForwardOptions, all: readonly ForwardOptions[], settings: Settings): void {
  const { log, deadLetterLog } = first.settings;
  const leadsBack = (start: string | null, ways: (next: ForwardOptions) => (string | null)[]): boolean => {
    const reached = new Set([start]);
    for (const from of reached) {
      for (const to of all.filter((next) => next.settings.log === from).flatMap(ways)) reached.add(to);
    }
    return reached.has(log);
  };
  if (leadsBack(ownLogOf(first, settings), (next) => [ownLogOf(next, settings)])) {
    throw new RangeError(`its target leads back to log ${log} of this node; choose another target`);
  }
  if (leadsBack(deadLetterLog, (next) => [ownLogOf(next, settings), next.settings.deadLetterLog])) {
    const problem = `its dead letters in ${deadLetterLog} would come back to log ${log} and circulate forever`;
    throw new RangeError(`${problem}; choose another deadLetterLog`);
  }
}

/** Returns the local log that a forward appends to, or null if the target is not a log on this node. */
function ownLogOf({ target }: ForwardOptions, settings: Settings): string | null {
  if (target.kind === 'local') return target.log;
  if (!target.addresses.some((address) => isOwn(address, settings))) return null;
  if (target.kind === 'kafka') return target.topic;
  if (target.kind !== 'http') return target.log;
  return /^\/v1\/(?:spool|stream|logs)\/([^/]+)/.exec(target.url.pathname)?.[1] ?? null;
}

function isOwn({ host, port }: Address, { listen, advertise }: Settings): boolean {
  if (host === advertise?.host && port === advertise.port) return true;
  const plain = (name: string): string => (name === 'localhost' ? '127.0.0.1' : name);
  const listensEverywhere = ['0.0.0.0', '::'].includes(listen.host);
  return (
    port === listen.port && (plain(host) === plain(listen.host) || (listensEverywhere && isLoopback(host)))
  );
}
