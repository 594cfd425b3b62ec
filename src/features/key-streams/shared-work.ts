// Lets concurrent callers share one execution. An append wakes all readers of its stream, and a search for each
// of them would multiply the append's size.
export class SharedWork<Result> {
  readonly #running = new Map<string, Promise<Result>>();

  /** Starts `work`, unless work with the same name is running. */
  run(name: string, work: () => Promise<Result>): Promise<Result> {
    let result = this.#running.get(name);
    if (result === undefined) {
      result = work();
      this.#running.set(name, result);
      const forget = (): boolean => this.#running.delete(name);
      result.then(forget, forget);
    }
    return result;
  }
}
