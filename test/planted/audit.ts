// Checks of patches that are too slow for every build. tidy/planted.test.ts runs them on all patches.
import { spawnSync } from 'node:child_process';
import { transform } from 'esbuild';
import { patternOf, Sources } from './locate.ts';
import { labelOf, located, namesIn, type Patch, plant } from './plant.ts';

const MARK = '__undeclared_';
const MARKED_NAME = new RegExp(`${MARK}([\\w$]+)`, 'g');
/** The globals that a test build defines before the code, in addition to Node's. */
const BUILD_GLOBALS = ['MUT', 'require', 'arguments'];
const KEYWORDS =
  `await break case catch class const continue debugger default delete do else enum export extends false
  finally for function if import in instanceof new null return super switch this throw true try typeof var void while
  with`.split(/\s+/);

/**
 * Reports the names that a patch uses and its source does not declare. Such a patch throws a ReferenceError, and the
 * failure that follows would look like a detection of the planted bug.
 */
export async function undeclaredNames(written: readonly Patch[], root = '.'): Promise<string[]> {
  const sources = new Sources(root);
  const patches = located(written, root);
  const check = async (file: string): Promise<string[]> => {
    const own = patches.filter((patch) => patch.file === file);
    const text = plant(own, file, sources.read(file)!, () => {});
    const names = await undeclaredAmong(
      own.flatMap(({ replace }) => wordsIn(replace)),
      text,
    );
    return names.map((name) => {
      const users = own.filter(({ replace }) => wordsIn(replace).includes(name)).map(labelOf);
      return `${users.join('; ')}: ${name} is not declared at its place in ${file}`;
    });
  };
  const files = new Set(patches.map(({ file }) => file).filter((file) => file.endsWith('.ts')));
  return (await Promise.all([...files].map(check))).flat();
}

/**
 * Reports the names that a patch removes from its source. While its bugs are off, a patch must do what the source
 * does. Otherwise the tests of that build check code that does not ship.
 */
export function droppedNames(patches: readonly Patch[]): string[] {
  const withBugs = patches.filter((patch) => namesIn(patch).length > 0);
  return withBugs.flatMap((patch) => {
    const kept = new Set([...wordsIn(patch.replace), ...KEYWORDS]);
    const dropped = new Set(wordsIn(patch.find).filter((word) => !kept.has(word)));
    return dropped.size === 0 ? [] : [`${labelOf(patch)}: the replacement lacks ${[...dropped].join(', ')}`];
  });
}

function wordsIn(code: string): string[] {
  return code.match(/(?<![\w$])[A-Za-z_$][\w$]*/g) ?? [];
}

/** esbuild's `define` replaces a name only where no declaration is in scope. */
async function undeclaredAmong(words: readonly string[], source: string): Promise<string[]> {
  const isGlobal = (word: string): boolean => word in globalThis || BUILD_GLOBALS.includes(word);
  const names = words.filter((word) => !isGlobal(word) && !KEYWORDS.includes(word));
  const define = Object.fromEntries(names.map((name) => [name, MARK + name]));
  const { code } = await transform(source, { loader: 'ts', define });
  return [...new Set(Array.from(code.matchAll(MARKED_NAME), (match) => match[1]!))];
}

/**
 * Reports the patches that have followed their text to a source that already had the same text. Their own line was
 * edited or deleted, and did not move. Only git's history can tell, so the result is empty without it.
 */
export function coincidences(written: readonly Patch[], root = '.'): string[] {
  const history = new History(root);
  return located(written, root).flatMap(({ file }, i) => {
    const patch = written[i]!;
    if (file === patch.file) return [];
    const commit = history.lastWith(patch.file, patch.find);
    if (commit === null || !history.has(commit, file, patch.find)) return [];
    const problem = `${JSON.stringify(patch.find)} has left ${patch.file}, and ${file} had that text before`;
    return [`${labelOf(patch)}: ${problem}`];
  });
}

class History {
  readonly #root: string;
  readonly #outputs = new Map<string, string>();

  constructor(root: string) {
    this.#root = root;
  }

  /** Returns the latest commit in which the file had the text, or null. */
  lastWith(file: string, text: string): string | null {
    if (this.has('HEAD', file, text)) return 'HEAD';
    for (let skip = 0; ; skip++) {
      const change = this.#git('log', '--format=%H', '-1', `--skip=${skip}`, '--', file).trim();
      if (change === '') return null;
      if (this.has(`${change}^`, file, text)) return `${change}^`;
    }
  }

  has(commit: string, file: string, text: string): boolean {
    return patternOf(text).test(this.#git('show', `${commit}:./${file}`));
  }

  /** Returns '' if the command fails, as it does for a file that the commit lacks. */
  #git(...args: string[]): string {
    const key = args.join(' ');
    if (!this.#outputs.has(key)) {
      this.#outputs.set(key, spawnSync('git', args, { cwd: this.#root, encoding: 'utf8' }).stdout ?? '');
    }
    return this.#outputs.get(key)!;
  }
}
