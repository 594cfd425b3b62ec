// A preload for any build of the server (`node --require`). The process kills itself just before it would sync a
// segment for the Nth time, where N is KILL_AT_SEGMENT_SYNC. After a crash, the first such syncs are those of the write
// journal's replay. Linux only.
const fs = require('node:fs');

let remaining = Number(process.env.KILL_AT_SEGMENT_SYNC);

for (const name of ['fsync', 'fdatasync']) {
  const sync = fs[name];
  fs[name] = (fd, done) => {
    const isSegment = fs.readlinkSync(`/proc/self/fd/${fd}`).endsWith('.seg');
    if (isSegment && --remaining === 0) process.kill(process.pid, 'SIGKILL');
    sync(fd, done);
  };
}
