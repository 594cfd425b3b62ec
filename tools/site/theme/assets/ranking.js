// Ranks search entries. The definition of a name comes first, followed by MiniSearch's full-text matches.

/** @import { Search, SearchEntry } from '../../types.d.ts' */

const DEFINITIONS_MAX = 4;
const STOP_WORDS = new Set('a an and can do does how i in is my of the to what'.split(' '));

/**
 * Words that the manual writes as two.
 * @type {[RegExp, string][]}
 */
const SPELLINGS = [
  [/\btimezone/gi, 'time zone'],
  [/\bfilesystem/gi, 'file system'],
  [/\bhealthcheck/gi, 'health check'],
  [/\bspringboot\b/gi, 'spring boot'],
];

/** @type {(query: string) => string} */
const respell = (query) => SPELLINGS.reduce((text, [word, words]) => text.replace(word, words), query);
/** @type {(text: string) => string[]} */
const wordsOf = (text) => text.match(/[\p{L}\d_]+/gu) ?? [];
/** @type {(text: string) => string} */
const normalize = (text) => wordsOf(text).join(' ').toLowerCase();
/** @type {(entry: SearchEntry) => boolean} */
const isGeneratedReference = (entry) => entry.url.startsWith('docs/reference/generated/');
/** @type {(entry: SearchEntry) => boolean} */
const isManualHeading = (entry) => entry.place.startsWith('Manual') && !entry.url.includes('#row-');

/**
 * Ignores case and plural endings. Returns null for a word that is not indexed.
 * @param {string} word
 * @returns {string | null}
 */
function termOf(word) {
  const term = word.toLowerCase();
  return STOP_WORDS.has(term) ? null : term.replace(/(?<=..)ies$/, 'y').replace(/(?<=..[^s])s$/, '');
}

/**
 * Indexes `maxAttempts` and `max_attempts` both whole and by their parts.
 * @param {string} word
 * @returns {string[]}
 */
function indexedTermsOf(word) {
  const parts = word.split(/_|(?<=[a-z])(?=[A-Z])/);
  return [...new Set([word, ...parts])].map(termOf).filter(Boolean);
}

/**
 * Returns how closely the query names the entry, or 0. A pasted log line or metric sample contains the name.
 * @param {SearchEntry & { keys: string[] }} entry
 * @param {string} query
 * @param {string} normalized
 * @returns {number}
 */
function closeness(entry, query, normalized) {
  const isExact = entry.names.includes(query) || entry.names[0].replace(/ [A-Z].*/, '') === query;
  // A heading of the manual that begins with the query precedes API names that only contain it.
  if (isManualHeading(entry) && `${entry.keys[0]} `.startsWith(`${normalized} `)) return 0.5;
  // Many tables have a row for a plain word, so elsewhere only an identifier counts.
  if (!isGeneratedReference(entry)) return isExact && /[_.-]|\S[A-Z]/.test(query) ? 1 : 0;
  // A row that defines only this name precedes a row that lists several.
  if (isExact) return entry.url.includes('#row-') ? 2000 - entry.names.length : 1000;
  const line = ` ${normalized} ${normalized.replace(/_(bucket|sum|count)\b/g, '')} `;
  const contained = entry.keys.find((key) => /[_ ]/.test(key) && line.includes(` ${key} `));
  return contained?.length ?? 0;
}

/**
 * Resolves with a function that returns the entries for a query, best first.
 * @param {SearchEntry[]} source
 * @returns {Promise<Search>}
 */
window.createSearch = async (source) => {
  const entries = source.map((entry, id) => ({ ...entry, id, keys: entry.names.map(normalize) }));
  const index = new MiniSearch({
    fields: ['names', 'place', 'text'],
    tokenize: wordsOf,
    processTerm: indexedTermsOf,
    searchOptions: {
      processTerm: termOf,
      prefix: (term) => term.length > 2,
      boost: { names: 3, place: 0.5 },
      boostDocument: (id) => entries[id].weight,
    },
  });
  await index.addAllAsync(entries, { chunkSize: 500 });

  return (query) => {
    const normalized = normalize(query);
    const definitions = entries
      .map((entry) => ({ id: entry.id, score: closeness(entry, query, normalized) }))
      .filter(({ score }) => score > 0)
      .sort((a, b) => b.score - a.score)
      .slice(0, DEFINITIONS_MAX);
    let matches = index.search(respell(query), { combineWith: 'AND' });
    if (matches.length === 0) matches = index.search(query, { fuzzy: 0.2 });
    return [...new Set([...definitions, ...matches].map(({ id }) => entries[id]))];
  };
};
