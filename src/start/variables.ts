// Decides whether an environment variable that is not a setting was meant to be one.
import { slipsBetween } from '../text/nearest.ts';

const PREFIX = 'SIDELOG';
/** The variables of the clients, of `sidelog work` and of a bucket's store. */
const CLIENT_VARIABLE =
  /^SIDELOG_(BUCKET_(PROXY|ALLOW_PLAINTEXT)|TO|TOKEN|TLS(_CA|_SERVERNAME)?|JOB_.*|WORKER_PID)$/;
/** The variables that Kubernetes sets for each service whose name begins with "sidelog". */
const SERVICE_VARIABLE = /^SIDELOG_((.*_)?SERVICE_.*|(.*_)?PORT(_.*)?)$/;
/** Endings that only state the type of a value, so that people add, omit or exchange them. */
const TYPE_ENDINGS = {
  path: /(DIR|DIRECTORY|FOLDER|PATH|FILE|URL|URI)$/,
  duration: /(MS|SECS|SECONDS|TIME|TIMEOUT|PERIOD)$/,
} as const;
/** A shorter name resembles too many others, as URL resembles CRL. */
const TYPO_LENGTH_MIN = 4;
const TWO_TYPOS_LENGTH_MIN = 9;

export interface SettingVariable {
  readonly name: string;
  readonly kind: string;
}

/** Whether the variable belongs to a client or to the platform, and not to the server. */
export function isForeignVariable(name: string): boolean {
  return CLIENT_VARIABLE.test(name) || SERVICE_VARIABLE.test(name);
}

/**
 * Returns the setting whose variable `name` resembles, or null. The match is stricter than that of a suggestion,
 * because it stops the server, and an app in the same container may have variables such as SIDELOG_URL.
 */
export function resembledSetting<Setting extends SettingVariable>(
  name: string,
  settings: readonly Setting[],
): Setting | null {
  const given = letters(name);
  if (isForeignVariable(name) || slipsBetween(given.slice(0, PREFIX.length), PREFIX) > 2) return null;
  const ranked = settings
    .map((setting) => ({ setting, typos: typosBetween(given, setting) }))
    .sort((a, b) => a.typos - b.typos);
  const [best] = ranked.filter(({ setting, typos }) => typos <= typosAllowed(setting));
  return best?.setting ?? null;
}

function letters(name: string): string {
  return name.toUpperCase().replace(/[^A-Z\d]/g, '');
}

function typosBetween(given: string, { name, kind }: SettingVariable): number {
  const meant = letters(name);
  const ending = kind === 'path' || kind === 'duration' ? TYPE_ENDINGS[kind] : null;
  if (ending !== null && given.replace(ending, '') === meant.replace(ending, '')) return 0;
  return slipsBetween(given, meant);
}

function typosAllowed({ name }: SettingVariable): number {
  const length = letters(name).length - PREFIX.length;
  if (length < TYPO_LENGTH_MIN) return 0;
  return length < TWO_TYPOS_LENGTH_MIN ? 1 : 2;
}
