// A preload for any build of the server (`node --require`). While the file `DATA_DIR.hang` exists, no sync
// returns. The process and its network keep working, as they do on a detached cloud volume.
const fs = require('node:fs');

const POLL_MS = 20;
const switchPath = `${process.argv[process.argv.indexOf('--data-dir') + 1]}.hang`;

for (const name of ['fsync', 'fdatasync']) {
  const sync = fs[name];
  fs[name] = function syncUnlessHung(fd, done) {
    if (fs.existsSync(switchPath)) setTimeout(syncUnlessHung, POLL_MS, fd, done);
    else sync(fd, done);
  };
}
