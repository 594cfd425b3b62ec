// Chromium with one tab, driven over its debugging pipe: JSON messages of the DevTools protocol, each ended by a zero byte.
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import type { Readable, Writable } from 'node:stream';
import { exitOf, hasProgram, temporaryFolder, until } from '../support/sidecar.ts';

export const hasBrowser = hasProgram('chromium');

const PATIENCE_MS = 60_000;
const FLAGS = [
  '--headless', '--remote-debugging-pipe', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update',
  '--disable-sync', '--disable-dev-shm-usage', '--no-proxy-server', '--hide-scrollbars', '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
  // As root it does not start with its sandbox.
  ...(process.getuid?.() === 0 ? ['--no-sandbox'] : []),
];

interface Message {
  readonly id?: number;
  readonly method?: string;
  readonly params?: { readonly request?: { readonly url: string }; readonly entry?: { readonly source: string } };
  readonly result?: unknown;
  readonly error?: { readonly message: string };
}

export class Browser {
  /** Since `open`: the URLs that the page has asked for; its uncaught errors, and what its policy has refused. */
  requests: string[] = [];
  faults: string[] = [];
  readonly #child: ChildProcess;
  readonly #answers = new Map<number, Message>();
  #lastId = 0;
  #sessionId: string | undefined;

  private constructor() {
    const folder = temporaryFolder();
    this.#child = spawn('chromium', [...FLAGS, `--user-data-dir=${folder}`], { detached: true, stdio: ['ignore', 'ignore', 'ignore', 'pipe', 'pipe'], env: { ...process.env, TMPDIR: folder } });
    // A browser that is gone shows by the answers that do not come.
    for (const pipe of this.#child.stdio) pipe?.on('error', () => undefined);
    let rest = '';
    (this.#child.stdio[4] as Readable).setEncoding('utf8').on('data', (text: string) => {
      const messages = (rest + text).split('\0');
      rest = messages.pop()!;
      for (const message of messages) this.#take(JSON.parse(message) as Message);
    });
  }

  static async start(): Promise<Browser> {
    const browser = new Browser();
    const { targetId } = await browser.send<{ targetId: string }>('Target.createTarget', { url: 'about:blank' });
    browser.#sessionId = (await browser.send<{ sessionId: string }>('Target.attachToTarget', { targetId, flatten: true })).sessionId;
    for (const domain of ['Runtime', 'Log', 'Network']) await browser.send(`${domain}.enable`);
    await browser.send('Emulation.setFocusEmulationEnabled', { enabled: true });
    return browser;
  }

  #take(message: Message): void {
    const { id, method, params } = message;
    if (id !== undefined) this.#answers.set(id, message);
    if (method === 'Network.requestWillBeSent') this.requests.push(params!.request!.url);
    if (method === 'Runtime.exceptionThrown' || ['security', 'rendering'].includes(params?.entry?.source ?? '')) this.faults.push(JSON.stringify(params));
  }

  /** Rejects when the browser refuses, or does not answer. */
  async send<Result>(method: string, params: object = {}): Promise<Result> {
    const id = ++this.#lastId;
    (this.#child.stdio[3] as Writable).write(`${JSON.stringify({ id, method, params, sessionId: this.#sessionId })}\0`);
    const { result, error } = await until(() => this.#answers.get(id), PATIENCE_MS);
    if (error !== undefined) throw new Error(`${method}: ${error.message}`);
    return result as Result;
  }

  /** Resolves when the page is loaded. */
  async open(url: string): Promise<void> {
    this.requests = [];
    this.faults = [];
    await until(async () => !('errorText' in (await this.send<object>('Page.navigate', { url }))), PATIENCE_MS);
    await until(() => this.evaluate(`location.href === '${url}' && document.readyState === 'complete'`).catch(() => false), PATIENCE_MS);
  }

  async evaluate<Value>(expression: string): Promise<Value> {
    return (await this.send<{ result: { value: Value } }>('Runtime.evaluate', { expression, returnByValue: true, awaitPromise: true })).result.value;
  }

  /** Waits until an element shows a text; all white space counts as one blank. */
  async sees(selector: string, pattern: RegExp): Promise<void> {
    let text = '';
    const look = `new Promise((done) => setTimeout(done, 50)).then(() => document.querySelector('${selector}')?.innerText ?? '')`;
    await until(async () => pattern.test((text = (await this.evaluate<string>(look)).replace(/\s+/g, ' '))), PATIENCE_MS).catch((cause: unknown) => {
      throw new Error(`${selector} shows "${text}", not ${pattern}`, { cause });
    });
  }

  /** Clicks the link or button with this text, once it is there. */
  async click(text: string): Promise<void> {
    const all = `[...document.querySelectorAll('a[href], button')]`;
    const found = `${all}.find((one) => one.checkVisibility() && one.innerText === ${JSON.stringify(text)})`;
    await until(() => this.evaluate(`((one) => (one?.click(), one !== undefined))(${found})`), PATIENCE_MS);
  }

  /** Types into a field in place of what it has, and presses Enter. */
  async enter(id: string, text: string): Promise<void> {
    await this.evaluate(`((field) => (field.focus(), field.select()))(document.getElementById('${id}'))`);
    await this.send('Input.insertText', { text });
    await this.press('Enter');
  }

  async press(key: 'Tab' | 'Enter'): Promise<void> {
    const codes = key === 'Tab' ? { windowsVirtualKeyCode: 9 } : { windowsVirtualKeyCode: 13, text: '\r' };
    for (const type of ['keyDown', 'keyUp']) await this.send('Input.dispatchKeyEvent', { type, key, ...codes });
  }

  /** Sizes in CSS pixels. */
  async screen(width: number, height: number, scheme: 'light' | 'dark'): Promise<void> {
    await this.send('Emulation.setDeviceMetricsOverride', { width, height, deviceScaleFactor: 1, mobile: width < 600 });
    await this.send('Emulation.setEmulatedMedia', { features: [{ name: 'prefers-color-scheme', value: scheme }] });
  }

  /** Ends it with all its processes. */
  async close(): Promise<void> {
    process.kill(-this.#child.pid!, 'SIGKILL');
    await exitOf(this.#child);
  }
}
