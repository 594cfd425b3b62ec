// The commands that change the catalog, and their bytes: one JSON object in a control entry of `$cluster`.
//
// A command carries what its sender knew (who is dead, where there is room), never how the catalog should look. It is
// judged when it is applied, on every node alike. A kind or a rule that is added needs a higher `activeVersion`, because
// a replica that does not know a kind has to stop.
import { StateError } from '../replica/control.ts';
import type { LogFigures, LogSettings, SettingsChange } from '../replica/settings.ts';
import { ErrorCode } from '../wire/errors.ts';
import type { ErrorOptions } from '../wire/errors.ts';
import { Fields, FieldProblem, readDeclaredChange, readFigures, readNodeFacts, readSettings } from './fields.ts';
import type { CatalogLog, Id, NodeFacts } from './types.ts';

/** A replica as it is asked for; `replicaId` 0 = a new one. */
export interface MemberWish {
  readonly nodeId: Id;
  readonly votes: boolean;
  readonly replicaId: number;
}

/** A log that was there before the catalog. */
export interface AdoptedLog {
  readonly uid: Id;
  readonly name: string;
  readonly createdMs: number;
  readonly settings: LogSettings;
  readonly replicaId: number;
  /** Null unless it is in the trash. */
  readonly deletion: { readonly deletedMs: number; readonly keepMs: number; readonly figures: LogFigures | null } | null;
}

export interface Anew {
  readonly uid: Id;
  readonly members: readonly MemberWish[];
  /** The replica in the trash, when a log is being restored; else 0. */
  readonly sourceReplicaId: number;
}

export interface Commands {
  /** The first one: begins the catalog with one node, whose replica 1 of `$cluster` votes alone. */
  found: { readonly clusterId: Id; readonly logUid: Id; readonly node: NodeFacts };
  /** Enters the logs that the founder had by itself, up to 1000 at once. No log is created before the last part. */
  adopt: { readonly nodeId: Id; readonly logs: readonly AdoptedLog[]; readonly isLast: boolean };
  /** `replaces`: the dead or emptied node that has the newcomer's name; null = none. */
  addNode: { readonly node: NodeFacts; readonly replaces: Id | null };
  /** What a node says of itself at each start, and when it leaves. */
  setNode: { readonly node: NodeFacts; readonly isLeaving: boolean };
  /** Registers a node's address for Kafka's clients, or withdraws it with null. Needs active version 8. */
  setBroker: { readonly nodeId: Id; readonly address: string | null };
  /** A node was dead for long, or is back. `generation` is the one that the sender saw. */
  replaceNode: { readonly nodeId: Id; readonly generation: number; readonly isReplaced: boolean };
  /**
   * Takes a node out of every wish. `dead`: the nodes that are not alive. `force` ends quorums if it has to, and
   * `acceptOneCopy` lets a log go down to its last copy.
   */
  removeNode: { readonly nodeId: Id; readonly dead: readonly Id[]; readonly force: boolean; readonly acceptOneCopy: boolean };
  /** Ends a removal, when no log names the node any more. */
  forgetNode: { readonly nodeId: Id };
  /** `logsMax`: how many names may be taken. */
  createLog: {
    readonly uid: Id; readonly name: string; readonly settings: LogSettings; readonly members: readonly MemberWish[]; readonly logsMax: number;
  };
  /** The first leader of a log leads. It acks nothing before this is applied. */
  live: { readonly uid: Id };
  /** Ends a founding that does not get on; `anew` begins it again. */
  withdraw: { readonly uid: Id; readonly anew: Anew | null };
  alterLog: { readonly uid: Id; readonly change: SettingsChange };
  /** `force`: without the seal of a leader, so nobody knows where the log ends. */
  deleteLog: { readonly uid: Id; readonly force: boolean; readonly keepMs: number };
  /** The seal is committed, and these replicas hold it. */
  sealed: { readonly uid: Id; readonly sealedBy: readonly number[]; readonly figures: LogFigures; readonly keepMs: number };
  /** Removes a log from the trash for ever. */
  purge: { readonly uid: Id };
  /**
   * The files of these replicas are gone. For a replica on a removed node the leader of its log says so, once a committed
   * configuration proves that it does not count.
   */
  filesGone: { readonly replicas: readonly { readonly uid: Id; readonly replicaId: number }[] };
  /** Restores the log `uid` as `newUid`, from a replica that holds its seal. */
  undelete: { readonly uid: Id; readonly newUid: Id; readonly name: string; readonly replicaId: number; readonly logsMax: number };
  /**
   * Ends a log that cannot elect a leader, and continues it as `newUid` from that replica. With `replicaId` 0 the log
   * is only deleted. Needs active version 8.
   */
  recoverLog: { readonly uid: Id; readonly newUid: Id; readonly replicaId: number };
  /**
   * Ends a grown log that has no usable replica, and gives its topic the empty head `newUid`. The log ends as with
   * `recoverLog` if `isRecovered` is set, and otherwise as with a forced `deleteLog`. Needs active version 8.
   */
  replaceHead: {
    readonly uid: Id; readonly newUid: Id; readonly members: readonly MemberWish[];
    readonly isRecovered: boolean; readonly keepMs: number;
  };
  /** A replica has lost what it promised. Its node asks for a new one in its place. */
  renew: { readonly uid: Id; readonly replicaId: number };
  /** A new wish, computed from the one of `generation`. */
  setMembers: { readonly uid: Id; readonly generation: number; readonly members: readonly MemberWish[]; readonly force: boolean };
  /** The leader of a log tells who votes there by the committed configuration of entry `index`. */
  configured: { readonly uid: Id; readonly index: number; readonly voters: readonly number[] };
  upgrade: { readonly activeVersion: number };
}

