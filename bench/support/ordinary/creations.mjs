// Creates replicated logs through a cluster's first node, and sends one append to each, without a retry.
import { createRequire } from 'node:module';
import { NatsConnection } from '../nats.mjs';
import { product } from '../processes.mjs';
import { dial } from '../queues/line.mjs';

/** Returns a function that takes one turn, and resolves with its rate and the errors of its appends. */
export function logCreator(side) {
  let nextNumber = 0;
  return async (clientCount, logCount) => {
    const admin = await (side.kind === 'jetstream' ? jetStreamAdmin : sidelogAdmin)(side.ports[0]);
    const writer = await side.connect(side.ports[0]);
    const endNumber = nextNumber + logCount;
    const errors = [];
    const runClient = async () => {
      while (nextNumber < endNumber) {
        const log = `log-${nextNumber++}`;
        await admin.create(log);
        const error = await new Promise((resolve) => writer.append(log, resolve));
        if (error !== null) errors.push(error);
      }
    };
    const beganMs = performance.now();
    await Promise.all(Array.from({ length: clientCount }, runClient));
    const rate = (logCount * 1000) / (performance.now() - beganMs);
    writer.close();
    await admin.close();
    return { rate, errors };
  };
}

async function sidelogAdmin(port) {
  const client = await createRequire(import.meta.url)(product).connect(`127.0.0.1:${port}`);
  return { create: (log) => client.logs.create(log), close: () => client.close() };
}

function jetStreamAdmin(port) {
  const connection = new NatsConnection(dial(port));
  const create = async (name) => {
    const settings = JSON.stringify({ name, storage: 'file', num_replicas: 3 });
    const [response] = await connection.request(`$JS.API.STREAM.CREATE.${name}`, settings);
    if (response.includes('"error"')) throw new Error(response);
  };
  return { create, close: () => connection.close() };
}
