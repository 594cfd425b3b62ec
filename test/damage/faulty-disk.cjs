// Loaded into a server with --require, this makes marked blocks of its files unreadable. A block is marked by the text
// at its start, so it stays bad across restarts and renames, and is good again once a write covers all of it.
// It also delays syncs, so that they overlap and the node uses its write journal even on a fast disk.
const fs = require('node:fs');

const BLOCK_BYTES = 4096;
const SYNC_DELAY_MS = 10;
const MARKER = Buffer.from('UNREADABLE BLOCK');
const { readSync, fstatSync } = fs;

function isBad(fd, start) {
  const bytes = Buffer.alloc(MARKER.length);
  readSync(fd, bytes, 0, bytes.length, start);
  return bytes.equals(MARKER);
}

function fails(call, fd, length, position) {
  if (typeof length !== 'number' || typeof position !== 'number' || position < 0) return false;
  const end = position + length;
  try {
    for (let start = position - (position % BLOCK_BYTES); start < end; start += BLOCK_BYTES) {
      const isWhole = () => start >= position && (start + BLOCK_BYTES <= end || fstatSync(fd).size <= end);
      if ((call === 'read' || !isWhole()) && isBad(fd, start)) return true;
    }
  } catch {
    // The descriptor is not open for reading, or the call itself reports the error.
  }
  return false;
}

for (const call of ['read', 'write']) {
  const error = () => Object.assign(new Error(`EIO: i/o error, ${call}`), { code: 'EIO', syscall: call });
  const original = fs[call];
  const originalSync = fs[`${call}Sync`];
  fs[call] = (...args) => {
    if (fails(call, args[0], args[3], args[4])) setImmediate(args.at(-1), error());
    else original(...args);
  };
  fs[`${call}Sync`] = (...args) => {
    if (fails(call, args[0], args[3], args[4])) throw error();
    return originalSync(...args);
  };
}

const { fdatasync } = fs;
fs.fdatasync = (fd, done) => fdatasync(fd, (error) => setTimeout(done, SYNC_DELAY_MS, error));