export type CommandKind = keyof Commands;
export type Command = { [K in CommandKind]: { readonly kind: K } & Commands[K] }[CommandKind];

/** What became of a command: the log that it was about, as it is now, or why it had no effect. */
export type Outcome = { readonly ok: true; readonly log: CatalogLog | null } | Refusal;

/** An error of the protocol (docs/protocol.md §11), for whoever asked for the change. */
export interface Refusal {
  readonly ok: false;
  readonly code: ErrorCode;
  readonly options: ErrorOptions;
}

export function done(log: CatalogLog | null = null): Outcome {
  return { ok: true, log };
}

export function refuse(code: ErrorCode, options: ErrorOptions = {}): Refusal {
  return { ok: false, code, options };
}

/** The catalog is no longer as the sender knew it. It may compute the command again. */
export function outdated(message: string): Refusal {
  return refuse(ErrorCode.NO_LEADER, { message: `the cluster has changed meanwhile: ${message}` });
}

export function encodeCommand(command: Command): Buffer {
  return Buffer.from(JSON.stringify(command));
}

/** @throws StateError UNKNOWN_CONTROL when a newer version wrote it, BAD_CONTROL when it is broken */
export function decodeCommand(bytes: Buffer): Command {
  try {
    const fields = new Fields(JSON.parse(bytes.toString('utf8')));
    const kind = fields.text('kind');
    if (!Object.hasOwn(READERS, kind)) throw new StateError('UNKNOWN_CONTROL', `the catalog has a command "${kind}": a newer version wrote it`);
    return { kind, ...READERS[kind as CommandKind](fields) } as Command;
  } catch (error) {
    if (error instanceof FieldProblem || error instanceof SyntaxError) {
      throw new StateError('BAD_CONTROL', `a command of the catalog is broken: ${error.message}`, { cause: error });
    }
    throw error;
  }
}

