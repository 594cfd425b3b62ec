// Plants bugs into the sources of a test build. Each is a change of one place, switched on by its name; the simulator and the
// conformance suite must notice every one. The sources themselves, and so what ships, have none of them.
import { readFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import type { Plugin } from 'esbuild';
import { describeMiss, patternOf, Sources } from './locate.ts';

export interface Patch {
  /** The source that is searched first. If it lacks the text, the patch follows the text (locate.ts). */
  readonly file: string;
  /** Text that is there exactly once; how it is broken into lines does not matter. */
  readonly find: string;
  /** `MUT('name')` is true while that bug is on. */
  readonly replace: string;
}

/** Stands before the code of a build with patches. `globalThis.sidelogMutant` names the bug that is on. */
export const PRELUDE = 'globalThis.MUT = (name) => globalThis.sidelogMutant === name;';

/** The names of the bugs that a patch plants. */
export function namesIn({ replace }: Patch): string[] {
  return [...new Set([...replace.matchAll(/\bMUT\('([^']+)'\)/g)].map((match) => match[1]!))];
}

/** Names a patch in a message. */
export function labelOf(patch: Patch): string {
  return namesIn(patch).join(', ') || 'a patch without a bug';
}

/** The text of one source with its bugs; `misfit` hears of each patch whose place is not there. */
export function plant(patches: readonly Patch[], file: string, text: string, misfit: (problem: string, patch: Patch) => void): string {
  let out = text;
  for (const patch of patches) {
    if (patch.file !== file) continue;
    const find = patternOf(patch.find);
    const places = out.match(find)?.length ?? 0;
    if (places === 1) out = out.replace(find, () => patch.replace);
    else misfit(`${labelOf(patch)}: ${JSON.stringify(patch.find)} is there ${places} times in ${file}, not once${places > 1 ? '' : `; the likest line is ${likest(patch.find, text)}`}`, patch);
  }
  return out;
}

/** Every patch whose place the sources do not have any more, with the line that it may have become. */
export function misfits(patches: readonly Patch[], root = '.'): string[] {
  return locateAll(patches, root).problems;
}

/** Returns the patches, each with the file that has its text now. Throws unless each has exactly one place. */
export function located<P extends Patch>(written: readonly P[], root = '.'): P[] {
  const { patches, problems } = locateAll(written, root);
  if (problems.length > 0) throw new Error(problems.join('\n'));
  return patches;
}

function locateAll<P extends Patch>(written: readonly P[], root: string): { patches: P[]; problems: string[] } {
  const sources = new Sources(root);
  const patches: P[] = [];
  const problems: string[] = [];
  for (const patch of written) {
    const candidates = sources.candidates(patch);
    if (candidates.length === 1) {
      patches.push({ ...patch, file: candidates[0]! });
      continue;
    }
    const text = sources.read(patch.file);
    const advice = text === null ? '' : `; the most similar line of that file is ${likest(patch.find, text)}`;
    problems.push(`${labelOf(patch)}: ${describeMiss(patch, candidates)}${advice}`);
  }
  for (const file of new Set(patches.map((patch) => patch.file))) {
    plant(patches, file, sources.read(file)!, (problem) => problems.push(problem));
  }
  return { patches, problems };
}

/**
 * Returns an esbuild plugin. Throws unless each patch has exactly one place, and fails a build that never loads the
 * file of a patch. `prologueOf` returns code to insert at the start of a source, or ''.
 */
export function planting(written: readonly Patch[], root = '.', prologueOf: (file: string) => string = () => ''): Plugin {
  const patches = located(written, root);
  const files = new Set(patches.map(({ file }) => file));
  return {
    name: 'planted-bugs',
    setup({ onLoad, onEnd }) {
      const loaded = new Set<string>();
      onLoad({ filter: /[\\/]src[\\/].*\.ts$/ }, ({ path }) => {
        const file = relative(resolve(root), path).replaceAll('\\', '/');
        const prologue = prologueOf(file);
        if (!files.has(file) && prologue === '') return undefined;
        loaded.add(file);
        const errors: { text: string }[] = [];
        const contents = plant(patches, file, readFileSync(path, 'utf8'), (text) => errors.push({ text }));
        return { contents: prologue + contents, loader: 'ts', errors };
      });
      onEnd(({ errors }) => {
        // A build that has failed may have stopped before it loaded all files.
        const unused = errors.length > 0 ? [] : patches.filter(({ file }) => !loaded.has(file));
        return { errors: unused.map((patch) => ({ text: `${labelOf(patch)}: the build never loads ${patch.file}` })) };
      });
    },
  };
}

function likest(find: string, text: string): string {
  const words = new Set(find.match(/\w+/g) ?? []);
  let best = { score: -Infinity, at: 0, line: '' };
  for (const [i, line] of text.split('\n').entries()) {
    const own = line.match(/\w+/g) ?? [];
    const score = own.filter((word) => words.has(word)).length * 2 - own.length;
    if (score > best.score) best = { score, at: i + 1, line: line.trim() };
  }
  return `${best.at}: ${best.line}`;
}
