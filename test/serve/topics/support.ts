// A server with partitioned topics, as its users reach it.
import * as assert from 'uvu/assert';
import { run } from '../../support/in-process.ts';
import type { RunResult, Server } from '../../support/sidecar.ts';

export type Json = Record<string, unknown>;

export class TopicUser {
  readonly #address: string;
  readonly #token: string | undefined;

  constructor({ address }: Server, token?: string) {
    this.#address = address;
    this.#token = token;
  }

  run(line: string): Promise<RunResult> {
    const env = { SIDELOG_TO: this.#address, ...(this.#token && { SIDELOG_TOKEN: this.#token }) };
    return run(line.split(' '), { env });
  }

  /** Runs a command that must succeed, and returns its lines. */
  async lines(line: string): Promise<string[]> {
    const { code, stdout, stderr } = await this.run(line);
    assert.is(code, 0, `${line}: ${stderr}`);
    return stdout.split('\n').slice(0, -1);
  }

  async json(line: string): Promise<Json[]> {
    return (await this.lines(line)).map((text) => JSON.parse(text));
  }

  /** Runs a command that must fail, and returns its message. */
  async refusal(line: string): Promise<string> {
    const { code, stderr } = await this.run(line);
    assert.is.not(code, 0, `${line} has succeeded`);
    return stderr;
  }

  async http(method: string, path: string, body?: object): Promise<Json & { status: number }> {
    const headers = {
      'content-type': 'application/json',
      ...(this.#token && { authorization: `Bearer ${this.#token}` }),
    };
    const request = { method, headers, ...(body && { body: JSON.stringify(body) }) };
    const response = await fetch(`http://${this.#address}/v1/${path}`, request);
    const text = await response.text();
    return { ...(text.startsWith('{') ? JSON.parse(text) : { message: text }), status: response.status };
  }

  /** Creates a topic in which each partition has its own index as its only record. */
  async fill(topic: string, count: number): Promise<void> {
    await this.lines(`log create ${topic} --partitions ${count}`);
    for (let index = 0; index < count; index++) await this.lines(`produce ${topic}.p${index} ${index}`);
  }

  /** Like `fill`, but the topic begins as a plain log. */
  async grow(topic: string, count: number): Promise<void> {
    await this.lines(`log create ${topic}`);
    await this.lines(`produce ${topic} 0`);
    await this.lines(`log alter ${topic} --partitions ${count} --yes`);
    for (let index = 1; index < count; index++) await this.lines(`produce ${topic}.p${index} ${index}`);
  }

  /** Returns the values of each partition, or null for an offline one. */
  async contents(topic: string): Promise<(string | null)[]> {
    const { partitions, offlinePartitions } = await this.http('GET', `logs/${topic}`);
    const read = async (index: number): Promise<string | null> =>
      (offlinePartitions as number[]).includes(index)
        ? null
        : (await this.lines(`consume ${topic}.p${index} --until end`)).join();
    return Promise.all(Array.from({ length: partitions as number }, (_, index) => read(index)));
  }

  /** Returns the names of all logs that begin with `prefix`, including heads and partitions. */
  async names(prefix: string): Promise<string[]> {
    return ((await this.http('GET', `logs?prefix=${prefix}`))['logs'] as Json[]).map(({ log }) =>
      String(log),
    );
  }
}
