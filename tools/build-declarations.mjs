// Builds the client's type declarations, for the package and for the API pages of the site.
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** Matches a row of an `as const` table, without a doc comment, up to the end of its `description`. */
const DESCRIBED_ROW =
  /(?<!\*\/\n)^( +)readonly \w+: \{\n(?:\1 .*\n)*?\1 {4}readonly description: ['"`](.*)['"`];$/gm;

/**
 * Gives each table row its description as a doc comment. A type that maps over the table's keys inherits these
 * comments, so editors show the same text as the OpenAPI document.
 * @param {string} declarations
 * @returns {string}
 */
function documentRows(declarations) {
  return declarations.replace(DESCRIBED_ROW, (row, indent, literal) => {
    const description = literal.replace(/\\(['"`\\])/g, '$1').replaceAll('*/', '*\\/');
    return `${indent}/** ${description} */\n${row}`;
  });
}

/**
 * Writes one set of declarations, and an entry for each kind of module.
 * @param {string} folder
 * @returns {void}
 */
export function buildDeclarations(folder) {
  rmSync(folder, { recursive: true, force: true });
  const compile = ['node_modules/typescript/bin/tsc', '-p', 'tsconfig.types.json', '--outDir', folder];
  execFileSync(process.execPath, compile, { stdio: 'inherit' });
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    const path = join(folder, name);
    if (name.endsWith('.d.ts')) writeFileSync(path, documentRows(readFileSync(path, 'utf8')));
  }
  const entry = "export * from './client/client.js';\n";
  writeFileSync(join(folder, 'package.json'), '{ "type": "commonjs" }\n');
  writeFileSync(join(folder, 'index.d.mts'), entry);
  // Without `__esModule`, the compiler would assume a default export for `require`.
  writeFileSync(join(folder, 'index.d.cts'), `${entry}export declare const __esModule: true;\n`);
}
