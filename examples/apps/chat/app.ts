// A multi-tenant chat service. A task generates each reply, and the browser follows it through a signed link.
import { readFileSync } from 'node:fs';
import express from 'express';
import { connect, Queue } from 'sidelog';
import { authenticate, charge, generate, index, search } from './services.ts';

type Message = { id: string; prompt: string };

const WEEK_MS = 7 * 24 * 3_600_000;
const [secret] = readFileSync('links.txt', 'utf8').split(' ');
const linkOrigin = process.env.LINK_ORIGIN ?? `http://127.0.0.1:${process.env.LINK_PORT ?? 8401}`;

// A user is waiting, so the lease is short: another instance takes over from a frozen one after five seconds.
const queue = new Queue('chat', { leaseMs: 5000, maxAttempts: 5, delayMs: 200 });

const reply = queue.task('reply', async ({ tenant, prompt }: { tenant: string; prompt: string }, job) => {
  const source = await job.step('search', () => search(tenant, prompt));
  const text = await job.step('generate', async () => {
    let text = '';
    for await (const word of generate(prompt, source)) {
      await job.emit(word);
      text += word;
    }
    return text;
  });
  await job.step('charge', ({ idempotencyKey }) => charge(tenant, text, idempotencyKey));
});

const importDocument = queue.task('import', (input: { tenant: string; document: string }) =>
  index(input.tenant, input.document),
);

// This log takes the place of a database table. Each tenant's messages are under its own key.
const client = await connect();
await client.logs.ensure('messages', { keyIndex: true, retainMs: WEEK_MS });
const withLink = ({ id, prompt }: Message) => ({ id, prompt, link: linkOrigin + queue.link(id, { secret }) });

const app = express();
app.use(express.static('public'), express.json({ limit: '1mb' }), (request, response, next) => {
  response.locals.tenant = authenticate(request.get('authorization'));
  return response.locals.tenant ? next() : response.status(401).json({ error: 'the token is not valid' });
});

app.post('/messages', async (request, response) => {
  const { tenant } = response.locals;
  const prompt = request.body?.prompt;
  if (typeof prompt !== 'string') return response.status(400).json({ error: 'prompt must be a string' });
  const { id } = await reply.enqueue({ tenant, prompt }, { key: tenant });
  await client.produce('messages', { key: tenant, value: JSON.stringify({ id, prompt }) });
  return response.status(202).json(withLink({ id, prompt }));
});

app.get('/messages', async (_request, response) => {
  const { records } = await client.fetchKey('messages', response.locals.tenant, { from: 'earliest' });
  response.json(records.slice(-20).map(({ value }) => withLink(JSON.parse(String(value)))));
});

app.post('/imports', async (request, response) => {
  const { tenant } = response.locals;
  const documents = request.body?.documents;
  if (!Array.isArray(documents)) return response.status(400).json({ error: 'documents must be an array' });
  const inputs = documents.map((document) => ({ tenant, document: String(document) }));
  await importDocument.enqueueMany(inputs, { key: tenant });
  return response.status(202).json({ queued: inputs.length });
});

const server = app.listen(Number(process.env.PORT ?? 3000), '127.0.0.1');
server.on('listening', () => console.log('app is listening'));
await queue.work({ parallel: 4 });
