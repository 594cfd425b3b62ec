// Builds the site, serves it under a base path, and checks its links and its search in Chromium.
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { METRICS } from '../../src/monitor/metrics/scrape.ts';
import * as errorTables from '../../tools/reference/errors.ts';
import { EVENTS } from '../../src/text/events/events.ts';
import { succeed } from '../libraries/examples/foreign.ts';
import { Browser, hasBrowser } from '../page/browser.ts';
import { globSync } from '../support/glob.mjs';
import { hasProgram, skipUnless, temporaryFolder, until } from '../support/sidecar.ts';

const test = suite('site/site');

const BASE_PATH = '/any/base/';
const TYPES = { '.html': 'text/html', '.css': 'text/css', '.js': 'text/javascript' };
const canRun = hasBrowser && hasProgram('go') && hasProgram('python3');
const folder = temporaryFolder();
const server = createServer(async ({ url }, response) => {
  const body =
    url.startsWith(BASE_PATH) && (await readFile(join(folder, url.slice(BASE_PATH.length))).catch(() => ''));
  response
    .writeHead(body ? 200 : 404, { 'content-type': TYPES[extname(url)] ?? 'text/plain' })
    .end(body || '');
});
let browser: Browser;
let base: string;

test.before(async () => {
  if (!canRun) return;
  const env = { NODE_EXTRA_CA_CERTS: process.env.NPM_EXTRA_CA_CERTS };
  await succeed([process.execPath, 'tools/site/build.mjs', '--out', folder], { env });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  base = `http://127.0.0.1:${server.address().port}${BASE_PATH}`;
  browser = await Browser.start();
});

test.after(async () => {
  await browser?.close();
  server.close();
});

function siteTest(title, body) {
  test(title, async () => {
    if (!skipUnless(canRun, 'it needs chromium, go and python3')) return;
    await browser.screen(1400, 900, 'light');
    await browser.open(`${base}index.html`);
    await body();
    assert.equal(browser.faults, []);
    assert.equal(
      browser.requests.filter((url) => !url.startsWith(base) && !/^(data|file):/.test(url)),
      [],
    );
  });
}

/** Calls a function in the browser. */
const inPage = (action, ...args) => browser.evaluate(`(${action})(...${JSON.stringify(args)})`);

function readPage(url) {
  return inPage(async (url) => {
    const page = new DOMParser().parseFromString(await (await fetch(url)).text(), 'text/html');
    const all = (selector) => [...page.querySelectorAll(selector)];
    const targetOf = (element) =>
      new URL(element.getAttribute('href') ?? element.getAttribute('src'), url).href;
    return {
      ids: all('[id]').map(({ id }) => id),
      links: all('a[href]').map(targetOf),
      resources: all('[src], link[rel=stylesheet]').map(targetOf),
    };
  }, url);
}

/** Enters a query in the search box, and returns the URLs of the results. */
function search(query) {
  return inPage(async (query) => {
    const [field, panel] = ['site-query', 'site-results'].map((id) => document.getElementById(id));
    field.value = query;
    field.dispatchEvent(new Event('input'));
    do await new Promise((resolve) => setTimeout(resolve));
    while (!panel.firstChild.textContent.includes(`“${query}”`));
    return [...panel.querySelectorAll('a')].map(({ href }) => href);
  }, query);
}

siteTest('every link, anchor, image and search result exists under the base path', async () => {
  const names = readdirSync(folder, { recursive: true });
  const pages = new Map();
  for (const name of names) if (name.endsWith('.html')) pages.set(base + name, await readPage(base + name));
  const exists = (link) => {
    const [url, anchor] = decodeURI(link).split('#');
    return anchor ? pages.get(url)?.ids.includes(anchor) : names.includes(url.replace(base, ''));
  };
  const broken = [];
  for (const [url, { ids, links, resources }] of pages) {
    assert.equal(
      ids.filter((id, index) => ids.indexOf(id) !== index),
      [],
      `${url} has duplicate anchors`,
    );
    const targets = [...resources, ...links.filter((link) => link.startsWith(new URL(base).origin))];
    broken.push(...targets.filter((link) => !exists(link)).map((link) => `${url}: ${link}`));
  }
  await search('log');
  const indexed = await inPage(() => window.searchEntries.map(({ url }) => url));
  assert.ok(pages.size > 100 && indexed.length > 1000);
  assert.equal([...broken, ...indexed.filter((url) => !exists(base + url))], []);
});

