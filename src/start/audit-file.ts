// Checks at startup that the audit log can be written, because the server would otherwise drop every line.
import { accessSync, constants, existsSync } from 'node:fs';
import { dirname, resolve, sep } from 'node:path';
import { SettingError, type Settings } from './config.ts';

/** Throws SettingError. */
export function checkAuditFile({ auditLog, dataDir }: Pick<Settings, 'auditLog' | 'dataDir'>): void {
  if (auditLog === null) return;
  const target = resolve(existsSync(auditLog) ? auditLog : dirname(auditLog));
  const isCreatedAtStartup = !existsSync(target) && (resolve(dataDir) + sep).startsWith(target + sep);
  try {
    if (!isCreatedAtStartup) accessSync(target, constants.W_OK);
  } catch (error) {
    throw new SettingError(`--audit-log ${auditLog} cannot be written: ${(error as Error).message}`);
  }
}
