// Runs and type-checks the app and the worker of docs/guides/tasks.md.
import { readFileSync } from 'node:fs';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { endAll, serve } from '../../support/sidecar.ts';
import { guideBlocks, hasTools, Project, PYTHON, TYPESCRIPT } from './project.ts';

const test = suite('manual/tasks/tasks');
test.after.each(endAll);

// The reader's own code. The first mail fails.
const SHOP = [
  `// shop.ts
let mails = 0;
export function charge(order: number, key: string) {
  console.log('charge', order, key);
  return 'payment-1';
}
export function sendReceipt(payment: string) {
  console.log('mail', payment);
  if (mails++ === 0) throw new Error('the mail server is down');
}
export function sendInvoice(order: number) {}
export function requestApproval(order: number) {}
export const isApproved = (order: number) => true;
export function payBack(order: number, key: string) {}
`,
  `# shop.py
failures = [OSError("the mail server is down")]
def charge(order: int, key: str) -> str:
    print("charge", order, key)
    return "payment-1"
def send_receipt(payment: str) -> None:
    print("mail", payment)
    if failures:
        raise failures.pop()
class CardDeclined(Exception): ...
def send_invoice(order: int) -> None: ...
def request_approval(order: int) -> None: ...
def is_approved(order: int) -> bool:
    return True
def pay_back(order: int, key: str) -> None: ...
`,
];
const CHECKOUT = [
  '// app.ts\nawait tasks.checkout.result((await tasks.checkout.enqueue(7)).id);\n',
  '# app.py\ntasks.checkout.result(tasks.checkout.enqueue(7).id)\n',
];

/** The sections on testing and tracing have their own test files. */
function appBlocks(language) {
  const excluded = ['Testing', 'Tracing'].flatMap((heading) => guideBlocks('tasks', language, heading));
  return guideBlocks('tasks', language).filter((block) => !excluded.includes(block));
}

function newProject() {
  const project = new Project();
  project.copy([...appBlocks(TYPESCRIPT), ...appBlocks(PYTHON), ...SHOP, ...CHECKOUT]);
  return project;
}

function expectedOutput(language) {
  const code = appBlocks(language).join('');
  const comments = code.matchAll(/^(?:print|console\.log)\(.* (?:#|\/\/) (.*)/gm);
  return [...comments].map(([, line]) => `${line}\n`).join('');
}

for (const app of [TYPESCRIPT, PYTHON]) {
  for (const worker of [TYPESCRIPT, PYTHON]) {
    test(`the ${app.name} app and the ${worker.name} worker behave as the guide says`, async () => {
      if (!hasTools()) return;
      const project = newProject();
      const env = { SIDELOG_TO: (await serve()).address };
      const script = `
        ${worker.run} worker.${worker.extension} > worker.out &
        ${app.run} app.${app.extension}
        kill -TERM $!
        wait $!`;
      assert.is(await project.run(script, env), expectedOutput(app));
      assert.match(await project.run('cat worker.out'), /^charge 7 \w{64}\n(mail payment-1\n){2}$/);
      const cron = JSON.parse(await project.run('sidelog cron list shop', env));
      assert.equal([cron.name, cron.expression, cron.zone], ['greet', '0 9 * * 1-5', 'Europe/Berlin']);
    });
  }

  test(`the ${app.name} code and the table of options pass a strict type check`, async () => {
    if (!hasTools()) return;
    const project = newProject();
    const rows = [...readFileSync('docs/guides/tasks.md', 'utf8').matchAll(/^\| `(\w+)` \| `(\w+)` \|/gm)];
    assert.ok(rows.length > 0);
    for (const [, typescript, python] of rows) {
      project.append('tasks.ts', `new Queue('options', { ${typescript}: 1000 });\n`);
      project.append('tasks.py', `sidelog.Queue("options", ${python}=1)\n`);
    }
    await project.run(`${app.typeCheck}\n${app.run} tasks.${app.extension}`);
  });
}

test.run();
