// Decides which test files can run in a process that other files use too.
import { readFileSync } from 'node:fs';

/** Code that starts a process, measures its own, or changes it in a way that shared-process.mjs cannot detect. */
const NEEDS_OWN_PROCESS = new RegExp(
  [
    /'(node:child_process|node:worker_threads|node:v8|esbuild|typescript[^']*)'/,
    /\bprocess\.(exit|memoryUsage|argv)\b/,
    /\bglobalThis\.\w+ =[^=]|\bsyncBuiltinESMExports\b/,
  ]
    .map(({ source }) => source)
    .join('|'),
);

/**
 * Returns the test files in which neither the file nor a helper that it imports needs its own process.
 * @param {string[]} sources
 * @param {import('esbuild').Metafile['inputs']} inputs
 */
export function sharingFiles(sources, inputs) {
  const importers = new Map(Object.keys(inputs).map((path) => [path, []]));
  for (const [path, { imports }] of Object.entries(inputs)) {
    for (const imported of imports) importers.get(imported.path)?.push(path);
  }
  const helpers = [...importers.keys()].filter((path) => !path.startsWith('src/'));
  const owners = new Set(helpers.filter((path) => NEEDS_OWN_PROCESS.test(readFileSync(path, 'utf8'))));
  // The loop also visits the files that it adds.
  for (const path of owners) for (const importer of importers.get(path)) owners.add(importer);
  return new Set(sources.filter((path) => !owners.has(path)));
}
