// The documentation site. test/site/ checks its anchors and its search in a browser.
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { run } from '../commands.mjs';

const REQUIRED_FILES = [
  'index.html',
  'docs/reference/index.html',
  'docs/reference/generated/settings.html',
  'assets/search-index.js',
];

/**
 * @param {string} page
 * @returns {string[]} The paths of the local files to which the page refers.
 */
function linkedFiles(page) {
  const links = readFileSync(page, 'utf8').matchAll(/<\w[^<>]* (?:href|src)="([^"]+)"/g);
  return [...links]
    .map(([, link]) => new URL(link, pathToFileURL(page)))
    .filter((url) => url.protocol === 'file:')
    .map((url) => fileURLToPath(url));
}

/** @type {import('../build.mjs').Artifact} */
export const site = {
  name: 'site',

  build({ version, source, out }) {
    const name = `sidelog-site-${version}`;
    run(source, [process.execPath, 'tools/site/build.mjs', '--out', join('build', name)]);
    run(source, ['tar', '-czf', join(out, `${name}.tar.gz`), '-C', 'build', name]);
    return `${name}.tar.gz`;
  },

  tryOut({ file, folder }) {
    run(folder, ['tar', '-xzf', file]);
    const root = join(folder, basename(file, '.tar.gz'));
    const names = readdirSync(root, { recursive: true, encoding: 'utf8' });
    for (const name of REQUIRED_FILES) assert.ok(names.includes(name), `the site lacks ${name}`);
    for (const page of names.filter((name) => name.endsWith('.html'))) {
      for (const target of linkedFiles(join(root, page))) {
        assert.ok(existsSync(target), `${page} links to the missing file ${target}`);
      }
    }
  },
};
