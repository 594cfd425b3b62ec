// Topic ids. An id is a hash of the topic's name, and not the log's uid, which changes when a log is restored,
// undeleted or recreated. franz-go permanently stops producing and committing when it sees a new id.
import { createHash } from 'node:crypto';
import type { Directory } from '../../node/directory.ts';
import { listTopics } from './partitions.ts';

const ID_LENGTH = 32;
/** The number of deleted topics whose ids are remembered. */
const DELETED_MAX = 10_000;

export function topicIdOf(name: string): string {
  return createHash('sha256').update(name).digest('hex').slice(0, ID_LENGTH);
}

export class TopicIds {
  readonly #directory: Directory;
  /** The deleted topics come first, and the oldest of them at the front. */
  readonly #names = new Map<string, string>();
  #version: number | null = null;

  constructor(directory: Directory) {
    this.#directory = directory;
  }

  /** Also knows deleted topics, so that a consumer keeps its place and notices when its topic is recreated. */
  nameOf(id: string): string | null {
    if (!this.#names.has(id) && this.#version !== this.#directory.version) this.#refresh();
    return this.#names.get(id) ?? null;
  }

  #refresh(): void {
    const topics = listTopics(this.#directory);
    this.#version = this.#directory.version;
    for (const topic of topics) {
      const id = topicIdOf(topic);
      this.#names.delete(id);
      this.#names.set(id, topic);
    }
    for (const id of this.#names.keys()) {
      if (this.#names.size <= topics.length + DELETED_MAX) break;
      this.#names.delete(id);
    }
  }
}
