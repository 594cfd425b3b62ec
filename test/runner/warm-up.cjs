// Uses the common parts of a server and of the library, so that preload.cjs has compiled functions to write to their
// code cache. The server is embedded, because one in its own process changes V8's flags, and cannot write a cache.
const { runMain } = require('node:module');

const [node, , program, dataDir] = process.argv;
const { connect, serve } = require(program);

async function useCommonParts() {
  const server = await serve({ dataDir });
  const client = await connect(server.address);
  await client.logs.create('jobs');
  await client.produce('jobs', { value: 'x' });
  await client.groups.create('jobs', 'workers');
  await client.logs.list();
  await client.close();
  const records = `http://${server.address}/v1/logs/jobs/records`;
  for (const method of ['POST', 'GET']) {
    await (await fetch(records, { method, body: method === 'POST' ? 'x' : undefined })).text();
  }
  await server.stop();
}

function loadServeCommand() {
  delete require.cache[program];
  process.argv = [node, program, 'serve', '--check', '--data-dir', dataDir];
  runMain(program);
}

useCommonParts().then(loadServeCommand);
