// Cron expressions that were pasted from documents or from other schedulers.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { CronNode, errorOf } from './support.ts';

const test = suite('spellings of cron expressions');

test('an unambiguous spelling is stored in the syntax of release 0.5', async () => {
  const node = await CronNode.start();
  for (const [typed, expression, zone = 'UTC'] of [
    ['0 9 * JAN Mon-Fri', '0 9 * JAN Mon-Fri'],
    ['0 9 * * sun-sun', '0 9 * * sun-sun'],
    ['CRON_TZ=Europe/Berlin 0 9 * * *', '0 9 * * *', 'Europe/Berlin'],
    ['TZ="America/Port-au-Prince"\n@daily', '@daily', 'America/Port-au-Prince'],
    ["'tz=utc 0 9 * * *'", '0 9 * * *'],
    ['“0\u00a09 * * 1–5”\u200b\r\n', '0 9 * * 1-5'],
    ['`０　９ ＊ \\* ∗`', '0 9 * * *'],
    ['0, 30 9 - 17 * * * # office hours', '0,30 9-17 * * *'],
    ['0 9 ? January,Sept Monday-Thurs', '0 9 * Jan,Sep Mon-Thu'],
    ['0 9 * * sat-sun', '0 9 * * sat-7'],
    ['daily', '@daily'],
    ['@minutely', '* * * * *'],
  ]) {
    const cron = await node.set({ expression: typed });
    assert.equal([cron.expression, cron.zone], [expression, zone], typed);
  }
});

test('the error for another dialect shows expressions that work', async () => {
  const node = await CronNode.start();
  for (const [typed, ...expected] of [
    ['0 0 9 * * MON-FRI', '0 9 * * MON-FRI'],
    ['0 0/5 14 * * ?', '0/5 14 * * *'],
    ['0 15 10 ? * 2-6', '15 10 * * 2-6', '15 10 * * mon-fri'],
    ['0 15 10 ? * 2-6 *', '15 10 * * mon-fri'],
    ['cron(0 12 * * ? *)', '0 12 * * *'],
    ['0 18 ? * 1,7 *', '0 18 * * sun,sat'],
    ['cron(0 12 * * *)', '0 12 * * *'],
    ['30 2 * * 1 /usr/bin/backup', '30 2 * * 1'],
    ['30 2 * * 1 root backup --all > /dev/null', '30 2 * * 1'],
    ['@daily backup', '@daily'],
    ['0 9 * * * Europe/Berlin', 'CRON_TZ=Europe/Berlin 0 9 * * *'],
    ['TZ=Asia/Tokyo 0 0 9 * * *', 'CRON_TZ=Asia/Tokyo 0 9 * * *'],
    ['0 22-2 * * fri-mon', '0 22-23,0-2 * * fri-7,0-mon'],
    ['H/15 H * * *', '*/15 0 * * *'],
    ['*/5****', '*/5 * * * *'],
    ['/5 * * * *', '*/5 * * * *'],
    ['0 0 L * *', '0 0 28-31 * *'],
    ['0 9 * * mon#2', '0 9 * * mon'],
    ['0 0 9 ? * 6L *', '0 9 * * fri'],
  ]) {
    const { message } = await errorOf(node.set({ expression: typed }));
    const shown = [...message.matchAll(/use "(.*?)"/g)].map((match) => match[1]);
    assert.equal(shown, expected, `${typed}: ${message}`);
    for (const expression of shown) await node.set({ expression });
  }
});

test('the error explains a schedule that no expression can represent', async () => {
  const node = await CronNode.start();
  for (const [expression, pattern, zone = ''] of [
    ['@every 1h30m', /--every 90m, or everyMs 5400000/],
    ['rate(5 minutes)', /--every 5m,/],
    ['*/10 * * * * *', /--every 10s,/],
    ['0 0 12 * * ? 2030', /every year/],
    ['30 0 12 * * ?', /start of the minute/],
    ['0 0 0 13 * fri', /either day field/],
    ['TZ=Asia/Tokyo @daily', /two time zones/, 'Europe/Berlin'],
    ['TZ=CET @daily', /unknown time zone/],
    ['0 9 * * \u001b[2J', /^[ -~]+$/],
    [`${'⒛'.repeat(80)} * * * *`, /invalid cron expression/],
  ]) {
    assert.match((await errorOf(node.set({ expression, zone }))).message, pattern);
  }
});

test.run();
