// The commands of ../capabilities/README.md, as the TypeScript and HTTP adapters see them. The
// commands use snake case, and both of these interfaces use camel case.

export interface CapabilityCommand {
  log: string;
  group: string;
  name: string;
  prefix: string;
  settings: { from?: 'earliest' | 'latest'; [name: string]: unknown };
  offset: number;
  id: number;
  state: 'dead' | 'delayed' | 'held' | 'waiting';
  task?: string;
  error?: string;
  value: string;
  key: string;
  headers?: [string, string][];
  idempotencyKey?: string;
  afterMs?: number;
  at?: number;
  replace?: boolean;
  expression?: string;
  everyMs?: number;
  zone?: string;
  skipWhile?: string;
  from?: number | 'earliest' | 'latest';
  count: number;
  last?: boolean;
  unchangedSince: number;
  checkpoint?: string;
}

function renameKeys(value: unknown, rename: (key: string) => string): unknown {
  if (Array.isArray(value)) return value.map((item) => renameKeys(item, rename));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [rename(key), renameKeys(item, rename)]),
  );
}

export function toCamelCase(command: object): CapabilityCommand {
  const rename = (key: string): string => key.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
  return renameKeys(command, rename) as CapabilityCommand;
}

export function toSnakeCase(response: unknown): object {
  return renameKeys(response, (key) => key.replace(/[A-Z]/g, '_$&').toLowerCase()) as object;
}
