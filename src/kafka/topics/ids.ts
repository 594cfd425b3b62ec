// Topic ids. An id is a hash of the topic's name and salt (serve/topics/declaration.ts). It is not the log's uid, which
// changes when a log is restored, undeleted or recreated, because franz-go stops permanently when it sees a new id.
import { createHash } from 'node:crypto';
import type { Directory } from '../../node/directory.ts';
import { listTopics } from './partitions.ts';

const ID_LENGTH = 32;
/** The number of deleted topics whose ids are remembered. */
const DELETED_MAX = 10_000;

export function topicIdOf(name: string, salt = 0): string {
  const text = salt === 0 ? name : `${name}/${salt}`;
  return createHash('sha256').update(text).digest('hex').slice(0, ID_LENGTH);
}

export class TopicIds {
  readonly #directory: Directory;
  /** The deleted topics come first, and the oldest of them at the front. */
  readonly #names = new Map<string, { readonly name: string; readonly salt: number }>();
  #version: number | null = null;

  constructor(directory: Directory) {
    this.#directory = directory;
  }

  idOf(name: string): string {
    return topicIdOf(name, this.#saltOf(name) ?? 0);
  }

  /** Also knows deleted topics, so that a consumer keeps its place and notices when its topic is recreated. */
  nameOf(id: string): string | null {
    if (!this.#names.has(id) && this.#version !== this.#directory.version) this.#refresh();
    const known = this.#names.get(id);
    if (known === undefined) return null;
    const salt = this.#saltOf(known.name);
    return salt === null || salt === known.salt ? known.name : null;
  }

  /** Returns null for an unknown topic. */
  #saltOf(name: string): number | null {
    const place = this.#directory.find(name);
    return place === null ? null : (place.log.settings.declared?.idSalt ?? 0);
  }

  #refresh(): void {
    const topics = listTopics(this.#directory);
    this.#version = this.#directory.version;
    for (const topic of topics) {
      const salt = this.#saltOf(topic) ?? 0;
      const id = topicIdOf(topic, salt);
      this.#names.delete(id);
      this.#names.set(id, { name: topic, salt });
    }
    for (const id of this.#names.keys()) {
      if (this.#names.size <= topics.length + DELETED_MAX) break;
      this.#names.delete(id);
    }
  }
}
