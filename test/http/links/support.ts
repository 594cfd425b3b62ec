// A server with a link port, and a reader of server-sent events.
import { writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import { signLink } from '../../../src/client/sign-link.ts';
import { serve } from '../../support/in-process.ts';
import { temporaryFolder, until } from '../../support/sidecar.ts';
import { send } from '../support.ts';

export const SECRET = 'first-secret-'.repeat(3);
export const TIMEOUT_MS = 60_000;

export function secretFile(content = `${SECRET} chat*\n`) {
  const file = join(temporaryFolder(), 'links.txt');
  writeFileSync(file, content);
  return file;
}

export const linkFlags = (file = secretFile(), address = '127.0.0.1:0') => [
  '--link-listen',
  address,
  '--link-secret-file',
  file,
];

export async function serveLinks(args = [], options = {}) {
  const file = secretFile();
  const server = await serve({ args: [...linkFlags(file), ...args], ...options });
  return { ...server, file };
}

export async function createLog(server, name = 'chat') {
  const url = `http://${server.address}/v1/logs/${name}`;
  assert.is((await send(url, 'PUT', { keyIndex: true })).status, 201);
  return {
    url,
    async append(key, ...values) {
      const { status, text } = await send(
        `${url}/records`,
        'POST',
        values.map((value) => ({ key, value })),
      );
      assert.is(status, 200, text);
    },
    link: (key, options = {}) =>
      `http://${server.ready.linkAddress}${signLink(name, key, { secret: SECRET, ...options })}`,
  };
}

export const valuesOf = ({ json }) => json.records.map(({ value }) => value);

/** One response, requested as an EventSource requests it. */
export class Events {
  text = '';
  status = 0;
  headers = {};
  hasEnded = false;

  constructor(url, headers = {}) {
    this.request = get(
      url,
      { agent: false, headers: { accept: 'text/event-stream', ...headers } },
      (response) => {
        this.status = response.statusCode;
        this.headers = response.headers;
        response.setEncoding('utf8').on('data', (text) => (this.text += text));
        response.on('close', () => (this.hasEnded = true));
      },
    ).on('error', () => (this.hasEnded = true));
  }

  get all() {
    const fieldsOf = (block) => [...block.matchAll(/^(\w+): ?(.*)$/gm)].map((match) => match.slice(1));
    return this.text
      .split('\n\n')
      .slice(0, -1)
      .map((block) => Object.fromEntries(fieldsOf(block)));
  }

  get values() {
    return this.all.filter(({ event }) => event === undefined).map(({ data }) => JSON.parse(data).value);
  }

  async sees(pattern) {
    await until(() => pattern.test(this.text) || this.hasEnded, TIMEOUT_MS);
    assert.match(this.text, pattern, this.text);
    return this;
  }

  caughtUp() {
    return this.sees(/"upToDate":true/);
  }

  ended() {
    return until(() => this.hasEnded && this, TIMEOUT_MS);
  }
}
