// `serve` of the ES module. The server is in the other built file, which is loaded only when it is wanted.
// In the CommonJS file `serve` is that of embedded.ts.

/**
 * Settings as in the JSON file of `sidelog serve --config`: `{ dataDir: './data', listen: '127.0.0.1:8400' }`.
 * By default a free port is taken, and the log has only warnings and errors.
 */
export interface ServeOptions {
  /** Where everything is kept; `./data` by default. */
  readonly dataDir?: string;
  readonly listen?: string;
  readonly [setting: string]: unknown;
}

/** A sidecar inside this process. */
export interface EmbeddedSidecar {
  /** For `connect`. */
  readonly address: string;
  /** For `connect`: the token of the identity `local`. Present only with `tokens`, and without `noLocalIdentity`. */
  readonly token?: string | undefined;
  /** The address that serves signed links. Present only with the setting `linkListen`. */
  readonly linkAddress?: string;
  /** Finishes what was begun, and closes the logs. Rejects if the disk does not answer in time. */
  stop(): Promise<void>;
}

/** Not for the eyes of bundlers: they would take in the whole server. */
const SERVER_FILE = './sidelog.cjs';

/**
 * Runs a sidecar inside this process, for tests and small tools. Rejects with an error whose message says what to do, for
 * example when a setting is wrong or another process uses the directory.
 */
export async function serve(options: ServeOptions = {}): Promise<EmbeddedSidecar> {
  const server = (await import(SERVER_FILE)) as { serve: typeof serve };
  return server.serve(options);
}
