// Measures a server from the start of its process to its first acknowledged append over HTTP.
import { cpuMicroseconds, residentMiB } from '../processes.mjs';

/** The first call with a folder fills that `cache`. */
export async function measureStart(processes, { program, cache }) {
  const flags = ['--data-dir', processes.newFolder(), '--listen', '127.0.0.1:0', '--log-level', 'error'];
  const server = await processes.serve([program, 'serve', ...flags], ['env', `NODE_COMPILE_CACHE=${cache}`]);
  const url = `http://127.0.0.1:${server.port}/v1/logs/default/records`;
  const response = await fetch(url, { method: 'POST', body: 'x' });
  const sample = { cpuMs: cpuMicroseconds(server) / 1000, residentMiB: residentMiB(server) };
  if (!response.ok) throw new Error(await response.text());
  await processes.stop(server);
  return sample;
}
