// Finds the settings from which Amazon's SDKs derive a special endpoint, and sidelog does not. Pure.
import type { Environment } from '../http/settings.ts';
import { ownEndpoint, regionOf } from './location.ts';
import type { Profile } from './profile.ts';

const VARIANTS = [
  { variable: 'AWS_USE_FIPS_ENDPOINT', keys: ['use_fips_endpoint'], kind: 'FIPS' },
  {
    variable: 'AWS_USE_DUALSTACK_ENDPOINT',
    keys: ['use_dualstack_endpoint', 's3.use_dualstack_endpoint'],
    kind: 'dual-stack',
  },
] as const;

/** The European Sovereign Cloud and the isolated partitions have their own domains. */
const SOVEREIGN_REGION = /^(eusc|[a-z]+-iso[a-z]?)-/;

/** Returns one sentence for each ignored setting, unless all endpoints in use are set explicitly. */
export function ignoredSettings(env: Environment, profile: Profile): string[] {
  const usesSts = Boolean(env.AWS_WEB_IDENTITY_TOKEN_FILE) && !env.AWS_ACCESS_KEY_ID;
  const missing = (usesSts ? (['s3', 'sts'] as const) : (['s3'] as const))
    .filter((service) => ownEndpoint(service, env, profile) === null)
    .map((service) => `AWS_ENDPOINT_URL_${service.toUpperCase()}`)
    .join(' and ');
  if (missing === '') return [];
  const warnings: string[] = [];
  for (const { variable, keys, kind } of VARIANTS) {
    const name = env[variable] ? variable : keys.find((key) => isTrue(profile.get(key)));
    if (name === undefined || (name === variable && !isTrue(env[variable]))) continue;
    warnings.push(`sidelog ignores ${name} and uses the standard endpoint; set ${missing} to use ${kind}`);
  }
  const region = regionOf(env, profile) ?? '';
  if (SOVEREIGN_REGION.test(region)) {
    warnings.push(`sidelog connects to amazonaws.com, which does not serve ${region}; set ${missing}`);
  }
  return warnings;
}

function isTrue(text = ''): boolean {
  return text.trim().toLowerCase() === 'true';
}
