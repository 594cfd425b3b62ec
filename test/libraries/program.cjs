// The command read_table of program.py and program.go, for the TypeScript library. The first argument is its path.
const [library, , log, checkpoint] = process.argv.slice(2);

function lineOf(event) {
  if (event.type === 'reset') return `reset ${event.checkpoint.split(':')[1]}`;
  if (event.type === 'caughtUp') return 'caught up';
  const { key, value } = event.record;
  return value === null ? String(key) : `${key}=${value}`;
}

async function readTable() {
  const client = await require(library).connect();
  for await (const event of client.readTable(log, { checkpoint: checkpoint || null }))
    console.log(lineOf(event));
}

void readTable();
