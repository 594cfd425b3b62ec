// Reads the standard AWS settings: `AWS_` environment variables, and a profile from ~/.aws/config and
// ~/.aws/credentials.
import { join } from 'node:path';
import { printable } from '../../../../text/printable.ts';
import { type Environment, readNamedFile, StoreSettingError } from '../http/settings.ts';

/** A profile's settings by name. A nested setting has a dotted name, such as `s3.addressing_style`. */
export type Profile = ReadonlyMap<string, string>;

/** Reads both files on every call. Throws StoreSettingError. */
export function readProfile(env: Environment): Profile {
  const variable = env.AWS_PROFILE ? 'AWS_PROFILE' : 'AWS_DEFAULT_PROFILE';
  const name = env[variable] || 'default';
  const config = readSections(env, 'AWS_CONFIG_FILE', 'config');
  const credentials = readSections(env, 'AWS_SHARED_CREDENTIALS_FILE', 'credentials');
  const own = config.get(`profile ${name}`) ?? (name === 'default' ? config.get(name) : undefined);
  const keys = credentials.get(name);
  if (own === undefined && keys === undefined && name !== 'default') {
    throw new StoreSettingError(
      `${variable} names ${printable(name)}, which is in neither the config nor the credentials file`,
    );
  }
  const services = config.get(`services ${own?.get('services')}`);
  return new Map([...(services ?? []), ...(own ?? []), ...(keys ?? [])]);
}

function readSections(env: Environment, variable: string, usualName: string): Map<string, Profile> {
  const path = env[variable] || (env.HOME ? join(env.HOME, '.aws', usualName) : '');
  try {
    return parseSections(path === '' ? '' : readNamedFile(variable, path));
  } catch (error) {
    const { code = '' } = (error as Error).cause as NodeJS.ErrnoException;
    // In a container, the home directory is often missing or owned by another user.
    if (['ENOENT', 'ENOTDIR'].includes(code) || (code === 'EACCES' && !env[variable])) return new Map();
    throw error;
  }
}

function parseSections(text: string): Map<string, Profile> {
  const sections = new Map<string, Map<string, string>>();
  let section = new Map<string, string>();
  let parent = '';
  for (const line of text.split('\n')) {
    const bare = line.replace(/(^|\s)[#;].*/s, '').trim();
    const equals = bare.indexOf('=');
    if (bare.startsWith('[') && bare.endsWith(']')) {
      const name = bare.slice(1, -1).trim().replace(/\s+/, ' ');
      section = sections.get(name) ?? new Map();
      sections.set(name, section);
      parent = '';
    } else if (equals > 0) {
      const [name, value] = [bare.slice(0, equals).trim().toLowerCase(), bare.slice(equals + 1).trim()];
      const isNested = parent !== '' && /^\s/.test(line);
      if (!isNested) parent = value === '' ? name : '';
      if (value !== '') section.set(isNested ? `${parent}.${name}` : name, value);
    }
  }
  return sections;
}
