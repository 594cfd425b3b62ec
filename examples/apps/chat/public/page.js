// The chat page. It reads replies directly from sidelog, so a reply continues while the app restarts.
const ENDINGS = { done: 'Complete', dead: 'The reply failed.', canceled: 'The reply was canceled.' };
const tenant = new URLSearchParams(location.search).get('tenant') ?? 'acme';
const find = (selector) => document.querySelector(selector);

function show({ prompt, link }) {
  const article = find('template').content.firstElementChild.cloneNode(true);
  const [question, reply, state] = article.children;
  question.textContent = prompt;
  find('#messages').append(article);

  const events = new EventSource(link);
  events.addEventListener('message', ({ data }) => reply.append(JSON.parse(data)));
  events.addEventListener('reset', () => reply.replaceChildren());
  events.addEventListener('end', ({ data }) => {
    events.close();
    state.textContent = ENDINGS[JSON.parse(data).state] ?? 'Ended';
  });
  events.addEventListener('error', () => {
    if (events.readyState === EventSource.CLOSED) state.textContent = 'Reload the page to continue.';
  });
  // A page in the back/forward cache would keep its connections, and HTTP/1.1 allows only six per host.
  addEventListener('pagehide', () => events.close());
}

async function request(method, path, body) {
  find('#notice').textContent = '';
  const headers = { authorization: `Bearer ${tenant}-demo`, 'content-type': 'application/json' };
  const response = await fetch(path, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(response.statusText);
  return response.json();
}

addEventListener('pageshow', ({ persisted }) => persisted && location.reload());
addEventListener('unhandledrejection', ({ reason }) => {
  find('#notice').textContent = `The request failed: ${reason.message}`;
});

find('form').addEventListener('submit', async (event) => {
  event.preventDefault();
  await loaded;
  show(await request('POST', '/messages', { prompt: find('#prompt').value }));
  event.target.reset();
});

find('#import').addEventListener('click', async () => {
  const documents = Array.from({ length: 10_000 }, (_, number) => `Document ${number}`);
  const { queued } = await request('POST', '/imports', { documents });
  find('#notice').textContent = `${queued.toLocaleString('en')} documents are queued.`;
});

for (const link of find('nav').children) link.ariaCurrent = link.search === `?tenant=${tenant}`;
const loaded = request('GET', '/messages').then((messages) => messages.forEach(show));
