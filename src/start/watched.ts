// A setting whose value lies in files, and which holds anew as soon as they change: certificates, tokens, the policy. The
// files may be replaced in any order, by writing, renaming or turning a symbolic link: only their content counts, which
// is read every second. (Events of the file system miss links that turn, and mounted folders.)
//
// Invariant: the value in use passed its check. Files that do not leave the old one in place, except for what they revoke.
import { SettingError } from './config.ts';
import type { Logger } from '../text/logger.ts';
import { ignoreError } from '../wire/errors.ts';

const LOOK_EVERY_MS = 1000;

export interface Source<T> {
  /** `certificate`, for the log. */
  readonly what: string;
  /** The path that the log names. */
  readonly file: string;
  /** The contents of all files. Rejects with SettingError. */
  read(): Promise<readonly Buffer[]>;
  /** What they say. Throws SettingError. */
  parse(contents: readonly Buffer[]): T;
  /** Throws SettingError when `found` is worse than `present`, which is in use. */
  compare?(found: T, present: T): void;
  /**
   * Called after each failed reload, to apply the revocations that the files still show. Resolves with a value that
   * replaces `present`, or with null. Rejects with SettingError.
   */
  salvage?(present: T): Promise<T | null>;
  /** Fields for the log about a new value, and what happened if that is not "renewed". */
  describe?(value: T, former: T): Record<string, string | number>;
}

export class Watched<T> {
  /** What is in use. */
  value: T;
  readonly #source: Source<T>;
  readonly #logger: Logger;
  /** Called with each new value, after the first. */
  onChange: (value: T) => void = () => undefined;
  /** Null while the value is a salvaged one. */
  #contents: readonly Buffer[] | null;
  #lookAtMs = -Infinity;
  #looking: Promise<void> | null = null;
  /** What was wrong at the last look ('' = nothing), and whether it was logged. */
  #fault = '';
  #faultSaid = false;

  private constructor(source: Source<T>, contents: readonly Buffer[], logger: Logger) {
    this.#source = source;
    this.#contents = contents;
    this.#logger = logger;
    this.value = source.parse(contents);
  }

  /** Reads the files for the first time. Rejects with SettingError. */
  static async open<T>(source: Source<T>, logger: Logger): Promise<Watched<T>> {
    return new Watched(source, await source.read(), logger);
  }

  tick(monotonicMs: number): void {
    if (monotonicMs < this.#lookAtMs || this.#looking !== null) return;
    this.#lookAtMs = monotonicMs + LOOK_EVERY_MS;
    void this.#begin(false);
  }

  /** Looks now, and logs the result in any case. */
  async reload(): Promise<void> {
    while (this.#looking !== null) await this.#looking;
    await this.#begin(true);
  }

  #begin(asked: boolean): Promise<void> {
    this.#looking = this.#look(asked).finally(() => (this.#looking = null));
    return this.#looking;
  }

  async #look(asked: boolean): Promise<void> {
    const { what, file } = this.#source;
    try {
      const found = await this.#source.read();
      if (this.#contents?.every((content, i) => content.equals(found[i]!))) {
        if (asked) this.#logger.log('info', `${what} unchanged`, { file });
      } else {
        this.#renew(found);
      }
      this.#fault = '';
    } catch (error) {
      if (!(error instanceof SettingError)) throw error;
      await this.#salvage();
      this.#refuse(error.message, asked);
    }
  }

  async #salvage(): Promise<void> {
    const value = await this.#source.salvage?.(this.value).catch(ignoreError(SettingError, null));
    if (value === undefined || value === null) return;
    this.#contents = null;
    this.value = value;
    this.onChange(value);
  }

  #renew(found: readonly Buffer[]): void {
    const { what, file, parse, compare, describe } = this.#source;
    const value = parse(found);
    compare?.(value, this.value);
    const { event = `${what} renewed`, ...fields } = describe?.(value, this.value) ?? {};
    this.#contents = found;
    this.value = value;
    this.onChange(value);
    this.#logger.log('info', String(event), { file, ...fields });
  }

  /** While only one of several files is replaced they may not fit, so a fault is logged only if the next look finds it again. */
  #refuse(fault: string, asked: boolean): void {
    const isNew = fault !== this.#fault;
    if (isNew) this.#faultSaid = false;
    this.#fault = fault;
    if ((isNew || this.#faultSaid) && !asked) return;
    this.#faultSaid = true;
    this.#logger.log('warn', `${this.#source.what} not renewed`, {
      reason: fault,
      effect: 'the old one stays in use',
      remedy: 'correct the file; it is reloaded without a restart',
    });
  }
}
