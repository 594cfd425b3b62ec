// `sidelog certs …`: an authority and certificates by it, in folders that `--tls-dir` takes. What is there is never
// overwritten without --force, and private keys are readable by their owner only.
//
//   certs/ca.pem ca-key.pem           the authority; its key stays here
//   certs/issued.txt                  the serial numbers that each name has had (certs/history.ts)
//   certs/server.pem client.pem …     of this host
//   certs/NAME/                       for somebody else: a folder to be copied to where it is used; after --out
//                                     only a copy of the certificate (certs/issued.ts)
import { createHash, createPrivateKey, createPublicKey, generateKeyPairSync, randomBytes, X509Certificate } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import { accessSync, closeSync, constants, existsSync, fchmodSync, fchownSync, fsyncSync, openSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import type { Stats } from 'node:fs';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { makeRevocationList, readRevocationLists } from '../../tls/revocation.ts';
import type { Revocation } from '../../tls/revocation.ts';
import { makeCertificate, renewCertificate } from '../../tls/x509.ts';
import type { Issue, Issuer, Role } from '../../tls/x509.ts';
import { exactDuration, parseDuration } from '../../text/units.ts';
import { makeDurableDirectory, syncParentDirectory } from '../../start/durable-directory.ts';
import { FILE_SIZE_MAX, readInputFileSync } from '../../files/input-file.ts';
import { decodePem } from '../../text/lines.ts';
import { printable } from '../../text/printable.ts';
import { tryOr } from '../../wire/errors.ts';
import { addToHistory, HISTORY_FILE, issuedOf, readHistory } from './history.ts';
import type { Issued } from './history.ts';
import { copiesOf, copyOf, originalOf, renewedFiles } from './issued.ts';
import { CliError, Exit } from '../command.ts';
import type { Command, CommandInput, ExitCode, OptionSpecs, OptionValues } from '../command.ts';
import { choiceOption, parsedOption } from '../connection.ts';
import { printJson, writeStderr, writeStdout } from '../output/stdout.ts';
import { formatTable } from '../output/terminal.ts';
import { shellWord } from '../../wire/shell-word.ts';

const DAY_MS = 86_400_000;
const AUTHORITY_MS = 3650 * DAY_MS;
const OTHERS_MS = 365 * DAY_MS;
/** Certificates begin earlier than now: the clocks of those who check them differ. */
const CLOCKS_DIFFER_MS = 3_600_000;
const SERIAL_SIZE = 16;
/** Certificates of one key that are told apart. */
const ROUNDS_MAX = 1000;
/** Of revoked certificates. */
const LIST = 'crl.pem';
/** The client of whoever makes the authority. */
const FIRST_CLIENT = 'root';
/** Before its end by so much, `certs show` warns. */
const SOON_MS = 30 * DAY_MS;

const DIR: OptionSpecs = { dir: { type: 'string', hint: 'DIR', help: 'folder of the CA (default certs)' } };
const KINDS: OptionSpecs = {
  host: { type: 'string', multiple: true, hint: 'HOST', help: 'name or IP address at which the server is reached, besides this host (repeatable)' },
  cluster: { type: 'string', hint: 'ID', help: "the server's cluster_id, if several clusters share the CA" },
  key: { type: 'string', hint: 'ecdsa|ed25519', help: 'type of the keys (default ecdsa: P-256)' },
  'valid-for': { type: 'string', hint: 'TIME', help: `how long the certificates are valid (default ${exactDuration(OTHERS_MS)})` },
  force: { type: 'boolean', help: 'overwrite existing files' },
};

export const certsCommands: readonly Command[] = [
  {
    name: 'certs init', run: init,
    summary: 'create a certificate authority (CA), a server certificate and a client certificate',
    options: { ...DIR, name: { type: 'string', hint: 'NAME', help: 'name of the server, which becomes its --node-name (default the host name)' }, ...KINDS },
    details: `Then: sidelog serve --tls-dir certs. The client is called ${FIRST_CLIENT}; \`sidelog certs issue\` creates others.`,
  },
  {
    name: 'certs issue', operands: 'server|client NAME', arity: [2, 2], run: issue,
    summary: 'issue a certificate for another server or client, into its own folder',
    options: { ...DIR, out: { type: 'string', hint: 'DIR', help: 'output folder (default: NAME in the folder of the CA)' }, ...KINDS },
    details: 'Copy the folder to its host and pass it as --tls-dir. It does not contain the CA\'s private key.\n' +
      'With --out the CA keeps a copy of the certificate, without its key, to renew and revoke it by name.\n' +
      '--force revokes the certificate of the same client that it overwrites. For an overlap, use another --out.\n' +
      'A replaced server certificate stays valid until you revoke it.',
  },
  {
    name: 'certs show', operands: '[DIR|FILE]', arity: [0, 1], run: show,
    summary: 'show the owners and expiry of certificates (default folder: certs)',
    options: { json: { type: 'boolean', help: 'a JSON object per certificate (default when piped)' } },
    details: 'Exits 1 if one has expired or is not valid yet. Those in the crl.pem of the folder are marked as revoked.',
  },
  {
    name: 'certs renew', operands: '[NAME]', arity: [0, 1], run: renew,
    summary: 'renew all certificates of the CA, or those of one name',
    options: {
      ...DIR, 'valid-for': KINDS['valid-for']!,
      authority: { type: 'boolean', help: 'renew the CA too; then distribute ca.pem again' },
    },
    details: 'Keys and names are unchanged. A running server reloads the files; copy them again to other hosts.',
  },
  {
    name: 'certs revoke', operands: 'NAME|FILE|SERIAL', arity: [1, 1], run: revoke,
    summary: 'revoke a certificate and close its connections',
    options: DIR,
    details: 'NAME revokes every certificate that the name has had. FILE or SERIAL revokes one, with its renewals.\n' +
      'This cannot be undone. Servers with --tls-dir reload crl.pem. Copy it to one node of each cluster.',
  },
];

/** A file to be written. */
export interface Output {
  readonly path: string;
  /** Whose owner and mode it gets: a server that cannot read the new file goes on with the old one. */
  readonly like?: Stats;
  readonly text: string;
  readonly secret: boolean;
}

type KeyType = 'ecdsa' | 'ed25519';

async function init({ values }: CommandInput): Promise<ExitCode> {
  const dir = folderOf(values);
  const name = (values['name'] as string | undefined) ?? ownName();
  checkOwner('--name', name);
  const { privateKey, publicKey } = newKeys(values);
  const authority = makeCertificate({ role: 'authority', name: `sidelog authority ${randomBytes(3).toString('hex')}`, cluster: '', hosts: [] }, span(publicKey, AUTHORITY_MS), publicKey, { certificate: null, key: privateKey });
  const issuer: Issuer = { certificate: derOf(authority), key: privateKey };
  const outputs = [
    { path: join(dir, 'ca-key.pem'), text: keyText(privateKey), secret: true },
    { path: join(dir, 'ca.pem'), text: authority, secret: false },
    ...certificateFor('node', name, dir, values, issuer),
    ...certificateFor('client', FIRST_CLIENT, dir, values, issuer),
  ];
  if (values['force'] !== true) refuseToOverwrite(outputs, 'and clients of the old CA are then locked out');
  writeAll(dir, outputs);
  // It was the list of another authority.
  rmSync(join(dir, LIST), { force: true });
  rmSync(join(dir, HISTORY_FILE), { force: true });
  record(dir, [outputs[3]!, outputs[5]!].map(issuedIn));
  report(dir, outputs, `sidelog serve --tls-dir ${shellWord(dir)}`, `sidelog status --tls-dir ${shellWord(dir)}`);
  return Exit.ok;
}

async function issue({ values, operands }: CommandInput): Promise<ExitCode> {
  const [kind, name] = operands as [string, string];
  if (kind !== 'server' && kind !== 'client') throw new CliError(`"${kind}" is not accepted; expected server or client`, Exit.usage);
  checkOwner('NAME', name);
  const dir = folderOf(values);
  const issuer = readIssuer(dir);
  const out = (values['out'] as string | undefined) ?? join(dir, name);
  const outputs = [
    { path: join(out, 'ca.pem'), text: readText(join(dir, 'ca.pem')), secret: false },
    ...certificateFor(kind === 'server' ? 'node' : 'client', name, out, values, issuer),
    ...(kind === 'server' && existsSync(join(dir, LIST)) ? [{ path: join(out, LIST), text: readText(join(dir, LIST)), secret: false }] : []),
  ];
  const certificate = outputs[2]!;
  const former = tryOr((): X509Certificate | null => readCertificate(certificate.path), null);
  const replaced = former !== null && isIssuedBy(former, issuer) && !revocationsIn(dir)(former) ? former : null;
  // A server needs its certificate until the new one has reached it. Another name means that the folder is reused.
  const revokes = replaced !== null && kind === 'client' && issuedOf(replaced).name === name;
  if (values['force'] !== true) refuseToOverwrite(outputs, revokes ? 'and revokes the old certificate' : 'and revokes nothing');
  if (revokes) inFolder(out, () => accessSync(out, constants.W_OK));
  // The revocation comes first: after a crash, a second attempt would not find the overwritten certificate.
  const lists = revokes ? revokeSerials(dir, issuer, serialsOfKeys(dir, issuer, [issuedOf(replaced).key], [replaced])) : [];
  record(dir, [...(replaced === null ? [] : historyOf(replaced)), issuedIn(certificate)]);
  writeAll(out, outputs);
  if (resolve(out) !== resolve(dir, name)) keepCopy(dir, name, certificate);
  if (replaced !== null) writeStderr(`sidelog: ${replacedNote(dir, issuedOf(replaced), revokes)}\n`);
  report(out, [...outputs, ...lists], kind === 'server' ? `sidelog serve --tls-dir ${shellWord(out)}` : `sidelog log list --tls-dir ${shellWord(out)}`);
  return Exit.ok;
}

function replacedNote(dir: string, { name, serial }: Issued, isRevoked: boolean): string {
  const subject = `the old certificate of ${printable(name)}`;
  if (isRevoked) return `${subject} is revoked; if no server reads ${join(dir, LIST)}, copy that file to one`;
  return `${subject} stays valid; when it is no longer in use, run: sidelog certs revoke ${serial} --dir ${shellWord(dir)}`;
}

function issuedIn({ text }: Output): Issued {
  return issuedOf(new X509Certificate(text));
}

/** A certificate and its earlier renewals, which a release before 0.11 has not recorded. */
function historyOf(certificate: X509Certificate): Issued[] {
  const issued = issuedOf(certificate);
  return formerSerials(certificate).map((serial) => ({ ...issued, serial: serial.toLowerCase() }));
}

/** A certificate can be issued even if the CA's folder is read-only. */
function record(dir: string, certificates: readonly Issued[]): void {
  try {
    addToHistory(dir, certificates);
  } catch (error) {
    const effect = 'keep the certificate, so that you can revoke it by its file';
    writeStderr(`sidelog: ${join(dir, HISTORY_FILE)} was not updated (${printable((error as Error).message)}): ${effect}\n`);
  }
}

function isIssuedBy(certificate: X509Certificate, { key }: Issuer): boolean {
  return certificate.verify(createPublicKey(key));
}

/** The folder of the authority may be read-only, and the certificate is good all the same. */
function keepCopy(dir: string, name: string, certificate: Output): void {
  try {
    const isRevoked = revocationsIn(dir);
    for (const path of copiesOf(dir, name)) if (isRevoked(readCertificate(path))) rmSync(path);
    makeDurableDirectory(join(dir, name));
    replace({ ...copyOf(dir, name, certificate), secret: false });
  } catch (error) {
    const effect = `keep ${certificate.path}, since it cannot be renewed or revoked by name`;
    writeStderr(`sidelog: no copy was kept in ${dir} (${printable((error as Error).message)}): ${effect}\n`);
  }
}

/** Names go into URIs and lists with commas. */
export function checkOwner(what: string, name: string): void {
  if (/^[A-Za-z0-9._-]{1,64}$/.test(name)) return;
  const option = what.startsWith('-') ? `${what}: ` : '';
  const rule = '1 to 64 of the characters A-Z a-z 0-9 . _ -';
  throw new CliError(`${option}"${name}" is not a name; expected ${rule}`, Exit.usage);
}

function ownName(): string {
  return hostname().replace(/[^A-Za-z0-9._-]+/g, '-').slice(0, 64) || 'node';
}

/** The certificate and key of a new owner. */
function certificateFor(role: Exclude<Role, 'authority'>, name: string, dir: string, values: OptionValues, issuer: Issuer): Output[] {
  const { privateKey, publicKey } = newKeys(values);
  const cluster = (values['cluster'] as string | undefined) ?? '';
  if (!/^([0-9a-f]{32})?$/.test(cluster)) throw new CliError(`--cluster: "${cluster}" is not a cluster_id: it has 32 hex digits`, Exit.usage);
  const hosts = role === 'node' ? hostsOf(name, values) : [];
  const lifeMs = parsedOption(values, 'valid-for', parseLife) ?? OTHERS_MS;
  const text = makeCertificate({ role, name, cluster: role === 'node' ? cluster : '', hosts }, span(publicKey, lifeMs, issuer), publicKey, issuer);
  const file = role === 'node' ? 'server' : 'client';
  return [{ path: join(dir, `${file}-key.pem`), text: keyText(privateKey), secret: true }, { path: join(dir, `${file}.pem`), text, secret: false }];
}

/** Where the server is reached: from this host in any case. */
function hostsOf(name: string, values: OptionValues): string[] {
  const given = ((values['host'] ?? []) as string[]).flatMap((list) => list.split(',')).map((host) => host.trim());
  for (const host of given) {
    if (isIP(host) === 0 && !isHostName(host)) throw new CliError(`--host: "${host}" is not accepted; expected a host name such as log.example.com, or an IP address`, Exit.usage);
  }
  return [...new Set(['localhost', '127.0.0.1', '::1', ...(isHostName(name) ? [name] : []), ...given])];
}

/** Also `*.example.com`. */
function isHostName(text: string): boolean {
  return text.length <= 253 && /^(\*\.)?([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/i.test(text);
}

export function parseLife(text: string): number {
  const ms = parseDuration(text);
  if (ms < 60_000 || ms > AUTHORITY_MS) throw new RangeError(`a duration from 1m to ${exactDuration(AUTHORITY_MS)}, such as 90d`);
  return ms;
}

/** From now on for `lifeMs`, or as long as the issuer itself holds. `former` is the certificate of the same key that is renewed. */
function span(key: KeyObject, lifeMs: number, issuer: Issuer | null = null, former: X509Certificate | null = null): Issue {
  const nowMs = Date.now();
  const endMs = issuer?.certificate == null ? Infinity : Date.parse(new X509Certificate(issuer.certificate).validTo);
  if (endMs <= nowMs) throw new CliError('the authority has expired: extend it with `sidelog certs renew --authority`');
  return { serial: serialNumber(key, former === null ? 0 : formerSerials(former).length), fromMs: nowMs - CLOCKS_DIFFER_MS, untilMs: Math.min(nowMs + lifeMs, endMs) };
}

/** It follows from the key and how many certificates that has had, so that all of them can be taken back. */
function serialNumber(key: KeyObject, round: number): Buffer {
  const serial = createHash('sha256').update(key.export({ type: 'spki', format: 'der' })).update(String(round)).digest().subarray(0, SERIAL_SIZE);
  // Positive, and of full length.
  serial[0] = (serial[0]! & 0x7f) | 0x40;
  return serial;
}

/** Of a certificate and those of the same key before it, in hex. */
function formerSerials({ publicKey, serialNumber: last }: X509Certificate): string[] {
  const serials: string[] = [];
  while (serials.length < ROUNDS_MAX && serials.at(-1) !== last.toLowerCase()) serials.push(serialNumber(publicKey, serials.length).toString('hex'));
  // Another authority gives numbers in its own way.
  return serials.length < ROUNDS_MAX ? serials : [last];
}

function newKeys(values: OptionValues): { privateKey: KeyObject; publicKey: KeyObject } {
  const type = choiceOption<KeyType>(values, 'key', ['ecdsa', 'ed25519'], 'ecdsa');
  return type === 'ecdsa' ? generateKeyPairSync('ec', { namedCurve: 'P-256' }) : generateKeyPairSync('ed25519');
}

function keyText(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }) as string;
}

function derOf(text: string): Buffer {
  return new X509Certificate(text).raw;
}

function folderOf(values: OptionValues): string {
  return (values['dir'] as string | undefined) ?? 'certs';
}

function readText(path: string): string {
  try {
    return decodePem(readInputFileSync(path, FILE_SIZE_MAX.pem));
  } catch (error) {
    const missing = (error as NodeJS.ErrnoException).code === 'ENOENT';
    throw new CliError(missing ? `there is no ${path}; make an authority with \`sidelog certs init\`, or name its folder with --dir` : `${path}: cannot be read: ${(error as Error).message}`);
  }
}

/** The authority in a folder, which may have been made by another program. */
function readIssuer(dir: string): Issuer {
  const [certPath, keyPath] = [join(dir, 'ca.pem'), join(dir, 'ca-key.pem')];
  const certificate = parsedFile(certPath, 'a certificate', (text) => new X509Certificate(text));
  const key = parsedFile(keyPath, 'an unencrypted private key', createPrivateKey);
  if (!certificate.checkPrivateKey(key)) throw new CliError(`${keyPath} is not the key of ${certPath}`);
  if (!certificate.ca) throw new CliError(`${certPath} is not the certificate of an authority`);
  return { certificate: certificate.raw, key };
}

function parsedFile<T>(path: string, what: string, parse: (text: string) => T): T {
  const text = readText(path);
  try {
    return parse(text);
  } catch {
    throw new CliError(`${path} is not ${what} in PEM`);
  }
}

function refuseToOverwrite(outputs: readonly Output[], effect: string): void {
  const there = outputs.map(({ path }) => path).filter(existsSync);
  if (there.length > 0) throw new CliError(`${there.join(', ')} ${there.length === 1 ? 'is' : 'are'} there already; --force overwrites, ${effect}`);
}

function writeAll(dir: string, outputs: readonly Output[]): void {
  inFolder(dir, () => {
    makeDurableDirectory(dir);
    outputs.forEach(replace);
  });
}

export function inFolder(dir: string, write: () => void): void {
  try {
    write();
  } catch (error) {
    throw new CliError(`cannot write to ${dir}: ${(error as Error).message}`, Exit.failed, { cause: error });
  }
}

/** Replaces a file atomically and durably: a reader, or a restart after a power failure, sees one whole version. */
export function replace({ path, text, secret, like }: Output): void {
  const mode = like?.mode ?? (secret ? 0o600 : 0o644);
  const descriptor = openSync(`${path}.new`, 'w', mode);
  try {
    // The file may have been there, from a command that was broken off.
    fchmodSync(descriptor, mode);
    if (like !== undefined) fchownSync(descriptor, like.uid, like.gid);
    writeFileSync(descriptor, text);
    fsyncSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
  renameSync(`${path}.new`, path);
  syncParentDirectory(path);
}

function report(dir: string, outputs: readonly Output[], ...next: readonly string[]): void {
  const files = outputs.map(({ path }) => path);
  if (!process.stdout.isTTY) return printJson({ dir, files });
  void writeStdout(`${files.map((file) => `wrote ${file}\n`).join('')}\nNext:\n${next.map((command) => `  ${command}\n`).join('')}`);
}

interface Shown {
  readonly file: string;
  readonly name: string;
  readonly use: 'authority' | 'server' | 'client';
  readonly hosts: readonly string[];
  /** `sidelog://…`, or null. */
  readonly uri: string | null;
  readonly serial: string;
  readonly from: string;
  readonly until: string;
  readonly daysLeft: number;
}

interface Listed extends Shown {
  /** By the list in the folder that is shown, or beside the file. */
  readonly revoked: boolean;
}

async function show({ values, operands }: CommandInput): Promise<ExitCode> {
  const place = operands[0] ?? 'certs';
  const isFolder = existsSync(place) && statSync(place).isDirectory();
  const files = isFolder ? certificatesIn(place) : [place];
  if (files.length === 0) throw new CliError(`there are no certificates in ${place}`);
  const isRevoked = revocationsIn(isFolder ? place : dirname(place));
  const all = files.map((file): Listed => {
    const certificate = readCertificate(file);
    return { ...describe(file, certificate), revoked: isRevoked(certificate) };
  });
  if (values['json'] === true || !process.stdout.isTTY) all.forEach(printJson);
  else void writeStdout(formatTable([['FILE', 'NAME', 'FOR', 'HOLDS UNTIL', '', 'HOSTS'], ...all.map(rowOf)]));
  return all.every(holds) ? Exit.ok : Exit.failed;
}

function rowOf(shown: Listed): string[] {
  const { file, name, use, until, daysLeft, hosts } = shown;
  const state = !holds(shown) ? 'DOES NOT HOLD' : daysLeft * DAY_MS < SOON_MS ? `ONLY ${daysLeft} DAYS` : `${daysLeft} days`;
  return [file, name, use, until.slice(0, 10), shown.revoked ? 'REVOKED' : state, hosts.join(', ')].map(printable);
}

function holds({ from, until }: Shown): boolean {
  const nowMs = Date.now();
  return Date.parse(from) <= nowMs && nowMs <= Date.parse(until);
}

function describe(file: string, certificate: X509Certificate): Shown {
  const names = (certificate.subjectAltName ?? '').split(', ');
  const named = (kind: string): string[] => names.filter((name) => name.startsWith(kind)).map((name) => name.slice(kind.length));
  const [from, until] = [certificate.validFrom, certificate.validTo].map((date) => new Date(date).toISOString()) as [string, string];
  // Node calls the list of extended key usages `keyUsage`.
  const isServer = certificate.keyUsage?.includes('1.3.6.1.5.5.7.3.1') ?? true;
  return {
    file, name: /^CN=(.*)$/m.exec(certificate.subject ?? '')?.[1] ?? '', use: certificate.ca ? 'authority' : isServer ? 'server' : 'client',
    hosts: [...named('DNS:'), ...named('IP Address:')], uri: named('URI:').find((uri) => uri.startsWith('sidelog://')) ?? null,
    serial: certificate.serialNumber.toLowerCase(), from, until, daysLeft: Math.floor((Date.parse(until) - Date.now()) / DAY_MS),
  };
}

/** Certificates in a folder and those right in it; not the copies of the authority. */
function certificatesIn(dir: string, isTop = true): string[] {
  return readdirSync(dir, { withFileTypes: true }).sort((a, b) => (a.name < b.name ? -1 : 1)).flatMap((entry) => {
    const path = join(dir, entry.name);
    if (statSync(path).isDirectory()) return isTop ? certificatesIn(path, false) : [];
    const isWanted = /\.(pem|crt)$/.test(entry.name) && (isTop || entry.name !== 'ca.pem');
    return isWanted && readText(path).includes('BEGIN CERTIFICATE') ? [path] : [];
  });
}

async function renew({ values, operands: [name] }: CommandInput): Promise<ExitCode> {
  const dir = folderOf(values);
  let issuer = readIssuer(dir);
  const lifeMs = parsedOption(values, 'valid-for', parseLife);
  const all = certificatesIn(dir).filter((file) => file !== join(dir, 'ca.pem'));
  const files = all.filter((file) => name === undefined || describe(file, readCertificate(file)).name === name);
  const outputs: Output[] = [];
  if (values['authority'] === true) {
    const text = renewCertificate(issuer.certificate!, span(createPublicKey(issuer.key), AUTHORITY_MS, null, new X509Certificate(issuer.certificate!)), { certificate: null, key: issuer.key });
    issuer = { certificate: derOf(text), key: issuer.key };
    const folders = new Set([dir, ...withOriginals(all).map((path) => dirname(path))]);
    for (const folder of folders) outputs.push({ path: join(folder, 'ca.pem'), text, secret: false });
  }
  const { publicKey } = new X509Certificate(issuer.certificate!);
  const isRevoked = revocationsIn(dir);
  const renewed: Issued[] = [];
  for (const path of files) {
    const old = new X509Certificate(readText(path));
    // Of another authority, which would have to renew it; or taken back.
    if (!old.verify(publicKey) || isRevoked(old)) continue;
    const oldLifeMs = Date.parse(old.validTo) - Date.parse(old.validFrom) - CLOCKS_DIFFER_MS;
    const text = renewCertificate(old.raw, span(old.publicKey, lifeMs ?? Math.max(oldLifeMs, DAY_MS), issuer, old), issuer);
    renewed.push(...historyOf(new X509Certificate(text)));
    outputs.push(...renewedFiles({ path, text: readText(path) }, text).map((file) => ({ ...file, secret: false })));
  }
  if (outputs.length === 0 && name !== undefined) {
    throw new CliError(`"${name}" has no certificate to renew in ${dir}, or it is revoked; see: sidelog certs show ${shellWord(dir)}`);
  }
  if (outputs.length === 0) throw new CliError(`there are no certificates of this authority in ${dir}`);
  record(dir, renewed);
  inFolder(dir, () => outputs.forEach(replace));
  report(dir, outputs, `sidelog certs show ${shellWord(dir)}`);
  return Exit.ok;
}

async function revoke({ values, operands }: CommandInput): Promise<ExitCode> {
  const dir = folderOf(values);
  const named = operands[0]!;
  const issuer = readIssuer(dir);
  const files = certificatesOf(dir, named, issuer);
  const own = files.filter((one) => isIssuedBy(one, issuer));
  const recorded = isFile(named) ? [] : readHistory(dir).filter(({ name, serial }) => name === named || serial === named.toLowerCase());
  const keys = [...own.map(issuedOf), ...recorded].map(({ key }) => key);
  if (keys.length === 0 && files.length > 0) throw new CliError(`${named} is not a certificate of the authority in ${dir}`);
  if (keys.length === 0) throw new CliError(`there is no certificate of "${named}" in ${dir}; name its file, or see: sidelog certs show ${shellWord(dir)}`);
  const outputs = revokeSerials(dir, issuer, serialsOfKeys(dir, issuer, keys, own));
  report(dir, outputs, `sidelog certs issue … --force, if ${named} gets a new one`);
  return Exit.ok;
}

/** The serial numbers of all certificates with these keys. A file in `known` may be older than the CA's copy. */
function serialsOfKeys(dir: string, issuer: Issuer, keys: readonly string[], known: readonly X509Certificate[]): string[] {
  const wanted = new Set(keys);
  const files = [...known, ...readableIn(dir)].filter((one) => wanted.has(issuedOf(one).key) && isIssuedBy(one, issuer));
  const all = [...files.flatMap(historyOf), ...readHistory(dir).filter(({ key }) => wanted.has(key))];
  return [...new Set(all.map(({ serial }) => serial))];
}

/** Adds to the CA's list, and copies that into the folders of its servers. Returns the files that it wrote. */
function revokeSerials(dir: string, { certificate, key }: Issuer, serials: readonly string[]): Output[] {
  const nowMs = Date.now();
  const listed = revokedIn(dir);
  const known = new Set(listed.map(({ serial }) => plainSerial(serial)));
  const added = serials.filter((serial) => !known.has(plainSerial(serial))).map((serial) => ({ serial, sinceMs: nowMs }));
  const untilMs = Date.parse(new X509Certificate(certificate!).validTo);
  const text = makeRevocationList([...listed, ...added], nowMs - CLOCKS_DIFFER_MS, untilMs, { certificate: certificate!, key });
  const servers = withOriginals(certificatesIn(dir)).filter((path) => basename(path) === 'server.pem').map((path) => dirname(path));
  const outputs = [...new Set([dir, ...servers])].map((folder) => ({ path: join(folder, LIST), text, secret: false }));
  inFolder(dir, () => outputs.forEach(replace));
  return outputs;
}

/** What the authority in a folder has taken back so far. */
function revokedIn(dir: string): Revocation[] {
  const path = join(dir, LIST);
  return existsSync(path) ? parsedFile(path, 'a list of revoked certificates', readRevocationLists).flatMap(({ revoked }) => revoked) : [];
}

/** Tells whether a certificate is on the list in a folder. */
function revocationsIn(dir: string): (certificate: X509Certificate) => boolean {
  const revoked = new Set(revokedIn(dir).map(({ serial }) => plainSerial(serial)));
  return ({ serialNumber }) => revoked.has(plainSerial(serialNumber));
}

function plainSerial(serial: string): string {
  return serial.toLowerCase().replace(/^0+/, '');
}

function isFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile();
}

/** The files that an operand refers to: by their path, their common name or serial number, or else their folder. */
function certificatesOf(dir: string, named: string, issuer: Issuer): X509Certificate[] {
  if (isFile(named)) return [readCertificate(named)];
  const found = readableIn(dir).filter((one) => {
    const { name, serial } = issuedOf(one);
    return !one.raw.equals(issuer.certificate!) && (name === named || serial === named.toLowerCase());
  });
  const inFolder = [join(dir, named, 'client.pem'), join(dir, named, 'server.pem')].filter(isFile).slice(0, 1);
  return found.length > 0 ? found : inFolder.map(readCertificate);
}

function readCertificate(path: string): X509Certificate {
  return parsedFile(path, 'a certificate', (text) => new X509Certificate(text));
}

/** A damaged file of somebody else must not hold up a revocation. */
function readableIn(dir: string): X509Certificate[] {
  return certificatesIn(dir).flatMap((path) => {
    return tryOr(() => [readCertificate(path)], []);
  });
}

/** The files, and for each copy the certificate where it was issued to, if it is still there. */
function withOriginals(files: readonly string[]): string[] {
  return [...files, ...files.flatMap((path) => originalOf(readText(path)) ?? [])];
}
