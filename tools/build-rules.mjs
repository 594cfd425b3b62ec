// Two rules for the sources, which the conversion of chunks in build.mjs relies on. A source that broke one would
// pass its unit tests, and then behave differently in dist/sidelog.cjs.
import { readFile } from 'node:fs/promises';

const VARIABLES = /^(export )?(?:let|var) ([^;]+)/gm;
const CONSTANTS = /^(?:async )?(?:const|function\*?|class) [\w$]+/gm;

/**
 * Returns each violation with its 1-based line number. Only statements at the start of a line count, which is
 * where the top-level statements of a formatted file are.
 * @param {string} source
 * @returns {{ line: number, text: string }[]}
 */
export function violationsOf(source) {
  const violations = [];
  const report = (index, text) => violations.push({ line: source.slice(0, index).split('\n').length, text });
  const listed = [...source.matchAll(/^export \{([^}]*)\}(?! from)/gm)].flatMap(([, names]) =>
    names.split(',').map((name) => name.trim().split(' ')[0]),
  );
  const isConstant = (name) =>
    source.match(CONSTANTS)?.some((declaration) => declaration.endsWith(` ${name}`));
  for (const { 1: exported, 2: declarators, index } of source.matchAll(VARIABLES)) {
    const words = declarators.match(/[\w$]+/g);
    const name = exported ? words[0] : words.find((word) => listed.includes(word) && !isConstant(word));
    if (name === undefined) continue;
    report(
      index,
      `the exported variable ${name} must be a const, because other chunks get a copy of its value`,
    );
  }
  for (const { 1: path, index } of source.matchAll(/^import (?:\{\s*\} from )?['"](\.[^'"]*)['"]/gm)) {
    report(
      index,
      `${path} must not be imported only for its effects; export a function from it, and call that`,
    );
  }
  return violations;
}

/** @type {import('esbuild').Plugin} */
export const sourceRules = {
  name: 'source-rules',
  setup({ onLoad }) {
    onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      const contents = await readFile(path, 'utf8');
      const errors = violationsOf(contents).map(({ line, text }) => ({
        text,
        location: { file: path, line },
      }));
      return { contents, loader: 'ts', errors };
    });
  },
};
