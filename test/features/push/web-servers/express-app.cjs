// An Express application. The job's value selects what the handler does.
const { setTimeout: sleep } = require('node:timers/promises');
const express = require('express');

const app = express();
app.post('/send-invoice', express.text({ type: '*/*' }), async ({ body }, response) => {
  if (body === 'fail') throw new Error('invoice 42 is missing');
  if (body !== 'quick') await sleep(body === 'crash' ? 300 : 600);
  if (body === 'crash') process.exit(1);
  response.end();
});
app.listen(process.argv[2], '127.0.0.1');
