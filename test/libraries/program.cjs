// The command read_table of program.py and program.go, for the TypeScript library. The first argument is its path.
const [library, , log, checkpoint] = process.argv.slice(2);

function lineOf(event) {
  if (event.type === 'reset') return `reset ${event.checkpoint.split(':')[1]}`;
  if (event.type === 'caughtUp') return event.loading ? 'caught up while loading' : 'caught up';
  const { key, value } = event.record;
  return value === null ? String(key) : `${key}=${value}`;
}

async function readTable() {
  const client = await require(library).connect();
  const options = { checkpoint: checkpoint || null, waitForLoad: 'WAIT_FOR_LOAD' in process.env };
  for await (const event of client.readTable(log, options)) console.log(lineOf(event));
}

void readTable();
