// Reads the catalog's JSON: fields of commands and of the image in a snapshot. What is read is built anew, field by field
// and in one order, so unknown fields stay out and equal states have equal bytes.
import type { LogFigures, LogSettings } from '../replica/settings.ts';
import type { ConfigValue, DeclaredChange, DeclaredTopic } from '../replica/declared-topic.ts';
import type { TopicFields } from '../wire/partitions.ts';
import type { CatalogBroker, CatalogLog, CatalogNode, Deletion, FormerMember, Id, Member, NodeFacts } from './types.ts';

/** A field is missing or has another type than it should. */
export class FieldProblem extends Error {
  override name = 'FieldProblem';
}

export class Fields {
  readonly #json: Readonly<Record<string, unknown>>;

  /** @throws FieldProblem, as all methods */
  constructor(value: unknown) {
    if (typeof value !== 'object' || value === null) throw new FieldProblem('not an object');
    this.#json = value as Record<string, unknown>;
  }

  text(name: string): string {
    const value = this.#json[name];
    return typeof value === 'string' ? value : this.#wrong(name);
  }

  id(name: string): Id {
    const value = this.#json[name];
    return typeof value === 'string' && /^[0-9a-f]{32}$/.test(value) ? value : this.#wrong(name);
  }

  has(name: string): boolean {
    return this.#json[name] !== undefined;
  }

  /** An integer from 0. */
  count(name: string): number {
    const value = this.#json[name];
    return Number.isSafeInteger(value) && (value as number) >= 0 ? (value as number) : this.#wrong(name);
  }

  /** An integer from −1, which means "none" or "as it is". */
  countOrNone(name: string): number {
    return this.#json[name] === -1 ? -1 : this.count(name);
  }

  flag(name: string): boolean {
    const value = this.#json[name];
    return typeof value === 'boolean' ? value : this.#wrong(name);
  }

  oneOf<T extends string>(name: string, ...values: readonly T[]): T {
    const value = this.#json[name] as T;
    return values.includes(value) ? value : this.#wrong(name);
  }

  one<T>(name: string, read: (fields: Fields) => T): T {
    return read(new Fields(this.#json[name]));
  }

  oneOrNull<T>(name: string, read: (fields: Fields) => T): T | null {
    return this.#json[name] === null ? null : this.one(name, read);
  }

  textOrNull(name: string): string | null {
    return this.#json[name] === null ? null : this.text(name);
  }

  idOrNull(name: string): Id | null {
    return this.#json[name] === null ? null : this.id(name);
  }

  list<T>(name: string, read: (fields: Fields) => T): T[] {
    const value = this.#json[name];
    return Array.isArray(value) ? value.map((one) => read(new Fields(one))) : this.#wrong(name);
  }

  counts(name: string): number[] {
    const value = this.#json[name];
    return Array.isArray(value) && value.every((one) => Number.isSafeInteger(one)) ? [...(value as number[])] : this.#wrong(name);
  }

  ids(name: string): Id[] {
    const value = this.#json[name];
    return Array.isArray(value) && value.every((one) => typeof one === 'string') ? [...(value as Id[])] : this.#wrong(name);
  }

  #wrong(name: string): never {
    throw new FieldProblem(`field ${name} is missing or wrong`);
  }
}

export function readNodeFacts(f: Fields): NodeFacts {
  return {
    nodeId: f.id('nodeId'), name: f.text('name'), address: f.text('address'), zone: f.text('zone'), version: f.text('version'),
    activeVersionMax: f.count('activeVersionMax'), role: f.oneOf('role', 'server', 'forwarder'),
    ...(f.has('replicasMax') && { replicasMax: f.count('replicasMax') }),
  };
}

export function readNode(f: Fields): CatalogNode {
  return {
    ...readNodeFacts(f), standing: f.oneOf('standing', 'member', 'leaving', 'replaced', 'removed'), generation: f.count('generation'),
    ...(f.has('broker') && { broker: f.one('broker', readBroker) }),
  };
}

function readBroker(f: Fields): CatalogBroker {
  return { id: f.count('id'), address: f.textOrNull('address') };
}

export function readSettings(f: Fields): LogSettings {
  return {
    durability: f.count('durability') as LogSettings['durability'], intervalMs: f.count('intervalMs'), replication: f.count('replication'),
    retainBytes: f.count('retainBytes'), retainMs: f.count('retainMs'), segmentBytes: f.count('segmentBytes'),
    compressions: f.count('compressions'), ...(f.has('declared') && { declared: f.one('declared', readDeclared) }),
    ...readTopicFields(f),
  };
}

function readDeclared(f: Fields): DeclaredTopic {
  return { replicas: f.count('replicas'), idSalt: f.count('idSalt'), configs: f.list('configs', readConfig) };
}

export function readDeclaredChange(f: Fields): DeclaredChange {
  return {
    ...(f.has('replicas') && { replicas: f.count('replicas') }),
    ...(f.has('idSalt') && { idSalt: f.count('idSalt') }),
    configs: f.list('configs', readConfig),
    removed: f.list('removed', (one) => ({ name: one.text('name') })),
  };
}

function readConfig(f: Fields): ConfigValue {
  return { name: f.text('name'), value: f.text('value') };
}

function readTopicFields(f: Fields): TopicFields {
  if (!f.has('series')) return {};
  const series = f.text('series');
  const grown = f.has('isGrown') && ({ isGrown: true } as const);
  if (f.has('partitionCount')) return { series, partitionCount: f.count('partitionCount'), ...grown };
  return { series, partition: f.count('partition') };
}

export function readFigures(f: Fields): LogFigures {
  return {
    logStart: f.count('logStart'), committedEnd: f.count('committedEnd'), fence: f.count('fence'), bytes: f.count('bytes'), term: f.count('term'),
  };
}

function readMember(f: Fields): Member {
  return { replicaId: f.count('replicaId'), nodeId: f.id('nodeId'), votes: f.flag('votes') };
}

function readFormer(f: Fields): FormerMember {
  return { replicaId: f.count('replicaId'), nodeId: f.id('nodeId'), generation: f.count('generation') };
}

function readDeletion(f: Fields): Deletion {
  return {
    deletedMs: f.count('deletedMs'), keepMs: f.count('keepMs'), figures: f.oneOrNull('figures', readFigures),
    sealedBy: f.counts('sealedBy'), restoredAs: f.idOrNull('restoredAs'), ...(f.has('isRecovered') && { isRecovered: true }),
  };
}

export function readLog(f: Fields): CatalogLog {
  return {
    uid: f.id('uid'), name: f.text('name'), createdMs: f.count('createdMs'), settings: f.one('settings', readSettings),
    phase: f.oneOf('phase', 'founding', 'live', 'deleting', 'deleted', 'gone'), generation: f.count('generation'),
    members: f.list('members', readMember), nextReplicaId: f.count('nextReplicaId'), former: f.list('former', readFormer),
    configured: f.one('configured', (c) => ({ index: c.count('index'), voters: c.counts('voters') })),
    isForced: f.flag('isForced'), askedAs: f.id('askedAs'), attempt: f.count('attempt'),
    source: f.oneOrNull('source', (s) => ({ uid: s.id('uid'), replicaId: s.count('replicaId') })),
    deletion: f.oneOrNull('deletion', readDeletion),
  };
}
