// Wraps the stand-ins of the chat app. Each call is reported to the test, and continues when the test responds.
import * as shipped from './shipped-services.ts';

export const { authenticate } = shipped;

async function report(event) {
  const body = JSON.stringify({ port: Number(process.env.PORT), ...event });
  await fetch(process.env.OBSERVER_URL, { method: 'POST', body });
}

export async function index(tenant, document) {
  await shipped.index(tenant, document);
  await report({ name: 'index' });
}

export async function search(tenant, prompt) {
  await report({ name: 'search', prompt });
  // The prompt becomes part of the text, which tells the test which reply a charge belongs to.
  return `${await shipped.search(tenant, prompt)} [${prompt}]`;
}

export async function* generate(prompt, source) {
  await report({ name: 'generate', prompt });
  let text = '';
  let count = 0;
  try {
    for await (const word of shipped.generate(prompt, source)) {
      if (count++ === 10) await report({ name: 'partial', prompt, text });
      yield word;
      text += word;
    }
    await report({ name: 'generated', prompt, text });
  } finally {
    await report({ name: 'closed', prompt });
  }
}

export async function charge(tenant, text, idempotencyKey) {
  await report({ name: 'charge', prompt: /\[(.*)\]/.exec(text)[1], text, idempotencyKey });
  await shipped.charge(tenant, text, idempotencyKey);
}
