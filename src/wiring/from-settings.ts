// What the settings mean for the parts of a sidecar: the node, a session of the protocol, and requests over HTTP.
import { HostNames } from '../access/host-names.ts';
import type { OwnCertificate } from '../access/host-names.ts';
import type { Settings } from '../start/config.ts';
import type { HttpPorts } from '../http/handler.ts';
import type { NodeIdentity } from '../node/identity.ts';
import { memoryPlanOf } from '../start/memory-limit.ts';
import { Quotas } from '../serve/quotas.ts';
import { type Transport, transportOf } from '../tls/transport.ts';
import { formatAddress } from '../text/units.ts';
import { ErrorCode } from '../wire/errors.ts';
import { SUBSCRIPTIONS_DEFAULT, WAITS_DEFAULT } from '../wire/limits.ts';
import type { SessionConfig } from '../wire/session/ports.ts';

declare const __SIDELOG_VERSION__: string;

/** Threads that stay free of syncs, for cold reads. */
export const POOL_RESERVED = 2;

/** What a session must know about its connection. `refuse` is the code to refuse it with, or 0. */
export function sessionConfig(
  settings: Settings, node: { nodeName: string; clusterId: Buffer }, transport: Transport, refuse: ErrorCode | 0,
): SessionConfig {
  const refusal = needsTls(settings, transport) ? ErrorCode.TLS_REQUIRED : refuse;
  return {
    nodeName: node.nodeName,
    clusterId: node.clusterId,
    serverVersion: `sidelog/${__SIDELOG_VERSION__}`,
    maxFrame: settings.maxFrame,
    maxBatch: settings.maxBatch,
    maxInflight: settings.maxInflight,
    maxWaits: WAITS_DEFAULT,
    maxSubscriptions: SUBSCRIPTIONS_DEFAULT,
    idleMs: settings.idle,
    authRequired: false,
    authMechs: [],
    authenticate: () => null,
    loopback: transport.local,
    random: Math.random,
    graceMs: settings.shutdownGrace,
    ...(refusal === 0 ? {} : { refuse: refusal }),
  };
}

/** What the node is told. The number of threads is that of libuv's pool. */
export function nodeConfig(settings: Settings, identity: NodeIdentity, threadPool: number, openLogsLimit: number) {
  return {
    nodeName: settings.nodeName,
    nodeId: Buffer.from(identity.nodeId, 'hex'),
    clusterId: Buffer.from(identity.clusterId, 'hex'),
    address: formatAddress(settings.advertise ?? settings.listen),
    kafkaBroker: settings.kafka && settings.kafkaBrokers === 'cluster'
      ? { address: settings.kafkaAdvertise && formatAddress(settings.kafkaAdvertise) }
      : null,
    zone: settings.zone ?? '',
    version: __SIDELOG_VERSION__,
    maxBatchBytes: settings.maxBatch,
    segmentBytes: settings.segmentBytes,
    logsMax: settings.maxLogs,
    idempotencyKeysMax: settings.maxIdempotencyKeys,
    openLogsLimit,
    memoryLimitBytes: settings.writeBuffer,
    memoryPlan: memoryPlanOf(settings),
    catchUpRate: settings.catchUpRate,
    trashKeepMs: settings.trashAfter,
    plan: { deadServerAfterMs: settings.deadServerAfter },
    hasPolicy: settings.policy !== null,
    reserveBytes: settings.reserve ?? -1,
    syncsMax: Math.max(1, threadPool - POOL_RESERVED),
    foundsWithOthers: identity.fresh && (settings.bootstrapExpect ?? 1) > 1,
    createDefault: identity.fresh,
    incarnation: identity.startCount,
    joined: identity.joined,
    past: identity,
    foundedMs: identity.fresh ? identity.foundedMs : undefined,
    role: settings.noReplicas ? ('forwarder' as const) : ('server' as const),
  };
}

/** What each client may take; null = there are no limits. */
export function quotasOf({ clientRate: rate, clientConnections: connections, clientSubscriptions: subscriptions }: Settings): Quotas | null {
  if (rate === null && connections === null && subscriptions === null) return null;
  return new Quotas({ rate: rate ?? Infinity, connections: connections ?? Infinity, subscriptions: subscriptions ?? Infinity });
}

/** How HTTP requests are judged, for the pages given. */
export function httpPorts(
  settings: Settings,
  pages: Omit<HttpPorts, 'isTrustedTransport' | 'hosts' | 'origins' | 'open' | 'allowPlaintext'>,
  tls: OwnCertificate | null = null,
): HttpPorts {
  return {
    ...pages,
    isTrustedTransport: ({ socket }) => isTrusted(transportOf(socket)),
    hosts: new HostNames(settings, tls),
    origins: new Set(settings.httpOrigin.map((origin) => origin.toLowerCase())),
    open: settings.httpOpen,
    allowPlaintext: settings.allowPlaintext,
  };
}

const isTrusted = ({ encrypted, local }: Transport): boolean => encrypted || local;

/** Whether a client must be refused because it sends plaintext from another host. */
export function needsTls({ allowPlaintext }: Settings, transport: Transport): boolean {
  return !isTrusted(transport) && !allowPlaintext;
}
