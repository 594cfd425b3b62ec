// Splits a page into search results: one for each section, table row and protocol rule.
import { namesOfRow } from './article.mjs';
import { parseHtml } from './markdown.mjs';

/** @import { Article, ParsedElement, SearchEntry } from './types.d.ts' */

/**
 * The first pattern that matches a page's URL gives the page's label and its weight in the ranking.
 * @type {[RegExp, string, number][]}
 */
const AREAS = [
  [/^docs\/reference\/generated\//, 'Reference', 1.3],
  [/^docs\/(guides|operating)\//, 'Manual', 1.6],
  [/^docs\/(emergencies\/|guarantees)/, 'Manual', 1],
  [/^docs\/(internals\/|architecture)/, 'Internals', 0.5],
  [/^docs\/(protocol|storage-format|conformance)/, 'Specification', 0.6],
  [/^docs\//, 'Reference', 1],
  [/^api\/typescript\//, 'TypeScript API', 0.7],
  [/^api\/python\//, 'Python API', 0.7],
  [/^api\/go\//, 'Go API', 0.7],
  [/^/, 'Repository', 0.7],
];
/** A row is short, so it would otherwise outrank the section that explains its subject. */
const ROW_WEIGHT = 0.5;

/** @type {(element: ParsedElement) => string} */
const textOf = (element) => element.text.replace(/\s+/g, ' ').trim();

/**
 * @param {ParsedElement} item
 * @returns {{ names: string[], text: string }}
 */
function describeItem(item) {
  if (item.tagName === 'LI') return { names: [item.id], text: textOf(item) };
  const names = item.hasAttribute('data-name') ? [item.getAttribute('data-name')] : namesOfRow(item);
  const cells = item.children.map(textOf).filter((text) => text !== '' && text !== names.join(' '));
  return { names, text: cells.join(' · ') };
}

/**
 * @param {string} url
 * @param {Article} article
 * @returns {SearchEntry[]}
 */
export function searchEntries(url, article) {
  const [, area, weight] = AREAS.find(([pattern]) => pattern.test(url));
  const place = area === article.title ? area : `${area} › ${article.title}`;
  let section = { url, names: [article.title], place: area, text: '', weight: weight * 1.5 };
  const entries = [section];
  for (const block of parseHtml(article.html).children) {
    if (block.tagName === 'H1' || block.hasAttribute('data-unsearched')) continue;
    if (/^H\d$/.test(block.tagName)) {
      const names = [block.getAttribute('data-name') ?? textOf(block)];
      section = { url: `${url}#${block.id}`, names, place, text: '', weight };
      entries.push(section);
      continue;
    }
    for (const item of block.querySelectorAll('tr[id], li[id]')) {
      entries.push({
        url: `${url}#${item.id}`,
        ...describeItem(item),
        place: section === entries[0] ? place : `${place} › ${section.names[0]}`,
        weight: weight * ROW_WEIGHT,
      });
      item.remove();
    }
    if (block.tagName !== 'TABLE') section.text += `${textOf(block)} `;
  }
  return entries;
}