siteTest('the sidebar lists every page of docs/', async () => {
  const listed = await inPage(() => [...document.querySelectorAll('#site-pages a')].map(({ href }) => href));
  const urlOf = (path) => base + path.replace('README', 'index').replace(/md$/, 'html');
  assert.equal(
    globSync('docs', '.md').filter((path) => !listed.includes(urlOf(path))),
    [],
  );
});

/** The names and explanations that each generated page must contain. */
const EXPLANATIONS = {
  errors: Object.values(errorTables)
    .flatMap(Object.entries)
    .map(([code, { meaning }]) => [code, meaning]),
  metrics: METRICS.map(({ name, help }) => [name, help]),
  events: Object.entries(EVENTS).map(([name, { message }]) => [name, message]),
};
const textOfRows = (ids) => ids.map((id) => document.querySelector(`tr[id="${id}"]`)?.textContent ?? '');
const lettersOf = (text) => text.replace(/\]\(.*?\)|[^a-z]/gi, '');

for (const [page, explanations] of Object.entries(EXPLANATIONS)) {
  siteTest(`each row of ${page}.md is among the first two results for its name`, async () => {
    const reference = `${base}docs/reference/generated/${page}.html`;
    await browser.open(reference);
    assert.ok(explanations.length > 40);
    const missed = [];
    for (const [name, explanation] of explanations) {
      // A few names have two meanings, such as FENCED.
      const urls = (await search(name)).slice(0, 2);
      const ids = urls.map((url) => url.replace(`${reference}#`, ''));
      const rows = await inPage(textOfRows, ids);
      if (!rows.some((row) => row.includes(name) && lettersOf(row).includes(lettersOf(explanation))))
        missed.push(`${name}: ${urls}`);
    }
    assert.equal(missed, []);
  });
}

siteTest('the search finds pasted lines, settings, rules, calls and topics', async () => {
  const expected = {
    '{"level":"warn","event":"process stood still","ms":900}':
      'generated/events.html#row-process-stood-still',
    'sidelog_requests_total{op="PRODUCE"} 7': 'generated/metrics.html#row-sidelog_requests_total',
    'SidelogError: LOG_NOT_FOUND: there is no log orders': 'generated/errors.html#row-log_not_found',
    SIDELOG_DATA_DIR: 'generated/settings.html#row---data-dir',
    '--data-dir': 'generated/settings.html#row---data-dir',
    'SL-BUDGET-3': '#SL-BUDGET-3',
    unattendedMs: 'types.html#GroupSummary.unattendedMs',
    append_if: 'python/Client.html#Client.append_if',
    backups: 'operating/backup.html',
    kuberntes: 'operating/deploying.html',
  };
  for (const [query, target] of Object.entries(expected))
    assert.match((await search(query)).slice(0, 3).join(' '), target, query);
});

siteTest("the first result for other systems' terms is the page that covers them", async () => {
  const expected = {
    'unique job': 'guides/tasks.html#unique-jobs',
    'cron timezone': 'guides/schedules.html',
    enqueue: 'guides/tasks.html#enqueue-and-run-a-job',
    websocket: 'guides/live-streams.html',
    topic: 'guides/kafka.html#create-topics',
    GDPR: 'guides/compaction.html#erase-a-customer',
  };
  const missed = [];
  for (const [query, target] of Object.entries(expected)) {
    const urls = await search(query);
    if (!urls[0]?.includes(target)) missed.push(`${query}: ${urls.slice(0, 3).join(' ')}`);
  }
  assert.equal(missed, []);
});

siteTest('the first result for "spring boot" is its guide', async () => {
  for (const query of ['spring boot', 'Spring Boot', 'springboot'])
    assert.is((await search(query))[0], `${base}docs/guides/spring-boot.html`, query);
});

siteTest('markup in a query is shown as text', async () => {
  await search('<img src=x> (');
  assert.is(await inPage(() => document.querySelectorAll('#site-results img').length), 0);
});

