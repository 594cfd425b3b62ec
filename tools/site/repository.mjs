// Collects the pages of docs/ and everything in the repository that they link to, directly or indirectly.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path/posix';
import { escapeHtml, highlight, markdown, parseHtml } from './markdown.mjs';
import { isDirectory, isImage, relativeUrl, repositoryLinks, urlOf } from './paths.mjs';

/** @import { CopiedFile, Page, PathContents } from './types.d.ts' */

/**
 * Omits the files that git ignores, such as the keys and data that the examples create.
 * @returns {string[]}
 */
function listFiles() {
  const command = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  return execFileSync('git', command, { encoding: 'utf8', maxBuffer: 1 << 28 })
    .split('\0')
    .filter(existsSync);
}

/**
 * @param {string} path
 * @returns {PathContents}
 */
function readMarkdown(path) {
  const content = readFileSync(path, 'utf8');
  const links = repositoryLinks(parseHtml(markdown.render(content)), path);
  return { page: { url: urlOf(path), source: path, content }, targets: links.map((link) => link.path) };
}

/**
 * @param {string} path
 * @param {string[]} allFiles
 * @returns {PathContents}
 */
function readDirectory(path, allFiles) {
  const readme = join(path, 'README.md');
  if (existsSync(readme)) return { targets: [readme] };
  const url = urlOf(path);
  const targets = allFiles.filter((file) => file.startsWith(`${path}/`));
  const items = targets.map(
    (file) =>
      `<li><a href="${relativeUrl(urlOf(file), url)}">${escapeHtml(file.slice(path.length + 1))}</a></li>`,
  );
  const content = `<h1>${escapeHtml(path)}</h1><ul>${items.join('\n')}</ul>`;
  return { page: { url, content, isSource: true }, targets };
}

/**
 * @param {string} path
 * @returns {PathContents}
 */
function readSource(path) {
  const url = urlOf(path);
  const file = { path, url: url.replace(/\.html$/, '.txt') };
  const language = basename(path).split('.').at(-1);
  const content = `<h1>${escapeHtml(path)}</h1>
    <p><a href="${basename(file.url)}" download="${basename(path)}">Download this file</a></p>
    <pre><code>${highlight(readFileSync(path, 'utf8'), language)}</code></pre>`;
  return { page: { url, content, isSource: true }, file };
}

/**
 * @param {string} path
 * @param {string[]} allFiles
 * @returns {PathContents}
 */
function read(path, allFiles) {
  if (isDirectory(path)) return readDirectory(path, allFiles);
  if (isImage(path)) return { file: { path, url: urlOf(path) } };
  return path.endsWith('.md') ? readMarkdown(path) : readSource(path);
}

/**
 * Returns the pages to render, and the files to copy unchanged.
 * @returns {{ pages: Page[], files: CopiedFile[] }}
 */
export function collectRepository() {
  const allFiles = listFiles();
  /** @type {(path: string) => boolean} */
  const exists = (path) =>
    path === '.' || allFiles.some((file) => file === path || file.startsWith(`${path}/`));
  const paths = new Set(['README.md', ...allFiles.filter((path) => /^docs\/.*\.md$/.test(path))]);
  const pages = [];
  const files = [];
  for (const path of paths) {
    const { page, file, targets = [] } = read(path, allFiles);
    if (page) pages.push(page);
    if (file) files.push(file);
    for (const target of targets) {
      if (exists(target)) paths.add(target);
      else console.warn(`warning: ${path} links to ${target}, which is not in the repository`);
    }
  }
  return { pages, files };
}
