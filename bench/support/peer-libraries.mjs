// The Node.js libraries of NATS and PostgreSQL. Their first use installs them into the CI cache.
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { installNodePackages } from './apps/install.mjs';

const NATS_PACKAGES = ['@nats-io/transport-node@3.4.0', '@nats-io/jetstream@3.4.0'];
const POSTGRES_PACKAGES = ['pg@8.23.1'];

function requireFrom(folderName, packages) {
  return createRequire(join(installNodePackages(folderName, packages), 'package.json'));
}

/** Resolves with a JetStream `client` and `manager` on one connection. */
export async function connectNats(port) {
  const require = requireFrom('nats', NATS_PACKAGES);
  const { jetstream, jetstreamManager } = require('@nats-io/jetstream');
  const connection = await require('@nats-io/transport-node').connect({ servers: `127.0.0.1:${port}` });
  const manager = await jetstreamManager(connection, { checkAPI: false });
  return { client: jetstream(connection), manager, close: () => connection.close() };
}

export function postgresPool(options) {
  const { Pool } = requireFrom('pg', POSTGRES_PACKAGES)('pg');
  return new Pool(options);
}
