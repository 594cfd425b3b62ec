// Every link between the project's pages leads to a file and a heading that exist.
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { globSync } from '../support/glob.mjs';

const test = suite('tidy/links');

const PAGES = [
  'README.md',
  'CHANGELOG.md',
  'SECURITY.md',
  'CONTRIBUTING.md',
  ...['docs', 'deploy', 'examples', 'conformance'].flatMap((folder) => globSync(folder, '.md')),
];

const proseOf = (page) => readFileSync(page, 'utf8').replace(/^```.*?^```/gms, '');

function linksOf(page) {
  const text = proseOf(page).replace(/`[^`\n]*`/g, '');
  return [...text.matchAll(/(?:\]\(|src=")(?!\w+:)([^)"\s]+)/g)].map(([, link]) => {
    const [path, anchor] = link.split('#');
    return { link, file: path === '' ? page : join(dirname(page), path), anchor };
  });
}

/** As GitHub derives them from the headings. */
function anchorsOf(page) {
  return [...proseOf(page).matchAll(/^#+ (.*)/gm)].map(([, heading]) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\d _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

test('links lead to files and headings that exist', () => {
  const isBroken = ({ file, anchor }) => !existsSync(file) || (anchor && !anchorsOf(file).includes(anchor));
  const broken = PAGES.flatMap((page) =>
    linksOf(page)
      .filter(isBroken)
      .map(({ link }) => `${page}: ${link}`),
  );
  assert.equal(broken, []);
});

test('the two indexes list every page of the manual', () => {
  const indexes = ['docs/README.md', 'docs/reference/README.md'];
  const listed = indexes.flatMap(linksOf).map(({ file }) => file);
  const unlisted = globSync('docs', '.md').filter((page) => !listed.includes(page));
  assert.equal(unlisted, []);
});

test.run();
