// A copy of the chat app with its server, and the app's page in Chromium.
import { copyFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import { freeAddress, freePort, until } from '../../support/sidecar.ts';
import { copyApp, linkPackages, start, TIMEOUT_MS } from '../local-processes.ts';

/** With an observer, the stand-ins are wrapped. The app, its page and its commands are always unchanged. */
export async function install(observer = null) {
  const folder = copyApp('chat');
  linkPackages(folder);
  const address = await freeAddress();
  const variables = { SIDELOG_LISTEN: address, SIDELOG_TO: address, LINK_PORT: String(await freePort()) };
  if (observer !== null) {
    variables.OBSERVER_URL = await observer.listen();
    renameSync(join(folder, 'services.ts'), join(folder, 'shipped-services.ts'));
    copyFileSync('test/apps/chat/observed-services.mjs', join(folder, 'services.ts'));
  }
  return {
    folder,
    address,
    async startServer() {
      const server = start(folder, 'npm run server', variables);
      await server.printed(/"event":"ready"/);
      return { ...server, signal: (name) => server.kill(/sidelog.* serve/, name) };
    },
    async startApp(command = 'npm run app', to = address) {
      const port = await freePort();
      const app = start(folder, command, { ...variables, SIDELOG_TO: to, PORT: String(port) });
      await app.printed(/app is listening/);
      const signal = (name) => app.kill(/^node --import tsx/, name);
      return { ...app, port, url: `http://127.0.0.1:${port}/`, signal };
    },
  };
}

const READ_REPLIES = `new Promise((resolve) => setTimeout(resolve, 50)).then(() =>
  [...document.querySelectorAll('article')].map(({ children: [prompt, reply, state] }) =>
    ({ prompt: prompt.textContent, text: reply.textContent, state: state.textContent })))`;

export class ChatPage {
  constructor(browser) {
    this.browser = browser;
  }

  async open(app, tenant = 'acme') {
    await this.browser.open('about:blank');
    await this.browser.open(`${app.url}?tenant=${tenant}`);
  }

  async ask(prompt) {
    await this.browser.enter('prompt', prompt);
    await this.#waitFor((replies) => replies.some((reply) => reply.prompt === prompt));
  }

  /** Waits for the end of the text, and then requires that nothing precedes it. */
  async shows({ prompt, text }) {
    const textIn = (replies) => replies.find((reply) => reply.prompt === prompt)?.text;
    assert.is(textIn(await this.#waitFor((replies) => textIn(replies)?.endsWith(text))), text);
  }

  /** Resolves with the replies once there are at least `count`, and none is being written. */
  ended(count) {
    return this.#waitFor((all) => all.length >= count && all.every(({ state }) => state !== 'Writing…'));
  }

  async #waitFor(condition) {
    let replies = [];
    await until(async () => {
      replies = await this.browser.evaluate(READ_REPLIES);
      return condition(replies);
    }, TIMEOUT_MS).catch(() => assert.unreachable(`the page still shows ${JSON.stringify(replies)}`));
    assert.equal(this.browser.faults, []);
    return replies;
  }
}
