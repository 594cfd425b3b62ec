// The catalog: which nodes and logs a cluster has, and where the replicas of each log should be. It is the state machine
// of the log `$cluster`, of which every node has a replica. No clock, no random numbers, no knowledge of who is alive:
// a command brings what it needs.
//
// Invariants: the same commands, with the same indexes and times, give the same `encode()` on every node. A name belongs
// to at most one log, and no uid or replica id is used twice (I14).
import { KAFKA_GROUPS_LOG } from '../wire/hidden-logs.ts';
import { StateError } from '../replica/control.ts';
import { unreachable } from '../wire/assert.ts';
import { topicOfFirstPartition } from '../wire/partitions.ts';
import { setBroker } from './broker-rules.ts';
import { decodeCommand, outdated } from './commands.ts';
import type { Command, Outcome } from './commands.ts';
import { FieldProblem, Fields, readLog, readNode } from './fields.ts';
import * as logs from './log-rules.ts';
import * as nodes from './node-rules.ts';
import { CLUSTER_LOG, holdsName } from './types.ts';
import type { CatalogLog, CatalogNode, Id } from './types.ts';

const FORMAT = 1;

export class Catalog {
  /** "" until the catalog is founded. */
  clusterId: Id = '';
  /** The uid of `$cluster`. */
  logUid: Id = '';
  /** No node writes entries, snapshots or peer messages of a newer version than this. It comes from commands alone, never from this build. */
  activeVersion = 1;
  /** The founder's own logs are still being entered. */
  isAdopting = false;
  /** In the order in which they joined. */
  readonly nodes = new Map<Id, CatalogNode>();
  readonly logs = new Map<Id, CatalogLog>();
  /** Rises with every change, on this node only: for whoever remembers something from here. */
  version = 0;
  readonly #names = new Map<string, Id>();
  /** Kept up with each change, because every new log asks for it. */
  readonly #replicaCounts = new Map<Id, number>();

  /**
   * Applies the command of entry `index`, whose append_time is `timeMs`.
   * @throws StateError UNKNOWN_CONTROL or BAD_CONTROL, before anything has changed: the replica must stop
   */
  apply(bytes: Buffer, index: number, timeMs: number): Outcome {
    const command = decodeCommand(bytes);
    if (this.clusterId === '' && command.kind !== 'found') return outdated('it has no catalog yet');
    const outcome = this.#apply(command, index, timeMs);
    if (outcome.ok) this.version++;
    return outcome;
  }

