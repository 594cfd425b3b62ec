// Maps repository paths to URLs within the site. The site has the same directory layout as the repository.
import { statSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path/posix';

/** @import { ParsedElement } from './types.d.ts' */

/** @type {(path: string) => boolean} */
export const isImage = (path) => /\.(png|jpe?g|gif|svg|webp)$/.test(path);
/** @type {(path: string) => boolean} */
export const isDirectory = (path) => statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

/**
 * Returns a URL that is relative to the root of the site.
 * @param {string} path
 * @returns {string}
 */
export function urlOf(path) {
  if (basename(path) === 'README.md') return urlOf(dirname(path));
  // Many web servers refuse to serve hidden files.
  const visible = path.replace(/(^|\/)\.(?=\w)/g, '$1dot-');
  if (isDirectory(path)) return join(visible, 'index.html');
  return isImage(path) ? visible : `${visible.replace(/\.md$/, '')}.html`;
}

/**
 * All links are relative, so the site works under any base path.
 * @param {string} url
 * @param {string} pageUrl
 * @returns {string}
 */
export function relativeUrl(url, pageUrl) {
  return relative(dirname(pageUrl), url);
}

/**
 * Resolves a link in the Markdown file `source`. Returns null if the link does not name a repository path.
 * @param {string} link
 * @param {string} source
 * @returns {{ path: string, hash: string } | null}
 */
function resolveLink(link, source) {
  if (/^(\w+:|\/\/|#)/.test(link)) return null;
  const [path, anchor] = link.split('#');
  return { path: join(dirname(source), decodeURI(path), '.'), hash: anchor ? `#${anchor}` : '' };
}

/**
 * Lists the links and images of a parsed page that name repository paths.
 * @param {ParsedElement} root
 * @param {string} source
 * @returns {{ element: ParsedElement, attribute: string, path: string, hash: string }[]}
 */
export function repositoryLinks(root, source) {
  return root.querySelectorAll('a[href], img[src]').flatMap((element) => {
    const attribute = element.tagName === 'A' ? 'href' : 'src';
    const target = resolveLink(element.getAttribute(attribute), source);
    return target === null ? [] : [{ element, attribute, ...target }];
  });
}
