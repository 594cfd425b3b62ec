// Event-sourced bank accounts. Each account is a key in one log, and its balance can never be negative.
import express from 'express';
import { connect, SidelogError } from 'sidelog';

/** A deposit has a positive amount, and a withdrawal a negative one. The caller chooses the id. */
type Transaction = { id: string; amount: number };

const client = await connect();
await client.logs.ensure('accounts', { keyIndex: true });

/** Returns why the command is rejected, or null once its event is stored. */
async function execute(account: string, command: Transaction): Promise<string | null> {
  for (;;) {
    const { records, nextOffset } = await client.fetchKey('accounts', account);
    const events: Transaction[] = records.map(({ value }) => JSON.parse(String(value)));
    const earlier = events.find(({ id }) => id === command.id);
    if (earlier) return earlier.amount === command.amount ? null : 'the id is already used';
    const balance = events.reduce((sum, { amount }) => sum + amount, 0);
    if (balance + command.amount < 0) return 'insufficient funds';
    try {
      const event = { key: account, value: JSON.stringify(command) };
      await client.produce('accounts', event, { unchangedSince: { [account]: nextOffset } });
      return null;
    } catch (error) {
      // After KEY_CHANGED, the loop decides again with the other command's event.
      if (!(error instanceof SidelogError && error.code === 'KEY_CHANGED')) throw error;
    }
  }
}

const balances = new Map<string, number>();
const app = express();

app.put('/accounts/:account/transactions/:id', express.json(), async (request, response) => {
  const amount = request.body?.amount;
  if (!Number.isSafeInteger(amount)) return response.status(400).json({ error: 'amount must be an integer' });
  const error = await execute(request.params.account, { id: request.params.id, amount });
  return error === null ? response.sendStatus(204) : response.status(409).json({ error });
});
app.get('/balances', (_request, response) => response.json(Object.fromEntries(balances)));

const server = app.listen(Number(process.env.PORT ?? 3000), '127.0.0.1');
server.on('listening', () => console.log('app is listening'));

// The projection replays the log at startup and then follows it, also across restarts of the server.
for await (const { key, value } of client.subscribe('accounts', { from: 'earliest' })) {
  const { amount }: Transaction = JSON.parse(String(value));
  balances.set(String(key), (balances.get(String(key)) ?? 0) + amount);
}
