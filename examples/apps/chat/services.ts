// Stand-ins for a login service, a search index, a language model and a billing service.
import { randomInt } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';

const TENANTS = new Map([
  ['Bearer acme-demo', 'acme'],
  ['Bearer globex-demo', 'globex'],
]);
const SUBJECTS = ['Your team', 'An administrator', 'The account owner', 'Our support desk', 'Any member'];
const VERBS = ['can review', 'should approve', 'may export', 'must confirm', 'can archive'];
const OBJECTS = ['the invoice', 'each order', 'the contract', 'a refund', 'the report'];

const pick = (choices: string[]) => choices[randomInt(choices.length)];
const sentence = () => `${pick(SUBJECTS)} ${pick(VERBS)} ${pick(OBJECTS)} within ${randomInt(2, 90)} days.`;

export const authenticate = (authorization = '') => TENANTS.get(authorization);

export async function index(_tenant: string, _document: string): Promise<void> {
  await sleep(250);
}

export async function search(tenant: string, _prompt: string): Promise<string> {
  await sleep(200);
  return `page ${randomInt(1, 1000)} of the ${tenant} handbook`;
}

/** Yields a different text on every call, as a real model does. The prompt "fail" makes it throw. */
export async function* generate(prompt: string, source: string): AsyncGenerator<string> {
  const text = `${sentence()} ${sentence()} See ${source}.`;
  for (const [position, word] of text.split(/(?= )/).entries()) {
    await sleep(60);
    if (prompt === 'fail' && position === 3) throw new Error('the model is overloaded');
    yield word;
  }
}

/** A real billing service ignores a second charge with the same idempotency key. */
export async function charge(tenant: string, text: string, idempotencyKey: string): Promise<void> {
  console.log(`charged ${tenant} for ${text.length} characters (${idempotencyKey})`);
}
