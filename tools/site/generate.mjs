// Configures and runs Eleventy.
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { apiPages, LIBRARIES } from './api/pages.mjs';
import { prepareArticle } from './article.mjs';
import { markdown } from './markdown.mjs';
import { readNavigation } from './navigation.mjs';
import { relativeUrl } from './paths.mjs';
import { collectRepository } from './repository.mjs';
import { searchEntries } from './search-entries.mjs';
import { requireTool, TOOL_MODULES } from './packages/index.mjs';

/** @import { Article, CopiedFile, Page } from './types.d.ts' */

const { Eleventy } = requireTool(join(TOOL_MODULES, '@11ty/eleventy/src/Eleventy.js'));

/**
 * @param {string} output
 * @param {CopiedFile[]} files
 * @returns {void}
 */
function copyAssets(output, files) {
  for (const { path, url } of files) cpSync(path, join(output, url));
  cpSync('tools/site/theme/assets', join(output, 'assets'), { recursive: true });
  /** @type {(path: string) => string} */
  const read = (path) => readFileSync(join(TOOL_MODULES, 'minisearch', path), 'utf8');
  const code = read('dist/umd/index.js').replace(/^\/\/# sourceMappingURL.*/m, '');
  writeFileSync(join(output, 'assets/minisearch.js'), `/*\n${read('LICENSE.txt')}*/\n${code}`);
}

/**
 * The index is a script, because a page that was opened from disk cannot fetch JSON.
 * @param {string} output
 * @param {Page[]} pages
 * @param {Map<string, Article>} articles
 * @returns {void}
 */
function writeSearchIndex(output, pages, articles) {
  const entries = pages.flatMap((page) =>
    page.isSource ? [] : searchEntries(page.url, articles.get(page.url)),
  );
  writeFileSync(
    join(output, 'assets/search-index.js'),
    `window.searchEntries = ${JSON.stringify(entries)};\n`,
  );
}

/**
 * @param {string} output
 * @returns {Promise<void>}
 */
export async function generate(output) {
  const repository = collectRepository();
  const pages = [...repository.pages, ...(await apiPages())];
  const articles = new Map();

  /**
   * @param {import('@11ty/eleventy/UserConfig').default} eleventy
   * @returns {void}
   */
  function config(eleventy) {
    eleventy.setLibrary('md', markdown);
    eleventy.setIncludesDirectory('.');
    eleventy.setTemplateFormats(['md', 'html']);
    eleventy.addGlobalData('layout', 'page.njk');
    eleventy.addGlobalData('version', JSON.parse(readFileSync('package.json', 'utf8')).version);
    eleventy.addGlobalData('navigation', readNavigation(LIBRARIES));
    eleventy.addFilter('relativeTo', relativeUrl);
    eleventy.addFilter('article', (html, url, source) => {
      articles.set(url, prepareArticle(String(html), source));
      return articles.get(url);
    });
    for (const { url, source, content, parent = url } of pages) {
      // The override keeps Eleventy from interpreting `{{ }}` in code samples.
      const data = { permalink: url, url, source, parent, templateEngineOverride: source ? 'md' : false };
      eleventy.addTemplate(`pages/${source ?? url}`, content, data);
    }
  }

  await new Eleventy('tools/site/theme', relative('.', output), {
    config,
    configPath: false,
    quietMode: true,
  }).write();
  copyAssets(output, repository.files);
  writeSearchIndex(output, pages, articles);
}
