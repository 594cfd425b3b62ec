// Preloaded into a process, this file measures its live memory. On SIGUSR2 it reads the file `PID.request` in the
// folder PROBE_DIR, and writes `PID.json`. The inspector session is internal, and opens no port.
const { readFileSync, renameSync, writeFileSync } = require('node:fs');
const { Session } = require('node:inspector');
const { join } = require('node:path');
const { getHeapSpaceStatistics, setFlagsFromString, writeHeapSnapshot } = require('node:v8');
const { runInNewContext } = require('node:vm');

/** Collects all garbage, and returns the live instances of a global class. */
function instancesOf(className) {
  const session = new Session();
  session.connect();
  const post = (method, parameters) => {
    let response;
    session.post(method, parameters, (_error, result) => {
      response = result;
    });
    return response;
  };
  const { result } = post('Runtime.evaluate', { expression: `${className}.prototype` });
  const { objects } = post('Runtime.queryObjects', { prototypeObjectId: result.objectId });
  const functionDeclaration = 'function () { globalThis.probedInstances = this; }';
  post('Runtime.callFunctionOn', { objectId: objects.objectId, functionDeclaration });
  session.disconnect();
  return globalThis.probedInstances.splice(0);
}

/** Returns the buffers that use less than a quarter of the block that they keep alive. */
function pinningViews() {
  const views = instancesOf('Uint8Array').filter(ArrayBuffer.isView);
  const isSmall = (view) => view.buffer.byteLength >= 256 && 4 * view.length < view.buffer.byteLength;
  const owned = new Set(views.filter((view) => !isSmall(view)).map((view) => view.buffer));
  return views.filter((view) => !owned.has(view.buffer));
}

/** Node.js has a view of the pool's whole current block, which would hide the small views of that block. */
function retirePoolBlock() {
  for (let i = 0; i < 5; i++) Buffer.allocUnsafe(Buffer.poolSize / 4);
}

/** A map or set is tracked once it has had this many entries. */
const TRACKED_SIZE = 16;
const traces = new WeakMap();
let tracked = [];

function track(prototype, method) {
  const insert = prototype[method];
  prototype[method] = function (key, value) {
    if (this.size === TRACKED_SIZE && !traces.has(this)) {
      // The stack is formatted later, and only for the few collections that survive.
      traces.set(this, new Error());
      tracked.push(new WeakRef(this));
    }
    return insert.call(this, key, value);
  };
}

function countEntries() {
  const counts = {};
  tracked = tracked.filter((reference) => reference.deref() !== undefined);
  for (const collection of tracked.map((reference) => reference.deref())) {
    const caller = /at (.*?)( \(|$)/.exec(traces.get(collection).stack.split('\n')[2])?.[1];
    counts[caller] = (counts[caller] ?? 0) + collection.size;
  }
  return counts;
}

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

function measure() {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc');
  // The second collection waits until the first has released its buffers.
  collectGarbage();
  collectGarbage();
  // Compiled code grows for a long time, as rarely used functions become hot.
  const dataSpaces = getHeapSpaceStatistics().filter((space) => !/code|trusted/.test(space.space_name));
  return {
    heapBytes: sum(dataSpaces.map((space) => space.space_used_size)),
    bufferBytes: process.memoryUsage().arrayBuffers,
    peakResidentBytes: process.resourceUsage().maxRSS * 1024,
    entries: countEntries(),
  };
}

/** Returns the size of the blocks that only small views keep alive. This stalls the process for seconds. */
function scan(snapshot) {
  retirePoolBlock();
  // holders.ts finds the views by this name.
  globalThis.probedViews = pinningViews();
  if (snapshot !== undefined) writeHeapSnapshot(snapshot);
  const blocks = new Set(globalThis.probedViews.splice(0).map((view) => view.buffer));
  return sum([...blocks].map((block) => block.byteLength));
}

if (process.env.PROBE_COLLECTIONS !== undefined) {
  track(Map.prototype, 'set');
  track(Set.prototype, 'add');
}

process.on('SIGUSR2', () => {
  const path = join(process.env.PROBE_DIR, String(process.pid));
  const { kind, snapshot } = JSON.parse(readFileSync(`${path}.request`, 'utf8'));
  writeFileSync(`${path}.tmp`, JSON.stringify(kind === 'scan' ? scan(snapshot) : measure()));
  renameSync(`${path}.tmp`, `${path}.json`);
});
