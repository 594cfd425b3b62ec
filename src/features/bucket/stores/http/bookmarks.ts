// Remembers continuation tokens for stores whose listings cannot start at a key, such as OneLake. Without the
// tokens, every poll would page through all old objects again.

const BOOKMARKS_MAX = 16;

export interface Bookmark {
  readonly prefix: string;
  /** The first key of the page that `token` returned. */
  readonly firstKey: string;
  readonly token: string;
}

export class Bookmarks {
  #bookmarks: Bookmark[] = [];

  /** Removes and returns the last bookmark at or before `key`. A token that fails is thus used only once. */
  take(prefix: string, key: string): Bookmark | null {
    let best: Bookmark | null = null;
    for (const one of this.#bookmarks) {
      if (one.prefix === prefix && one.firstKey <= key && one.firstKey > (best?.firstKey ?? '')) best = one;
    }
    this.#bookmarks = this.#bookmarks.filter((one) => one !== best);
    return best;
  }

  add(bookmark: Bookmark): void {
    this.#bookmarks = [...this.#bookmarks, bookmark].slice(-BOOKMARKS_MAX);
  }
}
