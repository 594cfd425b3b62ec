// Renders Markdown and highlights code.
import { requireTool } from './packages/index.mjs';

/** @import { ParsedElement } from './types.d.ts' */

const highlighter = requireTool('highlight.js');
const MarkdownIt = requireTool('markdown-it');

/**
 * Returns HTML. Code in an unknown language is only escaped.
 * @param {string} code
 * @param {string} language
 * @returns {string}
 */
export function highlight(code, language) {
  return highlighter.getLanguage(language)
    ? highlighter.highlight(code, { language }).value
    : escapeHtml(code);
}

export const markdown = new MarkdownIt({ html: true, highlight });
/** Angle brackets in a doc comment are text. */
export const commentMarkdown = new MarkdownIt({ highlight });
export const { escapeHtml } = markdown.utils;

/**
 * By default, the parser would not decode the contents of `pre`.
 * @param {string} html
 * @returns {ParsedElement}
 */
export function parseHtml(html) {
  return requireTool('node-html-parser').parse(html, { blockTextElements: {} });
}
