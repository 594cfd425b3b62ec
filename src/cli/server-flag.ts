// `--from ADDR` is an older name of `--to ADDR`, and scripts still use it. `consume --from` also says where
// to begin to read, so the value decides which one is meant.

/** `time:1700` and `position:8400` look like HOST:PORT, and so does a time without its prefix. */
const READ_START = /^(time:|position:|\d{4}-\d\d-\d\d[T ])/;
const ADDRESS = /^unix:|^\/|^[a-z]+:\/\/|:\d+$/;

export function isServerAddress(text: string): boolean {
  return ADDRESS.test(text) && !READ_START.test(text);
}
