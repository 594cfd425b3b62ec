// Renders one library's API: an overview, a page for each type with several methods, and one for the other types.
import { commentMarkdown, escapeHtml, highlight } from '../markdown.mjs';

/** @import { Api, ApiField, ApiItem, Library, Page } from '../types.d.ts' */

const SIGNATURE_COLUMNS = 90;

/** @type {(a: ApiItem, b: ApiItem) => number} */
const byName = (a, b) => a.name.localeCompare(b.name, 'en');
/** @type {(type: ApiItem) => boolean} */
const hasOwnPage = ({ name, methods = [] }) => methods.length > 1 && !name.endsWith('Error');
/** @type {(doc: string) => string} */
const firstSentence = (doc) => doc.split(/(?<=\.)\s/)[0];

/**
 * @param {string[]} labels
 * @param {string[]} rows
 * @param {string} [attributes]
 * @returns {string}
 */
function table(labels, rows, attributes = '') {
  const head = labels.map((label) => `<th>${label}</th>`).join('');
  return `<table ${attributes}><thead><tr>${head}</tr></thead><tbody>${rows.join('\n')}</tbody></table>`;
}

/**
 * Puts each parameter of a long signature on its own line.
 * @param {string} signature
 * @returns {string}
 */
function wrapSignature(signature) {
  const start = signature.search(/(?<=[\w>\]]\()[^)]/);
  if (signature.length <= SIGNATURE_COLUMNS || signature.includes('\n') || start < 0) return signature;
  let wrapped = `${signature.slice(0, start)}\n    `;
  let depth = 0;
  for (const { 0: token, index } of signature.slice(start).matchAll(/=>|, |./g)) {
    if ('([{<'.includes(token)) depth += 1;
    if (')]}>'.includes(token)) depth -= 1;
    if (depth < 0) return `${wrapped},\n${signature.slice(start + index)}`;
    wrapped += token === ', ' && depth === 0 ? ',\n    ' : token;
  }
  return signature;
}

export class LibraryRenderer {
  #library;
  #functions;
  #types;
  #links = new Map();

  /**
   * @param {Library} library
   * @param {Api} api
   */
  constructor(library, { functions, types }) {
    this.#library = library;
    this.#functions = functions.toSorted(byName);
    this.#types = types.toSorted(byName);
    for (const type of types)
      this.#links.set(type.name, hasOwnPage(type) ? `${type.name}.html` : `types.html#${type.name}`);
  }

  /** @returns {Page[]} */
  pages() {
    const { title, language, url } = this.#library;
    /** @type {(name: string, ...blocks: string[]) => Page} */
    const page = (name, ...blocks) => ({
      url: `api/${language}/${name}.html`,
      parent: url,
      content: blocks.join('\n'),
    });
    const back = `<p data-unsearched><a href="index.html">${title} API</a></p>`;
    const others = this.#types.filter((type) => !hasOwnPage(type));
    return [
      page('index', this.#overview(others)),
      page('types', back, '<h1>Types and constants</h1>', ...others.map((type) => this.#item(type, 2))),
      ...this.#types.filter(hasOwnPage).map((type) => page(type.name, back, this.#item(type, 1))),
    ];
  }

  /**
   * @param {ApiItem[]} others
   * @returns {string}
   */
  #overview(others) {
    const { title, language, note } = this.#library;
    const rows = this.#types
      .filter(hasOwnPage)
      .map(
        ({ name, doc }) =>
          `<tr><td>${this.#link(name)}</td><td>${commentMarkdown.renderInline(firstSentence(doc))}</td></tr>`,
      );
    const examples = this.#types.flatMap(({ name, methods = [] }) => {
      const [file] = this.#links.get(name).split('#');
      const ids = methods.filter((method) => method.examples).map((method) => `${name}.${method.name}`);
      return ids.map((id) => `<a href="${file}#${id}">${id}</a>`);
    });
    return `<h1>${title} API</h1>
      <p>These pages are generated from the library's source.
      <a href="../../docs/guides/${language}.html">The guide</a> explains how to install and use the library.</p>
      <h2>Examples</h2>${commentMarkdown.render(note)}
      <p data-unsearched>${examples.join(', ')}</p>
      <h2>Main types</h2>${table(['Type', 'Description'], rows, 'data-unsearched')}
      <h2>Functions</h2>${this.#functions.map((item) => this.#item(item, 3)).join('\n')}
      <h2>Other types and constants</h2>
      <p data-unsearched>${others.map(({ name }) => this.#link(name)).join(', ')}</p>`;
  }

  /**
   * @param {ApiItem} item
   * @param {number} level
   * @param {string} [id]
   * @returns {string}
   */
  #item({ name, doc, signatures, fields = [], methods = [], examples = [] }, level, id = name) {
    const rows = fields.map((field) => this.#field(field, `${id}.${field.name}`));
    return [
      `<h${level} id="${id}" data-name="${id}">${name}</h${level}>`,
      `<pre class="signature">${this.#code(signatures.map(wrapSignature).join('\n'), name)}</pre>`,
      commentMarkdown.render(doc),
      ...examples.map((code) => this.#example(code)),
      rows.length > 0 ? table(['Field', 'Type', 'Description'], rows) : '',
      ...methods.map((method) => this.#item(method, level + 1, `${id}.${method.name}`)),
    ].join('\n');
  }

  /**
   * @param {ApiField} field
   * @param {string} id
   * @returns {string}
   */
  #field({ name, isOptional, type, doc }, id) {
    return `<tr id="${id}" data-name="${id}">
      <td><code>${escapeHtml(name)}${isOptional ? '?' : ''}</code></td>
      <td>${type && this.#code(type)}</td>
      <td>${commentMarkdown.renderInline(doc)}</td></tr>`;
  }

  /**
   * @param {string} code
   * @returns {string}
   */
  #example(code) {
    const html = highlight(code, this.#library.language);
    return `<figure data-unsearched><figcaption>Example</figcaption><pre><code>${html}</code></pre></figure>`;
  }

  /**
   * Highlights a signature, and links the library's types in it.
   * @param {string} text
   * @param {string} [ownName]
   * @returns {string}
   */
  #code(text, ownName) {
    const html = highlight(text, this.#library.language).replace(/(?<![\w.])[A-Z]\w+/g, (name) =>
      name !== ownName && this.#links.has(name) ? this.#link(name) : name,
    );
    return `<code>${html}</code>`;
  }

  /**
   * @param {string} name
   * @returns {string}
   */
  #link(name) {
    return `<a href="${this.#links.get(name)}">${name}</a>`;
  }
}
