// Log events about the process, its settings and its clocks.
import { CHECK_DISK, type EventTable } from './declaration.ts';

const MORE_FILES = 'raise the open-file limit (ulimit -n, LimitNOFILE)';

export const PROCESS_EVENTS: EventTable = {
  started: { message: 'The server has started.' },
  stopping: { message: 'The server is shutting down.' },
  'waiting for local clients': {
    message: 'After SIGTERM, a server on loopback serves its connected clients for up to five more seconds.',
  },
  stopped: { message: 'The server has shut down.' },
  'process stood still': { message: 'The event loop was blocked.' },
  'log level changed': { message: "The server's log level changed." },
  'nothing to reload': { message: 'SIGHUP found no reloadable files.' },
  'listening on loopback in a container': { message: 'Only this network namespace can reach the server.' },
  'active version raised': { message: 'The server enabled newer data formats.' },
  'wall clock not believed yet': { message: 'The clock differs greatly from the last stored time.' },
  'wall clock believed again': { message: 'The server trusts the clock again.' },
  connected: { message: 'A client connected.' },
  disconnected: { message: 'A client disconnected.' },
  request: { message: 'A client sent a request.' },
  'error answered': { message: 'A request failed.' },
  'connection refused': { message: 'A fatal error closed a connection.' },
  'setting is not applied': {
    message: 'A setting applies only to new logs, and an existing log has another value.',
    effect: 'the log keeps its value; writes continue',
    remedy: 'change the log with "sidelog log buffer" or "sidelog log alter", or correct the setting',
  },
  'check this setting': {
    message: 'A setting is ambiguous or cannot take effect.',
    effect: 'the server starts with it',
    remedy: 'correct it before the next startup',
  },
  'unknown environment variable': {
    message: 'A SIDELOG_ variable resembles no setting.',
    remedy: 'correct or unset it',
  },
  'small thread pool': {
    message: 'UV_THREADPOOL_SIZE is too small.',
    remedy: 'restart with the default pool size',
  },
  'fewer connections than --max-connections': {
    message: 'The open-file limit restricts connections.',
    effect: 'connections beyond this number are refused',
    remedy: MORE_FILES,
  },
  'fewer link connections than --max-link-connections': {
    message: 'The open-file limit restricts link connections.',
    remedy: MORE_FILES,
  },
  'fewer logs open at once than --max-logs': {
    message: 'The open-file limit restricts open logs.',
    effect: 'writes continue; beyond this number, logs take turns and are slower',
    remedy: MORE_FILES,
  },
  'too many link connections': {
    message: 'The link port is refusing connections.',
    remedy: 'raise --max-link-connections',
  },
  'stalled connection closed': {
    message:
      'A client made no progress in a large request or response for 10 s while others needed its memory.',
    effect: 'the client must connect again',
    remedy: 'check the client and its network, or raise --memory-budget',
  },
  'connection not accepted': {
    message: 'Accepting a socket failed.',
    effect: 'open connections continue',
    remedy: 'if this repeats, raise the open-file limit',
  },
  'log lines lost': {
    message: 'The server could not write to stderr.',
    effect: 'writes continue',
    remedy: 'check the log collector or its disk',
  },
  'runtime warning': {
    message: 'Node.js emitted a warning.',
    effect: 'writes continue',
    remedy: 'report it if it repeats',
  },
  'not stopped in time': {
    message: 'Shutdown timed out waiting for the disk.',
    remedy: 'check the disk, or raise --shutdown-grace',
  },
  crash: {
    message: 'An unexpected exception occurred.',
    effect: 'the process ends; acknowledged records are safe',
    remedy: 'restart the server, and report this line',
  },
  'wall clock jumped': {
    message: 'The system time changed abruptly.',
    remedy: 'correct the clock if it is wrong; writes continue',
  },
  'wall clock differs from the other nodes': {
    message: 'The other servers disagree with this clock.',
    remedy: "check this host's time service; writes continue",
  },
  'time not stored': {
    message: 'Writing time.json failed.',
    effect: 'writes continue; after a restart, retention may keep records longer',
    remedy: CHECK_DISK,
  },
  'time file damaged': {
    message: 'The content of time.json is invalid.',
    remedy: 'check the disk; writes continue',
  },
  'time file unreadable': {
    message: 'Reading time.json failed.',
    remedy: 'check the disk; writes continue',
  },
};