siteTest('Enter scrolls to the first result, also if the site is opened from disk', async () => {
  const isTargetVisible = () => {
    const { top } = document.querySelector(':target').getBoundingClientRect();
    return top >= document.querySelector('header').offsetHeight && top < innerHeight;
  };
  for (const root of [base, `${pathToFileURL(folder)}/`]) {
    await browser.open(`${root}docs/guides/tasks.html`);
    await browser.enter('site-query', 'STORAGE_FULL');
    await until(async () => (await inPage(isTargetVisible).catch(() => false)) === true, 60_000);
    await browser.sees('tr:target', /STORAGE_FULL/);
  }
});

siteTest('an API page shows the signature, comment and example of a call', async () => {
  for (const [language, call] of Object.entries({ typescript: 'produce', python: 'append', go: 'Append' })) {
    await browser.open(`${base}api/${language}/Client.html`);
    const heading = `[id="Client.${call}"]`;
    await browser.sees(`${heading} + pre`, /log.*Receipt/);
    await browser.sees(`${heading} + pre + p`, /record/);
    await browser.sees(`${heading} ~ figure`, /order-7.*Output:/);
  }
});

siteTest('no code block is clipped or scrolls sideways in a window of 1280 px', async () => {
  const measureBlocks = () => {
    const { right } = document.querySelector('main').getBoundingClientRect();
    return [...document.querySelectorAll('pre')].map((block) => ({
      start: block.textContent.slice(0, 40),
      fits: block.scrollWidth <= block.clientWidth && block.getBoundingClientRect().right <= right,
    }));
  };
  await browser.screen(1280, 800, 'light');
  const clipped = [];
  let count = 0;
  for (const page of readdirSync(folder, { recursive: true }).filter((name) => name.endsWith('.html'))) {
    await browser.open(base + page);
    const blocks = await inPage(measureBlocks);
    count += blocks.length;
    clipped.push(...blocks.filter(({ fits }) => !fits).map(({ start }) => `${page}: ${start}`));
  }
  assert.ok(count > 500);
  assert.equal(clipped, []);
});

siteTest('from 1280 px, 120 columns of code fit on one line, and both sidebars are usable', async () => {
  const measureLine = (columns) => {
    const main = document.querySelector('main');
    main.insertAdjacentHTML('afterbegin', `<pre><code>${'x'.repeat(columns)}</code></pre>`);
    const block = main.firstElementChild;
    return { height: block.offsetHeight, overflow: block.scrollWidth - block.clientWidth };
  };
  const isFirstLinkUncovered = (id) => {
    const link = document.querySelector(`#${id} a`);
    const { x, y, width, height } = link.getBoundingClientRect();
    return document.elementFromPoint(x + width / 2, y + height / 2) === link;
  };
  // This browser hides its scrollbar, so the first width leaves room for one.
  for (const width of [1280 - 17, 1440, 1501, 1920]) {
    await browser.screen(width, 800, 'light');
    await browser.open(`${base}docs/guides/spring-boot.html`);
    assert.equal(await inPage(measureLine, 120), await inPage(measureLine, 1), `${width} px`);
    for (const top of [0, 100_000]) {
      await inPage((top) => scrollTo(0, top), top);
      for (const id of ['site-pages', 'site-contents'])
        assert.ok(await inPage(isFirstLinkUncovered, id), `${id} at ${width} px`);
    }
  }
});

siteTest('pages fit on a phone, where a button opens the sidebar', async () => {
  await browser.screen(375, 700, 'dark');
  const generated = globSync('docs/reference/generated', '.md').map((path) => path.replace('.md', ''));
  for (const page of [...generated, 'docs/guides/tasks', 'api/typescript/Client', 'index']) {
    await browser.open(`${base}${page}.html`);
    assert.is(await inPage(() => document.documentElement.scrollWidth), 375, page);
  }
  const isSidebarVisible = () => document.getElementById('site-pages').checkVisibility();
  assert.is(await inPage(isSidebarVisible), false);
  await browser.click('Menu');
  assert.is(await inPage(isSidebarVisible), true);
});

test.run();
