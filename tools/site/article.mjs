// Adapts a rendered page to the site: rewrites its links, and adds anchors to headings, table rows and rules.
import { parseHtml } from './markdown.mjs';
import { relativeUrl, repositoryLinks, urlOf } from './paths.mjs';
import { requireTool } from './packages/index.mjs';

/** @import { Article, ParsedElement, Slugs } from './types.d.ts' */

const { default: Slugger } = requireTool('github-slugger');

/**
 * Returns what a table row defines, such as an error code, or a flag and its environment variable.
 * @param {ParsedElement} row
 * @returns {string[]}
 */
export function namesOfRow(row) {
  const cell = row.children.find(({ text }) => /[a-z]{2}/i.test(text)) ?? row.children[0];
  const first = /** @type {ParsedElement | undefined} */ (cell.firstChild);
  const parts = first?.tagName === 'CODE' ? cell.querySelectorAll('code') : [cell];
  return parts.map(({ text }) => text.trim());
}

/**
 * @param {ParsedElement} table
 * @param {Slugs} slugger
 * @returns {void}
 */
function prepareTable(table, slugger) {
  const labels = table.querySelectorAll('th').map(({ text }) => text);
  if (labels.length > 2) table.classList.add('wide');
  for (const row of table.querySelectorAll('tbody tr')) {
    if (!row.id) row.setAttribute('id', slugger.slug(`row-${namesOfRow(row)[0].slice(0, 80)}`));
    // A narrow screen shows the cells below one another, each with its column's label.
    for (const [column, cell] of row.children.entries())
      cell.setAttribute('data-label', labels[column] ?? '');
  }
  for (const code of table.querySelectorAll('code')) {
    if (code.text.length > 24) code.innerHTML = code.innerHTML.replace(/_(?![^<]*>)/g, '_<wbr>');
  }
}

/**
 * `source` is the path of the page's Markdown file, if it has one.
 * @param {string} html
 * @param {string} [source]
 * @returns {Article}
 */
export function prepareArticle(html, source) {
  const root = parseHtml(html);
  for (const { element, attribute, path, hash } of source ? repositoryLinks(root, source) : [])
    element.setAttribute(attribute, relativeUrl(urlOf(path), urlOf(source)) + hash);

  // Headings come first, so that they get the same anchors as on GitHub.
  const slugger = new Slugger();
  for (const heading of root.querySelectorAll('h1, h2, h3, h4, h5, h6')) {
    const id = heading.id || slugger.slug(heading.text);
    heading.setAttribute('id', id);
    heading.insertAdjacentHTML(
      'beforeend',
      `<a class="anchor" href="#${id}" aria-label="Link to this section"></a>`,
    );
  }
  for (const table of root.querySelectorAll('table')) prepareTable(table, slugger);
  for (const item of root.querySelectorAll('li')) {
    const rule = /^\s*\[(SL-[A-Z\d-]+)\]/.exec(item.text);
    if (rule) item.setAttribute('id', slugger.slug(rule[1], true));
  }
  return {
    title: root.querySelector('h1')?.text ?? source,
    html: root.toString(),
    contents: root.querySelectorAll('h2, h3').map((heading) => ({
      id: heading.getAttribute('id'),
      title: heading.text,
      isNested: heading.tagName === 'H3',
    })),
  };
}
