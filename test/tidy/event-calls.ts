// Finds the events that the sources log, by reading their text.
import { readFileSync } from 'node:fs';
import { globSync } from '../support/glob.mjs';

const SOURCES = new Map(globSync('src', '.ts').map((path) => [path, readFileSync(path, 'utf8')]));

const STRING = /'[^'\n]*'|"[^"\n]*"/g;
const ARGUMENT = `(?:${STRING.source}|\\([^()]*\\)|[^,()'"])+`;
/** Captures the level and the event. */
const CALL = new RegExp(`(?:ogger\\??\\.log|logEvent(?:\\?\\.)?)\\((${ARGUMENT}),(${ARGUMENT})`, 'g');

const stringsIn = (text) => (text.match(STRING) ?? []).map((quoted) => quoted.slice(1, -1));

/** Returns the strings inside each match of `pattern` in the files whose paths begin with `prefix`. */
function strings(prefix, pattern) {
  const texts = [...SOURCES].filter(([path]) => path.startsWith(`src/${prefix}`));
  return texts.flatMap(([, text]) => text.match(pattern) ?? []).flatMap(stringsIn);
}

const reloaded = (outcome) => strings('access/', /\bwhat: '[^,]+/g).map((what) => `${what} ${outcome}`);
const memberEvents = strings('membership/', /type MemberEvent = .*/g).filter((kind) => kind !== 'stranger');
const memberWarnings = SOURCES.get('src/wiring/gossiping.ts').match(/\w+(?=: 'warn')/g);
const ofMembers = (kinds) => kinds.map((kind) => `member: ${kind}`);

/** The events of the files that compute an event's name, or receive it from their callers. */
const INDIRECT = {
  'src/text/logger.ts': {
    warnings: strings('text/logger.ts', /(?<=\('warn', )'.*?'/g),
    others: strings('text/logger.ts', /(?<=\('info', )'.*?'/g),
  },
  'src/start/watched.ts': {
    warnings: reloaded('not renewed'),
    others: [
      ...reloaded('renewed'),
      ...reloaded('unchanged'),
      ...strings('access/certificate.ts', /event: '.*?'/g),
    ],
  },
  'src/wiring/gossiping.ts': {
    warnings: ofMembers(memberWarnings),
    others: ofMembers(memberEvents.filter((kind) => !memberWarnings.includes(kind))),
  },
  'src/serve/request-log.ts': { others: strings('serve/request-log.ts', /say\('.*?'/g) },
  'src/replica/open.ts': { warnings: strings('replica/group/', /report\('.*?'/g) },
  'src/features/key-index/service.ts': { others: strings('features/key-index/', /const event = .*/g) },
  'src/features/forwards/chains.ts': { warnings: strings('features/forwards/', /const EVENT = .*/g) },
  'src/features/forwards/retries.ts': {
    warnings: strings('features/forwards/', /failures\.warn\(\s*'.*?'/g),
  },
  'src/features/push/push.ts': { warnings: strings('features/push/', /event: '.*?'/g) },
};

/**
 * Returns `{ event, isWarning, source }` for each use of an event. `source` is the code that builds the line's fields.
 * Throws for a call whose event cannot be determined.
 */
export function eventUses() {
  const uses = Object.entries(INDIRECT).flatMap(([path, { warnings = [], others = [] }]) =>
    [...warnings, ...others].map((event) => ({
      event,
      isWarning: warnings.includes(event),
      source: SOURCES.get(path),
    })),
  );
  for (const [path, text] of SOURCES) {
    for (const { 1: level, 2: name, index } of text.matchAll(CALL)) {
      const isAdapter = /^\s*level\b/.test(level) && /^\s*event\b/.test(name);
      const events = stringsIn(name);
      if (events.length === 0 && !isAdapter && !(path in INDIRECT)) {
        throw new Error(`${path} computes the event name ${name.trim()}: use a literal, or extend INDIRECT`);
      }
      const call = text.slice(index, text.indexOf(');\n', index));
      // Fields that are passed by name are built a few lines above.
      const source = call.includes('fields') ? text.slice(Math.max(0, index - 600), index) + call : call;
      const levels = stringsIn(level);
      for (const [i, event] of events.entries()) {
        uses.push({ event, isWarning: ['warn', 'error'].includes(levels[i] ?? levels[0]), source });
      }
    }
  }
  return uses;
}
