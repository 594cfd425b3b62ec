// What a topic stores for Kafka's clients in addition to its settings, from active version 8 on. A plain log or a head
// has it. It never changes how records are stored, only what the topic reports about itself.

export interface ConfigValue {
  readonly name: string;
  readonly value: string;
}

export interface DeclaredTopic {
  /** The replication factor that a client last asked for. */
  readonly replicas: number;
  /** Distinguishes the topic's id from those of earlier topics with this name. */
  readonly idSalt: number;
  /** The accepted configs, sorted by name. */
  readonly configs: readonly ConfigValue[];
}

/** Keeps the configs that it does not name, so that concurrent changes do not undo each other. */
export interface DeclaredChange {
  readonly replicas?: number | undefined;
  readonly idSalt?: number | undefined;
  readonly configs: readonly ConfigValue[];
  readonly removed: readonly { readonly name: string }[];
}

/** What a topic without a declaration reports. */
export const UNDECLARED: DeclaredTopic = { replicas: 1, idSalt: 0, configs: [] };

export function changedDeclaration(before: DeclaredTopic, change: DeclaredChange): DeclaredTopic {
  const { replicas = before.replicas, idSalt = before.idSalt } = change;
  const configs = new Map(before.configs.map((config) => [config.name, config]));
  for (const { name } of change.removed) configs.delete(name);
  for (const { name, value } of change.configs) configs.set(name, { name, value });
  return { replicas, idSalt, configs: [...configs.keys()].sort().map((name) => configs.get(name)!) };
}

export function isDeclaredTopic(value: unknown): value is DeclaredTopic {
  const { replicas, idSalt, configs } = (value ?? {}) as Partial<DeclaredTopic>;
  return (
    Number.isSafeInteger(replicas) &&
    Number.isSafeInteger(idSalt) &&
    Array.isArray(configs) &&
    configs.every((config) => typeof config?.name === 'string' && typeof config.value === 'string')
  );
}
