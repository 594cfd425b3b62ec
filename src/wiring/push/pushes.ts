// Builds a node's pushes from its settings. URLs and secrets come from nowhere else, so no client can aim the
// server at an address.
//
// Each push talks to its own node as a client, over an in-memory connection. It needs no port or credentials,
// and the leases of a node that crashes end early, like those of any worker that disconnects.
import type { Socket } from 'node:net';
import { Link } from '../../client/connection/link.ts';
import { HttpEndpoint } from '../../features/push/http-endpoint.ts';
import { PushMemory } from '../../features/push/memory.ts';
import { Push, type PushSettings } from '../../features/push/push.ts';
import type { PushStatus } from '../../features/push/status.ts';
import { SERVER_IDENTITY } from '../../serve/permissions/policy.ts';
import type { NodeService } from '../../serve/service.ts';
import { mayReadRecords } from '../../serve/permissions/sources.ts';
import { SettingError, type Settings } from '../../start/config.ts';
import { httpRouteOf } from '../../start/forwards/credentials.ts';
import { checkedPush } from '../../start/push/options.ts';
import type { Logger } from '../../text/logger.ts';
import { Connection } from '../../tls/connection.ts';
import type { Turn } from '../../tls/turn.ts';
import { WORKER_NAME_SIZE_MAX } from '../../wire/groups/groups.ts';
import { ID_SIZE, IDLE_NEVER } from '../../wire/limits.ts';
import type { Identity } from '../../wire/session/ports.ts';
import { Session } from '../../wire/session/session.ts';
import { sessionConfig } from '../from-settings.ts';
import { socketPair } from './memory-socket.ts';

/** The part of the shutdown grace in which open requests may finish. */
const REQUESTS_SHARE = 0.5;
/** The pattern with which a policy grants a permission on all logs. */
const EVERY_LOG = '*';

interface PushHost {
  readonly service: NodeService;
  readonly turn: Turn;
  readonly logger: Logger;
  readonly node: { readonly nodeName: string; readonly clusterId: Buffer };
}

export class Pushes {
  readonly #settings: Settings;
  readonly #configured: readonly { settings: PushSettings; endpoint: HttpEndpoint }[];
  #pushes: readonly Push[] = [];

  /** Checks the settings and reads the files that they name. Throws SettingError. */
  constructor(settings: Settings) {
    this.#settings = settings;
    this.#configured = settings.push.map(checkedPush).map((options) => {
      const { target, contentType, keptHeaders } = options;
      try {
        const route = httpRouteOf(options, target, process.env);
        return {
          settings: options.settings,
          endpoint: new HttpEndpoint({ ...route, contentType, keptHeaders }),
        };
      } catch (error) {
        throw error instanceof RangeError ? new SettingError(`${options.source}: ${error.message}`) : error;
      }
    });
  }

  get openRequests(): number {
    return this.#pushes.reduce((sum, push) => sum + push.openRequests, 0);
  }

  status(): PushStatus[] {
    return this.#pushes.map((push) => push.status);
  }

  /** Adds the response bodies to the errors in `all`, which is from `status`, where the identity may read jobs. */
  withFullErrors(all: readonly PushStatus[], identity: Identity, { parts }: NodeService): PushStatus[] {
    return all.map((status, i) => {
      const replica = parts.directory.find(status.log)?.here?.replica;
      // Without a replica, this node cannot tell whether the log holds dead letters of other logs.
      const mayRead = replica
        ? mayReadRecords(parts.policy, identity, replica)
        : parts.policy.allows(identity, 'read', EVERY_LOG);
      return mayRead ? { ...status, lastError: this.#pushes[i]!.fullError } : status;
    });
  }

  /** Resolves when each push has tried once to create its log and group. */
  async begin(host: PushHost): Promise<void> {
    const { nodeName, shutdownGrace } = this.#settings;
    const { memoryBudget } = host.service.parts.context;
    const memory = new PushMemory(memoryBudget);
    memoryBudget.addHolder('pushes', memory);
    const common = {
      memory,
      workerName: `push@${nodeName}`.slice(0, WORKER_NAME_SIZE_MAX),
      shutdownTimeoutMs: Math.floor(shutdownGrace * REQUESTS_SHARE),
      logEvent: host.logger.log.bind(host.logger),
    };
    this.#pushes = this.#configured.map(
      ({ settings, endpoint }) =>
        new Push(settings, { ...common, endpoint, link: linkOver(() => this.#connect(host)) }),
    );
    await Promise.all(this.#pushes.map((push) => push.begin()));
  }

  /** A paused push sends no further jobs, and a request that breaks uses no attempt. */
  setPaused(isPaused: boolean): void {
    for (const push of this.#pushes) push.isPaused = isPaused;
  }

  /** Makes each push check now whether its endpoint still accepts connections. */
  probe(): void {
    for (const push of this.#pushes) void push.probe();
  }

  /** Stops claiming. Resolves when the open requests have ended and their jobs are settled. */
  async finish(): Promise<void> {
    await Promise.all(this.#pushes.map((push) => push.finish()));
  }

  close(): void {
    for (const push of this.#pushes) push.close();
  }

  #connect({ service, turn, node }: PushHost): Socket {
    const [clientEnd, serverEnd] = socketPair();
    const monotonicMs = (): number => performance.now();
    const connection = new Connection(serverEnd, false, { turn, monotonicMs, closed: () => undefined });
    const config = sessionConfig(this.#settings, node, { encrypted: false, local: true }, 0);
    const neverIdle = { ...config, idleMs: IDLE_NEVER };
    connection.start(new Session(neverIdle, service, connection, SERVER_IDENTITY, monotonicMs()));
    return clientEnd;
  }
}

/** A client connection over the sockets that `open` returns. */
export function linkOver(open: () => Socket, random = Math.random): Link {
  return new Link({
    targets: [{ kind: 'memory', path: 'this node', open }],
    tls: undefined,
    machine: { name: 'sidelog-push', clusterId: Buffer.alloc(ID_SIZE), token: undefined, random },
    connectTimeoutMs: 10_000,
    backoffMinMs: 25,
    backoffMaxMs: 2_000,
    random,
    onState: undefined,
  });
}
