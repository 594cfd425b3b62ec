// Divides the process's file descriptors between sockets and data files.
//
// Invariant: with every socket taken that the listener accepts, the open logs still have their files. So a
// flood of connections never keeps a log from writing.
import { HANDLES_CROWDED } from '../segment/handles.ts';
import type { Logger } from '../text/logger.ts';
import type { Settings } from './config.ts';
import { descriptorLimit, openDescriptors } from './start-checks.ts';

export interface DescriptorShares {
  /** Clients that may be connected at once. */
  readonly connections: number;
  /** The most sockets beyond those: for probes, scrapes and refusals. */
  readonly spareSockets: number;
  /** Logs that may be open at once. */
  readonly openLogs: number;
  /** How many data files may be open while so many sockets are. */
  filesMax(sockets: number): number;
}

/** What connections leave free, where the limit is high enough for that. */
const KEPT_FROM_CONNECTIONS = 1024;
/** For the port, connections to other nodes, and files that are open for a moment (certificates, /proc). */
const UNCOUNTED_MAX = 32;
/** The process itself, and the sealed segments that stay open even when descriptors are scarce. */
const BESIDE_LOGS = 64 + 2 * HANDLES_CROWDED;
/** The newest segment, its index, and one file that is being made, sealed or closed. */
const PER_LOG = 3;
/** Of these, what no socket may take: the logs do not all need their third file at the same moment. */
const PER_LOG_KEPT = 2.5;
/** The raft-state journal, syncs of folders, and sealed segments. */
const FILES_BESIDE_LOGS = 10 + 2 * HANDLES_CROWDED;

/** With room for fewer logs than this, the shares above are too coarse. */
const FEW_LOGS = HANDLES_CROWDED;
const FEW_FILES_SHARE = 0.6;
const FEW_FILES_BESIDE_LOGS = 6;
/** A few logs may well begin new segments all at once. */
const FEW_PER_LOG = 4;
/** The catalog of a cluster, and one log. */
const OPEN_LOGS_MIN = 2;
const FEW_CONNECTIONS_SHARE = 0.75;

/** The shares of this process. Warns when they are too small for the settings. */
export function shareDescriptors({ maxConnections, maxLogs }: Settings, logger: Logger): DescriptorShares {
  const openFilesLimit = descriptorLimit();
  const open = openDescriptors();
  if (openFilesLimit === null || open === null) {
    return {
      connections: maxConnections,
      spareSockets: Infinity,
      openLogs: Infinity,
      filesMax: () => Infinity,
    };
  }
  const shares = divideDescriptors(openFilesLimit, open, maxConnections);
  const { connections, openLogs } = shares;
  if (connections < maxConnections) {
    logger.log('warn', 'fewer connections than --max-connections', { connections, openFilesLimit });
  }
  if (openLogs < maxLogs) {
    logger.log('warn', 'fewer logs open at once than --max-logs', { openLogs, openFilesLimit });
  }
  return shares;
}

/** The shares of a process that may have `limit` descriptors, and has `open` of them already. */
export function divideDescriptors(limit: number, open: number, connectionsMax: number): DescriptorShares {
  const usable = limit - open - Math.min(UNCOUNTED_MAX, Math.floor(limit / 10));
  let connections = Math.min(connectionsMax, Math.max(Math.floor(limit / 4), limit - KEPT_FROM_CONNECTIONS));
  let openLogs = Math.floor((limit - connections - BESIDE_LOGS) / PER_LOG);
  let files = Math.ceil(openLogs * PER_LOG_KEPT) + FILES_BESIDE_LOGS;
  if (openLogs < FEW_LOGS) {
    const forLogs = usable * FEW_FILES_SHARE - FEW_FILES_BESIDE_LOGS;
    openLogs = Math.max(OPEN_LOGS_MIN, Math.min(FEW_LOGS - 1, Math.floor(forLogs / FEW_PER_LOG)));
    files = FEW_FILES_BESIDE_LOGS + openLogs * FEW_PER_LOG;
    connections = Math.max(1, Math.min(connections, Math.floor((usable - files) * FEW_CONNECTIONS_SHARE)));
  }
  return {
    connections,
    spareSockets: Math.max(1, usable - files - connections),
    openLogs,
    filesMax: (sockets) => Math.max(files, usable - sockets),
  };
}