  #apply(command: Command, index: number, timeMs: number): Outcome {
    switch (command.kind) {
      case 'found': return nodes.found(this, command, index, timeMs);
      case 'addNode': return nodes.addNode(this, command, index);
      case 'setNode': return nodes.setNode(this, command, index);
      case 'setBroker': return setBroker(this, command);
      case 'replaceNode': return nodes.replaceNode(this, command);
      case 'removeNode': return nodes.removeNode(this, command, index);
      case 'forgetNode': return nodes.forgetNode(this, command);
      case 'upgrade': return nodes.upgrade(this, command);
      case 'adopt': return logs.adopt(this, command, index);
      case 'createLog': return logs.createLog(this, command, index, timeMs);
      case 'live': return logs.live(this, command);
      case 'withdraw': return logs.withdraw(this, command, index, timeMs);
      case 'alterLog': return logs.alterLog(this, command);
      case 'deleteLog': return logs.deleteLog(this, command, timeMs);
      case 'sealed': return logs.sealed(this, command, timeMs);
      case 'purge': return logs.purge(this, command);
      case 'filesGone': return logs.filesGone(this, command);
      case 'undelete': return logs.undelete(this, command, index, timeMs);
      case 'recoverLog': return logs.recoverLog(this, command, index, timeMs);
      case 'replaceHead': return logs.replaceHead(this, command, index, timeMs);
      case 'configured': return logs.configured(this, command);
      case 'renew': return logs.renew(this, command, index);
      case 'setMembers': return logs.setMembers(this, command, index);
      default: return unreachable(command);
    }
  }

  /** The log that has this name now, founding or deleting ones too. A grown log has two names. */
  named(name: string): CatalogLog | null {
    const uid = this.#names.get(name);
    if (uid !== undefined) return this.logs.get(uid) ?? null;
    const head = this.logs.get(this.#names.get(topicOfFirstPartition(name) ?? '') ?? '');
    return head?.settings.isGrown ? head : null;
  }

  /** How many names are taken, that of `$cluster` left out. */
  get namesTaken(): number {
    return this.#names.size - 1;
  }

  /**
   * How many of the taken names do not count toward --max-logs. The leader adds them to the limit in its command, so
   * that the nodes of every release reach the same result.
   */
  get exemptNames(): number {
    return Number(this.#names.has(KAFKA_GROUPS_LOG));
  }

  /** How many replicas each node is to hold, `$cluster` left out. Nodes without any are not in it. */
  get replicaCounts(): ReadonlyMap<Id, number> {
    return this.#replicaCounts;
  }

  /** The highest version that the build of any node understands. */
  get newestVersion(): number {
    return Math.max(this.activeVersion, ...[...this.nodes.values()].map((node) => (node.standing === 'removed' ? 0 : node.activeVersionMax)));
  }

  /** The log `$cluster` itself. */
  get own(): CatalogLog {
    return this.logs.get(this.logUid)!;
  }

  /** The node that has this name now. */
  nodeNamed(name: string): CatalogNode | null {
    let found: CatalogNode | null = null;
    for (const node of this.nodes.values()) if (node.name === name && node.standing !== 'removed') found = node;
    return found;
  }

  // For the rules

  putLog(log: CatalogLog): CatalogLog {
    this.#count(this.logs.get(log.uid), -1);
    this.#count(log, 1);
    this.logs.set(log.uid, log);
    if (holdsName(log)) this.#names.set(log.name, log.uid);
    else if (this.#names.get(log.name) === log.uid) this.#names.delete(log.name);
    return log;
  }

  /** Forgets a log that no node has files of. */
  dropLog(uid: Id): void {
    this.#count(this.logs.get(uid), -1);
    this.logs.delete(uid);
  }

  #count(log: CatalogLog | undefined, change: number): void {
    if (log === undefined || log.name === CLUSTER_LOG || !holdsName(log)) return;
    for (const { nodeId } of log.members) {
      const count = (this.#replicaCounts.get(nodeId) ?? 0) + change;
      if (count === 0) this.#replicaCounts.delete(nodeId);
      else this.#replicaCounts.set(nodeId, count);
    }
  }

  // As bytes, in snapshots of `$cluster`

  encode(): Buffer {
    const { clusterId, logUid, activeVersion, isAdopting } = this;
    const image = { format: FORMAT, clusterId, logUid, activeVersion, isAdopting, nodes: [...this.nodes.values()], logs: [...this.logs.values()] };
    return Buffer.from(JSON.stringify(image));
  }

  /** Takes the state that `encode` has written. @throws StateError BAD_SNAPSHOT, and then nothing has changed */
  restore(image: Buffer): void {
    const { fields, nodeList, logList } = readImage(image);
    this.clusterId = fields.text('clusterId');
    this.logUid = fields.text('logUid');
    this.activeVersion = fields.count('activeVersion');
    this.isAdopting = fields.flag('isAdopting');
    this.nodes.clear();
    this.logs.clear();
    this.#names.clear();
    this.#replicaCounts.clear();
    for (const node of nodeList) this.nodes.set(node.nodeId, node);
    for (const log of logList) this.putLog(log);
    this.version++;
  }

  static decode(image: Buffer): Catalog {
    const catalog = new Catalog();
    catalog.restore(image);
    return catalog;
  }
}

function readImage(image: Buffer): { fields: Fields; nodeList: CatalogNode[]; logList: CatalogLog[] } {
  try {
    const fields = new Fields(JSON.parse(image.toString('utf8')));
    if (fields.count('format') !== FORMAT) throw new FieldProblem('a newer version wrote it');
    for (const name of ['clusterId', 'logUid']) fields.text(name);
    fields.count('activeVersion');
    fields.flag('isAdopting');
    return { fields, nodeList: fields.list('nodes', readNode), logList: fields.list('logs', readLog) };
  } catch (error) {
    if (!(error instanceof FieldProblem) && !(error instanceof SyntaxError)) throw error;
    throw new StateError('BAD_SNAPSHOT', `the catalog in the snapshot cannot be read: ${error.message}`, { cause: error });
  }
}
