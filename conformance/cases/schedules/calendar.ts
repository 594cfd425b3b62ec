// The suite's own evaluation of valid, numeric cron expressions in UTC. It is independent of the server's.

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;

function matches(field: string, value: number, min: number, max: number): boolean {
  return field.split(',').some((item) => {
    const [range = '', step] = item.split('/');
    const [first = min, last = step ? max : first] =
      range === '*' ? [min, max] : range.split('-').map(Number);
    return value >= first && value <= last && (value - first) % Number(step ?? 1) === 0;
  });
}

function matchesDate([day = '', month = '', weekday = '']: string[], date: Date): boolean {
  const isDay = matches(day, date.getUTCDate(), 1, 31);
  const isWeekday = [date.getUTCDay(), date.getUTCDay() || 7].some((value) => matches(weekday, value, 0, 7));
  const needsBoth = day.startsWith('*') || weekday.startsWith('*');
  return (
    matches(month, date.getUTCMonth() + 1, 1, 12) && (needsBoth ? isDay && isWeekday : isDay || isWeekday)
  );
}

/** Returns the first matching time after `time`. The expression must have one. */
export function nextMatch(expression: string, time: bigint): bigint {
  const [minute = '', hour = '', ...dateFields] = expression.split(' ');
  let ms = (Math.floor(Number(time) / MINUTE_MS) + 1) * MINUTE_MS;
  for (;;) {
    const date = new Date(ms);
    if (!matchesDate(dateFields, date)) ms += DAY_MS - (ms % DAY_MS);
    else if (matches(hour, date.getUTCHours(), 0, 23) && matches(minute, date.getUTCMinutes(), 0, 59))
      return BigInt(ms);
    else ms += MINUTE_MS;
  }
}
