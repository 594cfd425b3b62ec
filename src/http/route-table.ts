// A feature's routes below /v1/, together with their part of the OpenAPI document, so that neither can be
// added without the other. features.ts lists the tables.
import type { Methods } from './call.ts';
import type { Schema } from './fields.ts';

export interface RouteEntry {
  readonly methods: Methods;
  /** The Path Item Object of OpenAPI. */
  readonly document: object;
}

export interface RouteTable {
  /**
   * By the path as OpenAPI writes it. Each `{name}` is one segment, checked as the name of a log is, and
   * reaches the route as `call.names.name`; `{log}` is also `call.log`. A last `{path}` takes all the rest,
   * unchecked and with its slashes, as `call.rest`.
   */
  readonly routes: Readonly<Record<string, RouteEntry>>;
  readonly schemas: Readonly<Record<string, Schema>>;
}

export interface Route {
  readonly methods: Methods;
  /** As the path has them. */
  readonly names: Readonly<Record<string, string>>;
  readonly rest?: string | undefined;
}

/** Finds a path among templates. */
export class Router {
  readonly #patterns: readonly (readonly [RegExp, Methods])[];

  constructor(templates: Iterable<readonly [string, Methods]>) {
    this.#patterns = [...templates].map(([template, methods]) => [patternOf(template), methods]);
  }

  find(path: string): Route | null {
    for (const [pattern, methods] of this.#patterns) {
      const match = pattern.exec(path);
      if (match === null) continue;
      const { path: rest, ...names } = match.groups ?? {};
      return { methods, names, rest };
    }
    return null;
  }
}

function patternOf(template: string): RegExp {
  const source = template
    .replaceAll('.', '\\.')
    .replace(/\/\{path\}$/, '(?<path>/.*)')
    .replace(/\{(\w+)\}/g, '(?<$1>[^/]*)');
  return new RegExp(`^${source}$`);
}
