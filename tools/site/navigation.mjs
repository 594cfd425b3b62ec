// Derives the sidebar from the two index pages: each heading is a group, and the links below it are its pages.
import { readFileSync } from 'node:fs';
import { markdown, parseHtml } from './markdown.mjs';
import { repositoryLinks, urlOf } from './paths.mjs';

/** @import { Link, SidebarSection } from './types.d.ts' */

/** @type {(text: string) => string} */
const capitalize = (text) => text[0].toUpperCase() + text.slice(1);

/**
 * @param {string} title
 * @param {string} source
 * @returns {SidebarSection}
 */
function readIndex(title, source) {
  const groups = [];
  for (const block of parseHtml(markdown.render(readFileSync(source, 'utf8'))).children) {
    if (block.tagName === 'H2') groups.push({ title: block.text, links: [], urls: [] });
    const group = groups.at(-1);
    for (const { element, path } of repositoryLinks(block, source)) {
      const url = urlOf(path);
      if (group === undefined || group.urls.includes(url)) continue;
      group.urls.push(url);
      group.links.push({ title: capitalize(element.text), url });
    }
  }
  return { title, url: urlOf(source), groups };
}

/**
 * @param {Link[]} libraries
 * @returns {SidebarSection[]}
 */
export function readNavigation(libraries) {
  return [
    readIndex('Manual', 'docs/README.md'),
    { title: 'API', links: libraries.map(({ title, url }) => ({ title, url })) },
    readIndex('Reference', 'docs/reference/README.md'),
  ];
}
