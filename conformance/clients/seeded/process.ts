// One client process of a seeded run. Each process has its own addresses for the shared logs, so the model knows which
// process has opened a connection.
import type { Adapter } from '../adapter.ts';

export class ClientProcess {
  readonly adapter: Adapter;
  readonly token: string | undefined;
  readonly usesTls: boolean;
  /** The nodes whose addresses the client is given. */
  readonly seedNodes: readonly string[];
  /** Includes a node that the client can learn of only from a leader hint. */
  readonly nodes: readonly string[];
  readonly stoppedNodes = new Set<string>();
  isAlive = true;

  constructor(adapter: Adapter, nodes: readonly string[], token: string | undefined, usesTls: boolean) {
    this.adapter = adapter;
    this.nodes = nodes;
    this.seedNodes = nodes.slice(0, -1);
    this.token = token;
    this.usesTls = usesTls;
  }

  /** The address that the client sees. With TLS, it has the name in the certificate. */
  addressOf(node: string): string {
    return this.usesTls ? node.replace('127.0.0.1', 'localhost') : node;
  }

  /** The client must keep one working address. */
  canLose(node: string): boolean {
    return this.seedNodes.some((other) => other !== node && !this.stoppedNodes.has(other));
  }
}
