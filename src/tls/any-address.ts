// Listening on `::`, which takes IPv6 and IPv4 alike. So that one setting serves every network, it also works
// on a kernel without IPv6.

/** Calls `listen` with `host`, or with 0.0.0.0 for `::` without IPv6. Resolves with that host. */
export async function listenOn(host: string, listen: (host: string) => Promise<void>): Promise<string> {
  try {
    await listen(host);
    return host;
  } catch (error) {
    if (host !== '::' || (error as NodeJS.ErrnoException).code !== 'EAFNOSUPPORT') throw error;
    return listenOn('0.0.0.0', listen);
  }
}
