// Reads the API and the examples of each library, and returns their pages.
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LibraryRenderer } from './render.mjs';

/** @import { Api, Library, Page } from '../types.d.ts' */

export const LIBRARIES = [
  {
    title: 'TypeScript',
    language: 'typescript',
    reader: [process.execPath, 'tools/site/api/typescript.mjs'],
    examples: 'examples/api/typescript',
    note: 'Each example is a complete program.',
  },
  {
    title: 'Python',
    language: 'python',
    reader: ['python3', 'tools/site/api/python.py'],
    examples: 'examples/api/python',
    note: 'Each example is a complete program.',
  },
  {
    title: 'Go',
    language: 'go',
    reader: ['go', 'run', 'tools/site/api/golang.go'],
    note: 'In the examples, `ctx` is a context, `client` is the result of `Connect`, and `check` exits on an error.',
  },
].map((library) => ({ ...library, url: `api/${library.language}/index.html` }));

/**
 * The first line of an example names the calls beside which it appears.
 * @param {Api} api
 * @param {string} folder
 * @returns {void}
 */
function attachExamples(api, folder) {
  const items = new Map([...api.functions, ...api.types].map((item) => [item.name, item]));
  for (const { name, methods = [] } of api.types)
    for (const method of methods) items.set(`${name}.${method.name}`, method);

  for (const file of readdirSync(folder).filter((name) => /\.(ts|py)$/.test(name))) {
    const path = join(folder, file);
    const [, names, code] = /^\S+ Example of: ([^\n]+)\n(.*)/s.exec(readFileSync(path, 'utf8')) ?? [];
    if (names === undefined) throw new Error(`${path} must begin with the comment "Example of: NAME, NAME"`);
    for (const name of names.split(', ')) {
      const item = items.get(name);
      if (item === undefined) throw new Error(`${path} names ${name}, which the library does not export`);
      item.examples = [...(item.examples ?? []), code.trim()];
    }
  }
}

/**
 * @param {Library} library
 * @returns {Promise<Page[]>}
 */
async function pagesOf(library) {
  const [program, ...args] = library.reader;
  const { stdout } = await promisify(execFile)(program, args, { maxBuffer: 1 << 26 });
  const api = JSON.parse(stdout);
  if (library.examples) attachExamples(api, library.examples);
  return new LibraryRenderer(library, api).pages();
}

/** @returns {Promise<Page[]>} */
export async function apiPages() {
  return (await Promise.all(LIBRARIES.map(pagesOf))).flat();
}
