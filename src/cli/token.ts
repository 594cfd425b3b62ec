// `sidelog token …`: bearer tokens for clients that have no certificate. The file keeps hashes, so a token is shown once.
import { randomBytes } from 'node:crypto';
import { appendFileSync, existsSync, realpathSync, statSync, truncateSync } from 'node:fs';
import { RESERVED } from '../tls/trust.ts';
import { makeToken, parseTokens, revocationLine, revokedTokensIn, tokenLine, TOKENS_MAX } from '../access/tokens.ts';
import type { ListedToken } from '../access/tokens.ts';
import { syncParentDirectory } from '../start/durable-directory.ts';
import { FILE_SIZE_MAX, readInputFileSync } from '../files/input-file.ts';
import { decodeText, linesOf } from '../text/lines.ts';
import { checkOwner, inFolder, parseLife, replace } from './certs/certs.ts';
import { CliError, Exit } from './command.ts';
import type { Command, CommandInput, ExitCode, OptionSpecs, OptionValues } from './command.ts';
import { parsedOption, setting } from './connection.ts';
import { printJson, writeStdout } from './output/stdout.ts';
import { formatTable } from './output/terminal.ts';
import { shellWord } from '../wire/shell-word.ts';

const USUAL = 'tokens.csv';
/** Older revocations are removed from the file. The nodes that have read them keep them. */
const REVOCATIONS_KEPT = 10_000;
const FILE: OptionSpecs = { tokens: { type: 'string', hint: 'FILE', help: `the --tokens file of the server (default ${USUAL})` } };

export const tokenCommands: readonly Command[] = [
  {
    name: 'token create', operands: 'CLIENT', arity: [1, 1], run: create,
    summary: 'create a token for a client, and print it once',
    options: { ...FILE, 'valid-for': { type: 'string', hint: 'TIME', help: 'how long it is valid, such as 90d (default: until it is revoked)' } },
    details: 'Only a hash is stored. Give the token to the client as SIDELOG_TOKEN. A running server reloads the file.',
  },
  {
    name: 'token list', run: list,
    summary: 'list the owners and expiry of tokens',
    options: FILE,
  },
  {
    name: 'token revoke', operands: 'CLIENT|ID', arity: [1, 1], run: revoke,
    summary: 'revoke a token, or all tokens of a client, and close their connections',
    options: FILE,
    details: 'A comment with the hash replaces the token. A node that reads it tells the other nodes of its cluster.',
  },
];

const fileOf = (values: OptionValues): string => setting(values, 'tokens') ?? USUAL;

async function create({ values, operands }: CommandInput): Promise<ExitCode> {
  const name = operands[0]!;
  checkOwner('CLIENT', name);
  if (RESERVED.has(name)) throw new CliError(`CLIENT: "${name}" is kept for clients without a token`, Exit.usage);
  const file = fileOf(values);
  const lifeMs = parsedOption(values, 'valid-for', parseLife) ?? Infinity;
  // A file that the server would not take is not added to.
  const { text, tokens } = existsSync(file) ? read(file) : { text: '', tokens: [] };
  const { secret, token } = makeToken(name, Date.now() + lifeMs, randomBytes);
  const added = (text === '' || text.endsWith('\n') ? '' : '\n') + tokenLine(token);
  if (tokens.length >= TOKENS_MAX || Buffer.byteLength(text + added) > FILE_SIZE_MAX.tokens) {
    throw new CliError(`${file} is full with ${tokens.length} tokens; revoke those that are no longer used`);
  }
  inFolder(file, () => appendWhole(file, added));
  void writeStdout(`${secret}\n`);
  if (process.stdout.isTTY) process.stderr.write(`\nThis is shown once. Next:\n  sidelog serve --tokens ${shellWord(file)} …\n  SIDELOG_TOKEN=… sidelog log list …\n`);
  return Exit.ok;
}

/** A full disk may take half a line, and no server starts with that. */
function appendWhole(file: string, text: string): void {
  const size = existsSync(file) ? statSync(file).size : 0;
  try {
    appendFileSync(file, text, { mode: 0o600, flush: true });
    syncParentDirectory(realpathSync(file));
  } catch (error) {
    if (existsSync(file)) truncateSync(file, size);
    throw error;
  }
}

async function list({ values }: CommandInput): Promise<ExitCode> {
  const { tokens } = read(fileOf(values));
  const rows = tokens.map(({ id, name, expiresMs }) => ({ id, client: name, expires: expiresMs === Infinity ? null : new Date(expiresMs).toISOString(), expired: expiresMs <= Date.now() }));
  if (!process.stdout.isTTY) rows.forEach(printJson);
  else void writeStdout(formatTable([['ID', 'CLIENT', 'HOLDS UNTIL'], ...rows.map(({ id, client, expires, expired }) => [id, client, `${expires ?? 'it is revoked'}${expired ? ' (EXPIRED)' : ''}`])]));
  return Exit.ok;
}

async function revoke({ values, operands }: CommandInput): Promise<ExitCode> {
  const file = fileOf(values);
  const [named] = operands;
  const { text, tokens } = read(file);
  const gone = tokens.filter(({ id, name }) => id === named || name === named || named!.startsWith(`sl_${id}_`));
  if (gone.length === 0) throw new CliError(`${file} has no token of "${named}"; see: sidelog token list`);
  const goneIds = new Set(gone.map(({ id }) => id));
  inFolder(file, () => rewrite(file, withRevocations(text, tokens.filter(({ id }) => goneIds.has(id)))));
  if (process.stdout.isTTY) void writeStdout(`revoked ${gone.map(({ id, name }) => `${id} of ${name}`).join(', ')}\n`);
  else gone.forEach(({ id, name }) => printJson({ id, client: name }));
  return Exit.ok;
}

/** Removes the lines of the tokens, and appends their revocations. The result is never too large for a server. */
function withRevocations(text: string, revoked: readonly ListedToken[]): string {
  const lineEnd = text.includes('\r\n') ? '\r\n' : '\n';
  const numbers = new Set(revoked.map(({ line }) => line));
  const kept = [...linesOf(text)].filter(({ number }) => !numbers.has(number)).map((line) => line.text);
  const lines = [...kept, ...revoked.map(({ hash }) => revocationLine(hash, Date.now()))].map((line) => line + lineEnd);
  let excessCount = revokedTokensIn(text).length + revoked.length - Math.max(REVOCATIONS_KEPT, revoked.length);
  let excessBytes = Buffer.byteLength(lines.join('')) - FILE_SIZE_MAX.tokens;
  return lines.filter((line) => {
    if ((excessCount <= 0 && excessBytes <= 0) || revokedTokensIn(line).length === 0) return true;
    excessCount--;
    excessBytes -= Buffer.byteLength(line);
    return false;
  }).join('');
}

function rewrite(file: string, text: string): void {
  replace({ path: realpathSync(file), like: statSync(file), text, secret: true });
}

interface TokenFile {
  readonly text: string;
  readonly tokens: readonly ListedToken[];
}

function read(file: string): TokenFile {
  if (!existsSync(file)) throw new CliError(`there is no ${file}; make a token with \`sidelog token create CLIENT\`, or name the file with --tokens`);
  try {
    const text = decodeText(readInputFileSync(file, FILE_SIZE_MAX.tokens));
    return { text, tokens: parseTokens(text) };
  } catch (error) {
    throw new CliError(`${file}: ${(error as Error).message}`, Exit.failed, { cause: error });
  }
}
