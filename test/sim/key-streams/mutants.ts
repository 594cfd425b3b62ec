// The names and descriptions of the bugs in test/planted/key-stream-bugs.ts.
export const KEY_STREAM_MUTANTS: readonly (readonly [name: string, what: string])[] = [
  ['stream-read-skips-trimmed-records', 'a reader of a stream continues after a trim without an error'],
  ['stream-cache-mixes-keys', 'the streams of a log share one cache entry'],
  ['stream-offset-survives-deletion', 'an offset of a deleted stream reads the stream that replaced it'],
  ['deleted-stream-stays-cached', 'the leader keeps the state of a stream that it has deleted'],
  ['stream-close-not-stored', 'a closed stream is open again once its state is read from the log'],
  ['displaced-producer-forgotten', 'a displaced producer that retries its first request counts as new'],
  ['stream-cache-not-checked', 'a node uses a cached state although the key has newer records'],
  ['stream-ack-before-commit', 'an append to a stream is acknowledged before it is committed'],
  ['link-renews-stream', 'a read through a link renews the TTL'],
];
