// One connection of a mirror's task, for the work that runs beside the copying of records.
import { NONE } from '../../wire/limits.ts';
import { Alarm } from '../forwards/alarm.ts';
import { ForwardError } from '../forwards/retries.ts';
import type { Copy } from './copy.ts';
import type { SourceLog } from './source.ts';
import type { Mirror } from './task.ts';

const CHECK_EVERY_MS = 50;

/** A session begins once the mirror has resumed in its source, so all offsets within it belong to one history. */
export class MirrorSession {
  readonly source: SourceLog;
  isOpen = true;
  readonly #mirror: Mirror;
  readonly #copy: Copy;

  constructor(mirror: Mirror, copy: Copy, source: SourceLog) {
    this.source = source;
    this.#mirror = mirror;
    this.#copy = copy;
  }

  /**
   * Resolves once the mirror has committed the source's records below `end`, and is not loading. Rejects with
   * ForwardError or ProtocolError.
   */
  async reach(end: number): Promise<void> {
    const { service } = this.#mirror;
    const alarm = new Alarm(service.parts.deadlines);
    while (!this.#hasReached(end)) await alarm.sleep(service.clockMs + CHECK_EVERY_MS);
    await this.#copy.committed();
    if (!this.#hasReached(end)) return this.reach(end);
  }

  #hasReached(end: number): boolean {
    if (!this.isOpen) throw new ForwardError('retrying', 'the connection to the source ended');
    const { next, loadEnd } = this.#copy.progress;
    return next >= end && loadEnd === NONE;
  }
}