const READERS: { readonly [K in CommandKind]: (f: Fields) => Commands[K] } = {
  found: (f) => ({ clusterId: f.id('clusterId'), logUid: f.id('logUid'), node: f.one('node', readNodeFacts) }),
  adopt: (f) => ({ nodeId: f.id('nodeId'), logs: f.list('logs', readAdopted), isLast: f.flag('isLast') }),
  addNode: (f) => ({ node: f.one('node', readNodeFacts), replaces: f.idOrNull('replaces') }),
  setNode: (f) => ({ node: f.one('node', readNodeFacts), isLeaving: f.flag('isLeaving') }),
  setBroker: (f) => ({ nodeId: f.id('nodeId'), address: f.textOrNull('address') }),
  replaceNode: (f) => ({ nodeId: f.id('nodeId'), generation: f.count('generation'), isReplaced: f.flag('isReplaced') }),
  removeNode: (f) => ({ nodeId: f.id('nodeId'), dead: f.ids('dead'), force: f.flag('force'), acceptOneCopy: f.flag('acceptOneCopy') }),
  forgetNode: (f) => ({ nodeId: f.id('nodeId') }),
  createLog: (f) => ({
    uid: f.id('uid'), name: f.text('name'), settings: f.one('settings', readSettings), members: f.list('members', readWish), logsMax: f.count('logsMax'),
  }),
  live: (f) => ({ uid: f.id('uid') }),
  withdraw: (f) => ({ uid: f.id('uid'), anew: f.oneOrNull('anew', readAnew) }),
  alterLog: (f) => ({ uid: f.id('uid'), change: f.one('change', readChange) }),
  deleteLog: (f) => ({ uid: f.id('uid'), force: f.flag('force'), keepMs: f.count('keepMs') }),
  sealed: (f) => ({ uid: f.id('uid'), sealedBy: f.counts('sealedBy'), figures: f.one('figures', readFigures), keepMs: f.count('keepMs') }),
  purge: (f) => ({ uid: f.id('uid') }),
  filesGone: (f) => ({ replicas: f.list('replicas', (r) => ({ uid: r.id('uid'), replicaId: r.count('replicaId') })) }),
  undelete: (f) => ({
    uid: f.id('uid'), newUid: f.id('newUid'), name: f.text('name'), replicaId: f.count('replicaId'), logsMax: f.count('logsMax'),
  }),
  recoverLog: (f) => ({ uid: f.id('uid'), newUid: f.id('newUid'), replicaId: f.count('replicaId') }),
  replaceHead: (f) => ({
    uid: f.id('uid'), newUid: f.id('newUid'), members: f.list('members', readWish),
    isRecovered: f.flag('isRecovered'), keepMs: f.count('keepMs'),
  }),
  renew: (f) => ({ uid: f.id('uid'), replicaId: f.count('replicaId') }),
  setMembers: (f) => ({ uid: f.id('uid'), generation: f.count('generation'), members: f.list('members', readWish), force: f.flag('force') }),
  configured: (f) => ({ uid: f.id('uid'), index: f.count('index'), voters: f.counts('voters') }),
  upgrade: (f) => ({ activeVersion: f.count('activeVersion') }),
};

function readWish(f: Fields): MemberWish {
  return { nodeId: f.id('nodeId'), votes: f.flag('votes'), replicaId: f.count('replicaId') };
}

function readAnew(f: Fields): Anew {
  return { uid: f.id('uid'), members: f.list('members', readWish), sourceReplicaId: f.count('sourceReplicaId') };
}

function readAdopted(f: Fields): AdoptedLog {
  return {
    uid: f.id('uid'), name: f.text('name'), createdMs: f.count('createdMs'), settings: f.one('settings', readSettings), replicaId: f.count('replicaId'),
    deletion: f.oneOrNull('deletion', (d) => ({
      deletedMs: d.count('deletedMs'), keepMs: d.count('keepMs'), figures: d.oneOrNull('figures', readFigures),
    })),
  };
}

function readChange(f: Fields): SettingsChange {
  return {
    retainBytes: f.countOrNone('retainBytes'), retainMs: f.countOrNone('retainMs'), replication: f.count('replication'),
    compressions: f.count('compressions'),
    ...(f.has('declared') && { declared: f.one('declared', readDeclaredChange) }),
    ...(f.has('partitions') && { partitions: f.one('partitions', readGrowth) }),
    ...(f.has('series') && { series: f.text('series') }),
  };
}

function readGrowth(f: Fields): SettingsChange['partitions'] {
  return { from: f.count('from'), to: f.count('to') };
}
