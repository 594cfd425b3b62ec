// A signed link is a credential. A client or proxy can send one to the main port under any prefix, so a request's
// path must pass through `withoutLink` before it is logged.

/** The slashes may be percent-encoded. */
const LINK_START = /link(?:\/|%2f)(?:records|stream|job)(?:\/|%2f)/i;
const SIGNATURE = /\d(?:\/|%2f)[\w-]{43}/i;

export function withoutLink(path: string): string {
  const start = path.search(LINK_START);
  return start >= 0 && SIGNATURE.test(path) ? `${path.slice(0, start)}[signed link]` : path;
}
