// Finds settings with which a server starts, but which cannot have their intended effect.
import type { Settings } from './config.ts';

const ORIGIN = /^(\*|null|[a-z][a-z\d+.-]*:\/\/[^/*\s]+)$/i;
const DEFAULT_PORT = /^(http:.*:80|https:.*:443)$/i;

/** Returns one sentence for each such setting. */
export function settingWarnings(settings: Settings): string[] {
  return [...linkWarnings(settings), ...originWarnings(settings)];
}

function linkWarnings({ linkListen, linkSecretFile }: Settings): string[] {
  const isUnused = linkListen === null && linkSecretFile !== null;
  return isUnused ? ['--link-secret-file has no effect without --link-listen'] : [];
}

function originWarnings({ httpOrigin }: Settings): string[] {
  const rule = 'it must have a scheme, and no path, wildcard or default port, as in https://app.example';
  return httpOrigin
    .filter((origin) => !ORIGIN.test(origin) || DEFAULT_PORT.test(origin))
    .map((origin) => `--http-origin ${origin} matches no browser's origin: ${rule}`);
}
