// The time before a node belongs to a cluster. It listens, so that other nodes can ask it, and asks them, as
// node/cluster/joining.ts decides. Clients are refused meanwhile, because what they stored here would not be in the
// cluster; probes are answered.
import { randomBytes } from 'node:crypto';
import type { Server as HttpServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeFacts } from '../catalog/types.ts';
import { SettingError } from '../start/config.ts';
import { connectionsMaxOf } from '../start/memory-limit.ts';
import type { Settings } from '../start/config.ts';
import type { LogFields, Logger, LogLevel } from '../text/logger.ts';
import { Joining } from '../node/cluster/joining.ts';
import type { NodeIdentity } from '../node/identity.ts';
import { findKeptLog, forgetEmptyDefault } from '../node/kept-logs.ts';
import { NOBODY } from '../peers/proof.ts';
import { Peers } from '../peers/peers.ts';
import { channelOf, dialer, needsCertificate } from './peering.ts';
import type { PeerTrust } from './peering.ts';
import type { OwnedDisk } from '../segment/lock/ownership.ts';
import { sourceFilter } from '../start/private-network.ts';
import { listenError } from '../start/start-checks.ts';
import { resolveAddress } from '../tls/dial.ts';
import { Listener } from '../tls/listener.ts';
import type { Turn } from '../tls/turn.ts';
import { formatAddress } from '../text/units.ts';
import type { Address } from '../text/units.ts';
import { ErrorCode } from '../wire/errors.ts';
import { Session } from '../wire/session/session.ts';
import type { SessionConfig } from '../wire/session/ports.ts';

const TICK_MS = 50;

export interface JoiningOptions {
  readonly settings: Settings;
  readonly logger: Logger;
  readonly trust: PeerTrust;
  readonly disk: OwnedDisk;
  readonly identity: NodeIdentity;
  readonly turn: Turn;
  readonly http: HttpServer;
  readonly node: NodeFacts;
  readonly session: (refuse: ErrorCode) => SessionConfig;
  monotonicMs(): number;
  /** What the node waits for, for status pages. */
  isMissing(what: string): void;
}

export interface Joined {
  readonly identity: NodeIdentity;
  /** Where the node listened, so that it goes on there. */
  readonly address: Address;
}

/** Resolves when the node belongs to a cluster, and that is on disk. Rejects with SettingError, with DiskError, or when it cannot listen. */
export async function joinCluster(options: JoiningOptions): Promise<Joined> {
  const keptLog = await findKeptLog(options.disk, () => new Promise((resolve) => setImmediate(resolve)));
  const room = new WaitingRoom(options, keptLog);
  await room.open();
  try {
    return { identity: await room.wait(), address: room.address };
  } finally {
    room.close();
  }
}

class WaitingRoom {
  address: Address;
  readonly #options: JoiningOptions;
  readonly #joining: Joining;
  readonly #peers: Peers;
  readonly #listener: Listener;
  #ticking: NodeJS.Timeout | undefined;

  constructor(options: JoiningOptions, keptLog: string) {
    const { settings, identity, disk, node, logger, monotonicMs, isMissing } = options;
    this.#options = options;
    this.address = settings.listen;
    this.#joining = new Joining({
      disk, identity, monotonicMs, wallMs: Date.now, isMissing, expect: settings.bootstrapExpect ?? (settings.join.length > 0 ? 0 : 1),
      addresses: async () => (await Promise.all(settings.join.map(resolveAddress))).flat(),
      self: () => ({ ...node, address: formatAddress(settings.advertise ?? this.address) }),
      hasLogs: keptLog !== '',
      hasPolicy: settings.policy !== null,
      forgetLogs: () => prepareJoin(disk, settings, keptLog),
      newId: () => randomBytes(16).toString('hex'),
      pause: (ms) => sleep(ms),
      ask: (address, question, timeoutMs) => this.#peers.askAt(address, question, timeoutMs),
      logEvent: (level: LogLevel, event: string, fields?: LogFields) => logger.log(level, event, fields),
    });
    this.#peers = this.#createPeers();
    this.#listener = this.#createListener();
  }

  #createPeers(): Peers {
    const { settings, trust, logger, turn, identity } = this.#options;
    const introduction = { name: settings.nodeName, starts: identity.starts };
    return new Peers({ clusterId: NOBODY, nodeId: identity.nodeId, introduction, secret: trust.secret, needsCertificate: needsCertificate(trust), heartbeatMs: TICK_MS }, {
      sought: () => this.#joining.sought(),
      random: Math.random,
      randomBytes,
      dial: dialer(trust, turn, (connection) => channelOf(trust, connection)),
      receive: () => {},
      reset: () => {},
      wallMs: Date.now,
      load: () => ({ freeBytes: 0, leads: 0 }),
      overfull: () => false,
      answer: (_from, _topic, question) => this.#joining.answer(question),
      logEvent: (level, event, fields) => logger.log(level, event, fields),
    });
  }

  #createListener(): Listener {
    const { settings, trust, turn, http, session, monotonicMs, logger } = this.#options;
    const options = { address: settings.listen, unixSocket: null, tls: trust.tls?.value ?? null, connectionsMax: connectionsMaxOf(settings) };
    return new Listener(options, {
      turn, monotonicMs, http,
      createSession: (host, _transport, _refuse, sinceMs) => {
        const config = session(ErrorCode.OVERLOADED);
        config.takePeer = (plane, rest) => host.handOver(this.#peers.accept(plane, host, channelOf(trust, host)), rest);
        return new Session(config, NO_SERVICE, host, { name: '', mechanism: 'anonymous', admin: false }, sinceMs);
      },
      acceptsSource: sourceFilter(settings, logger),
      acceptFailed: (error) => logger.log('warn', 'connection not accepted', { reason: error.message }),
    });
  }

  async open(): Promise<void> {
    const { settings, monotonicMs, logger } = this.#options;
    try {
      this.address = await this.#listener.start();
    } catch (error) {
      throw listenError(settings, error as NodeJS.ErrnoException);
    }
    if (settings.join.length > 0) logger.log('info', 'waiting for a cluster', { address: formatAddress(this.address), join: settings.join.join(',') });
    const { tls } = this.#options.trust;
    if (tls !== null) tls.onChange = (files) => this.#listener.renewTls(files);
    this.#ticking = setInterval(() => {
      const nowMs = monotonicMs();
      tls?.tick(nowMs);
      this.#listener.tick(nowMs);
      this.#peers.tick(nowMs);
    }, TICK_MS);
  }

  close(): void {
    clearInterval(this.#ticking);
    this.#peers.close();
    this.#listener.close();
  }

  wait(): Promise<NodeIdentity> {
    return this.#joining.wait();
  }
}

/** Rejects with SettingError when the directory has more than an empty `default`. */
async function prepareJoin(disk: OwnedDisk, { dataDir }: Settings, keptLog: string): Promise<void> {
  if (keptLog !== '') {
    throw new SettingError(
      `--data-dir ${dataDir} has logs (${keptLog}), which would not be part of the cluster that --join names: ` +
      'join it with a new --data-dir. To begin a cluster with these logs instead, stop the other nodes, and start ' +
      'them with empty directories and the same --bootstrap-expect as this one',
    );
  }
  await forgetEmptyDefault(disk);
}

/** No client gets as far as this. */
const NO_SERVICE = {
  produce: () => {}, request: () => {}, credit: () => {}, cancel: () => {}, drained: () => {}, goingAway: () => {}, closed: () => {},
};
