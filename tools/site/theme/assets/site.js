// The search box and the menu. The scripts are not modules, because browsers do not load modules from disk.
const RESULTS_MAX = 20;
const QUERY_LENGTH_MAX = 400;
const EXCERPT_LENGTH = 220;

const siteRoot = new URL('..', /** @type {HTMLScriptElement} */ (document.currentScript).src);
const form = document.getElementById('site-search');
const field = /** @type {HTMLInputElement} */ (document.getElementById('site-query'));
const panel = document.getElementById('site-results');
const menu = document.getElementById('site-menu');
const [message, list] = panel.children;
let loading = null;

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {...(Node | string)} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
function element(tag, ...children) {
  const created = document.createElement(tag);
  created.append(...children);
  return created;
}

/**
 * @param {string} path
 * @returns {Promise<Event>}
 */
function loadScript(path) {
  return new Promise((onload, onerror) => {
    document.head.append(Object.assign(element('script'), { src: new URL(path, siteRoot), onload, onerror }));
  });
}

/**
 * Resolves with null if the download fails. The next call then tries again.
 * @returns {Promise<Search | null>}
 */
function loadSearch() {
  loading ??= Promise.all(['assets/minisearch.js', 'assets/search-index.js'].map(loadScript)).then(
    () => window.createSearch(window.searchEntries),
    () => {
      loading = null;
      return null;
    },
  );
  return loading;
}

/**
 * Returns the text around the first match, with the query's words marked.
 * @param {string} text
 * @param {string} query
 * @returns {(HTMLElement | string)[]}
 */
function excerpt(text, query) {
  const words = query.match(/[\p{L}\d_]{3,}/gu) ?? ['$^'];
  const pattern = new RegExp(`(${words.join('|')})`, 'i');
  const match = text.search(pattern);
  const start = match < EXCERPT_LENGTH - 40 ? 0 : text.lastIndexOf(' ', match - 40) + 1;
  const end = start + EXCERPT_LENGTH;
  const shown = `${start > 0 ? '…' : ''}${text.slice(start, end)}${end < text.length ? '…' : ''}`;
  return shown.split(pattern).map((part, index) => (index % 2 === 1 ? element('mark', part) : part));
}

/**
 * @param {SearchEntry} entry
 * @param {string} query
 * @returns {HTMLLIElement}
 */
function renderResult({ url, names, place, text }, query) {
  const link = element(
    'a',
    element('strong', names.join(', ')),
    element('small', place),
    ...excerpt(text, query),
  );
  link.href = new URL(url, siteRoot).href;
  return element('li', link);
}

/** @returns {Promise<void>} */
async function showResults() {
  const typed = field.value;
  const query = typed.trim().slice(0, QUERY_LENGTH_MAX);
  panel.hidden = query === '';
  message.textContent = 'Loading the search index…';
  const search = await loadSearch();
  if (field.value !== typed) return;
  if (search === null) {
    message.textContent = 'The search index could not be loaded. Check your connection, and type again.';
    return;
  }
  const results = query === '' ? [] : search(query).slice(0, RESULTS_MAX);
  message.textContent = `${results.length === 0 ? 'No results' : 'Results'} for “${query}”`;
  list.replaceChildren(...results.map((result) => renderResult(result, query)));
  panel.scrollTop = 0;
}

/**
 * @param {boolean} isOpen
 * @returns {void}
 */
function showMenu(isOpen) {
  menu.setAttribute('aria-expanded', String(isOpen));
  document.body.classList.toggle('menu-open', isOpen);
}

field.addEventListener('focus', showResults);
field.addEventListener('input', showResults);

form.addEventListener('submit', async (event) => {
  event.preventDefault();
  await showResults();
  list.querySelector('a')?.click();
});

form.addEventListener('keydown', (event) => {
  if (event.key === 'Escape') {
    field.focus();
    panel.hidden = true;
  }
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step === undefined) return;
  event.preventDefault();
  /** @type {HTMLElement[]} */
  const stops = [field, ...list.querySelectorAll('a')];
  stops[stops.indexOf(/** @type {HTMLElement} */ (document.activeElement)) + step]?.focus();
});

document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.target === field) return;
  event.preventDefault();
  field.focus();
  field.select();
});

document.addEventListener('click', ({ target }) => {
  panel.hidden = target !== field || field.value.trim() === '';
  if (target === menu) showMenu(!document.body.classList.contains('menu-open'));
  else if (/** @type {Element} */ (target).closest('a')) showMenu(false);
});

const sidebar = document.getElementById('site-pages');
/** @type {HTMLElement | null} */
const currentLink = sidebar.querySelector('[aria-current]');
sidebar.scrollTop = (currentLink?.offsetTop ?? 0) - sidebar.clientHeight * 0.75;
