// Authorities, intermediates and their certificates as openssl makes them, in one folder.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from './sidecar.ts';

export const AUTHORITY = 'basicConstraints=critical,CA:true\nkeyUsage=critical,keyCertSign,cRLSign';
export const CLIENT = 'extendedKeyUsage=clientAuth';
export const SERVER = 'subjectAltName=IP:127.0.0.1';
export const nodeCalled = (name: string): string => `${SERVER},URI:sidelog:///node/${name}`;

const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];

export class Pki {
  readonly folder = temporaryFolder();
  #serial = 0;

  /** Makes NAME.pem and NAME.key. Who is its own issuer is a root. */
  issue(name: string, issuer: string, extensions: string, commonName = name): void {
    const files = ['-keyout', `${name}.key`, '-out', `${name}.csr`];
    this.#openssl('req', '-new', '-utf8', ...NEW_KEY, '-subj', `/CN=${commonName}`, ...files);
    this.sign(name, issuer, extensions, name);
  }

  /** Makes AS.pem, another certificate for the name and key of `name`. */
  sign(name: string, issuer: string, extensions: string, as: string): void {
    writeFileSync(this.path('extensions'), extensions);
    const by =
      name === issuer ? ['-signkey', `${name}.key`] : ['-CA', `${issuer}.pem`, '-CAkey', `${issuer}.key`];
    const rest = ['-set_serial', String(++this.#serial), '-days', '90', '-extfile', 'extensions'];
    this.#openssl('x509', '-req', '-in', `${name}.csr`, ...by, ...rest, '-out', `${as}.pem`);
  }

  /** The list, in PEM, by which `issuer` revokes these certificates. */
  revoke(issuer: string, ...names: string[]): string {
    const signer = `certificate=${issuer}.pem\nprivate_key=${issuer}.key`;
    const defaults = 'database=index\ndefault_md=sha256\ndefault_crl_days=9';
    const config = `[ca]\ndefault_ca=it\n[it]\n${defaults}\n${signer}\n`;
    writeFileSync(this.path('ca.cnf'), config);
    writeFileSync(this.path('index'), '');
    for (const name of names) this.#openssl('ca', '-config', 'ca.cnf', '-revoke', `${name}.pem`);
    return this.#openssl('ca', '-config', 'ca.cnf', '-gencrl');
  }

  /** The path of a file with these certificates. */
  bundle(...names: string[]): string {
    const path = this.path(`${names.join('+')}.crt`);
    writeFileSync(path, names.map((name) => readFileSync(this.path(`${name}.pem`), 'utf8')).join(''));
    return path;
  }

  /** The flags by which a server or a command shows the first of these certificates, with the others. */
  showing(...names: string[]): string[] {
    return ['--tls-cert', this.bundle(...names), '--tls-key', this.path(`${names[0]}.key`)];
  }

  path(file: string): string {
    return join(this.folder, file);
  }

  #openssl(...args: string[]): string {
    return execFileSync('openssl', args, { cwd: this.folder, encoding: 'utf8', stdio: 'pipe' });
  }
}
