// Finds settings with which a server starts, but which cannot have their intended effect.
import { accessSync, constants, existsSync } from 'node:fs';
import { dirname, resolve, sep } from 'node:path';
import type { Settings } from './config.ts';

const ORIGIN = /^(\*|null|[a-z][a-z\d+.-]*:\/\/[^/*\s]+)$/i;
const DEFAULT_PORT = /^(http:.*:80|https:.*:443)$/i;

/** Returns one sentence for each such setting. */
export function settingWarnings(settings: Settings): string[] {
  return [...linkWarnings(settings), ...originWarnings(settings), ...auditLogWarnings(settings)];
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

function auditLogWarnings({ auditLog, dataDir }: Settings): string[] {
  if (auditLog === null) return [];
  const target = resolve(existsSync(auditLog) ? auditLog : dirname(auditLog));
  const isCreatedAtStartup = !existsSync(target) && (resolve(dataDir) + sep).startsWith(target + sep);
  try {
    if (!isCreatedAtStartup) accessSync(target, constants.W_OK);
    return [];
  } catch (error) {
    return [`--audit-log ${auditLog} cannot be written: ${(error as Error).message}`];
  }
}
