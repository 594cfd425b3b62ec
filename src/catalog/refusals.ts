// Remembers which commands a catalog has refused. A command is judged by what it carries and by the catalog
// alone, so until the catalog changes it would be refused again; and each attempt is an entry on every node.
import type { Catalog } from './catalog.ts';
import type { Outcome, Refusal } from './commands.ts';

const REMEMBERED_MAX = 256;

export class Refusals {
  /** By the text of the command. They hold for this catalog in this version. */
  readonly #known = new Map<string, Refusal>();
  #catalog: Catalog | null = null;
  #version = 0;

  /** How `catalog` would refuse the command now; undefined = that is not known. */
  recall(catalog: Catalog, command: Buffer): Refusal | undefined {
    return this.#holdFor(catalog, catalog.version) ? this.#known.get(command.toString()) : undefined;
  }

  /** `version` is the catalog's from before the command was proposed. */
  note(catalog: Catalog, version: number, command: Buffer, outcome: Outcome): void {
    // With a change in between, nobody knows which version has judged it.
    if (outcome.ok || catalog.version !== version) return;
    if (!this.#holdFor(catalog, version) || this.#known.size >= REMEMBERED_MAX) this.#known.clear();
    this.#catalog = catalog;
    this.#version = version;
    this.#known.set(command.toString(), outcome);
  }

  #holdFor(catalog: Catalog, version: number): boolean {
    return catalog === this.#catalog && version === this.#version;
  }
}
