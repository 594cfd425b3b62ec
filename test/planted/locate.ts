// Finds the source that has a patch's text, so that moving, renaming or splitting a file needs no change to its patches.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, extname, resolve } from 'node:path';

/** A patch is searched for only in the tree that its `file` names. */
const TREES = ['src/', 'clients/python/sidelog/', 'examples/clients/go/'];

export interface Place {
  /** The source that is searched first. It may have moved since. */
  readonly file: string;
  readonly find: string;
}

/** Returns a global pattern for the text, in which any white space matches any other. */
export function patternOf(text: string): RegExp {
  return new RegExp(text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&').replace(/\s+/g, '\\s+'), 'g');
}

/** Reads each source at most once, and lists a tree only if a text is missing from the file that it names. */
export class Sources {
  readonly #root: string;
  readonly #texts = new Map<string, string | null>();
  readonly #listings = new Map<string, string[]>();

  constructor(root = '.') {
    this.#root = root;
  }

  /** Returns null if the file does not exist. */
  read(file: string): string | null {
    if (!this.#texts.has(file)) {
      const path = resolve(this.#root, file);
      this.#texts.set(file, existsSync(path) ? readFileSync(path, 'utf8') : null);
    }
    return this.#texts.get(file)!;
  }

  /**
   * Returns the sources to which the place may refer. The first rule that matches applies: the named file has the text;
   * the named file is gone, and files of the same name have the text; any files have the text.
   */
  candidates({ file, find }: Place): string[] {
    const pattern = patternOf(find);
    const hasText = (candidate: string): boolean => (this.read(candidate)?.search(pattern) ?? -1) >= 0;
    if (hasText(file)) return [file];
    const others = this.#treeOf(file).filter((other) => extname(other) === extname(file));
    const isGone = this.read(file) === null;
    const moved = isGone ? others.filter((other) => basename(other) === basename(file)).filter(hasText) : [];
    return moved.length > 0 ? moved : others.filter(hasText);
  }

  /** Returns the only source that has the text. Throws if there is none, or more than one. */
  fileOf(place: Place): string {
    const candidates = this.candidates(place);
    if (candidates.length !== 1) throw new Error(describeMiss(place, candidates));
    return candidates[0]!;
  }

  #treeOf(file: string): string[] {
    const tree = TREES.find((prefix) => file.startsWith(prefix));
    if (tree === undefined) return [];
    if (!this.#listings.has(tree)) {
      const names = readdirSync(resolve(this.#root, tree), { recursive: true, encoding: 'utf8' });
      this.#listings.set(tree, names.map((name) => tree + name).sort());
    }
    return this.#listings.get(tree)!;
  }
}

/** Explains why a place with no candidate, or with several, cannot be used. */
export function describeMiss({ file, find }: Place, candidates: readonly string[]): string {
  const missing = `${JSON.stringify(find)} is not in ${file}`;
  if (candidates.length === 0) return `${missing} or in any other source`;
  return `${missing}, and several other sources have it (${candidates.join(', ')}); the patch must name one of them`;
}
