// Divides the process's file descriptors between sockets and data files.
//
// Invariant: even when the listener has accepted its maximum number of sockets, the open logs have enough
// descriptors for their files. A flood of connections therefore never prevents a log from writing.
import { HANDLES_CROWDED } from '../segment/handles.ts';
import type { Logger } from '../text/logger.ts';
import type { Settings } from './config.ts';
import { connectionsMaxOf } from './memory-limit.ts';
import { descriptorLimit, openDescriptors } from './start-checks.ts';

export interface DescriptorShares {
  /** Clients that may be connected at once. */
  readonly connections: number;
  /** Maximum connections to the link port, in addition to `connections`. */
  readonly linkConnections: number;
  /** Maximum sockets in addition to `connections`, for probes, metrics scrapes and rejected clients. */
  readonly spareSockets: number;
  /** Logs that may be open at once. */
  readonly openLogs: number;
  /** Returns how many data files may be open while `sockets` sockets are open. */
  filesMax(sockets: number): number;
}

/** Descriptors that connections may not use, provided that the limit is high enough. */
const KEPT_FROM_CONNECTIONS = 1024;
/**
 * Descriptors reserved for the listening port, peer connections and briefly opened files (certificates,
 * /proc).
 */
const UNCOUNTED_MAX = 32;
/**
 * Descriptors for the process itself, and for the sealed segments that stay open even when descriptors are
 * scarce.
 */
const BESIDE_LOGS = 64 + 2 * HANDLES_CROWDED;
/**
 * Descriptors per open log: the newest segment, its index, and one file that is being created, sealed or
 * closed.
 */
const PER_LOG = 3;
/**
 * The part of PER_LOG that sockets may never use. It is smaller because the logs do not all need their third
 * file at once.
 */
const PER_LOG_KEPT = 2.5;
/** Descriptors for the raft-state journal, directory syncs and sealed segments. */
const FILES_BESIDE_LOGS = 10 + 2 * HANDLES_CROWDED;

/** If fewer logs than this fit, the shares above are too coarse, and the FEW_ constants apply instead. */
const FEW_LOGS = HANDLES_CROWDED;
const FEW_FILES_SHARE = 0.6;
const FEW_FILES_BESIDE_LOGS = 6;
/** With only a few logs, all of them may start a new segment at the same time. */
const FEW_PER_LOG = 4;
/** A cluster's catalog plus one log. */
const OPEN_LOGS_MIN = 2;
const FEW_CONNECTIONS_SHARE = 0.75;

/** Computes the shares for this process. Logs a warning if they are too small for the settings. */
export function shareDescriptors(settings: Settings, logger: Logger): DescriptorShares {
  const { maxLogs } = settings;
  const maxConnections = connectionsMaxOf(settings);
  const linksMax = settings.linkListen === null ? 0 : settings.maxLinkConnections;
  const openFilesLimit = descriptorLimit();
  const open = openDescriptors();
  if (openFilesLimit === null || open === null) {
    return {
      connections: maxConnections,
      linkConnections: linksMax,
      spareSockets: Infinity,
      openLogs: Infinity,
      filesMax: () => Infinity,
    };
  }
  const shares = divideDescriptors(openFilesLimit, open, maxConnections, linksMax, maxLogs);
  const { connections, openLogs } = shares;
  if (connections < maxConnections) {
    logger.log('warn', 'fewer connections than --max-connections', { connections, openFilesLimit });
  }
  if (shares.linkConnections < linksMax) {
    logger.log('warn', 'fewer link connections than --max-link-connections', {
      connections: shares.linkConnections,
      openFilesLimit,
      effect: 'writes continue, but further connections to the link port are closed',
      remedy: 'raise the open-file limit (ulimit -n), or lower --max-link-connections',
    });
  }
  if (openLogs < maxLogs) {
    logger.log('warn', 'fewer logs open at once than --max-logs', { openLogs, openFilesLimit });
  }
  return shares;
}

/**
 * Computes the shares for a process that has a limit of `limit` descriptors, of which `open` are already in
 * use.
 */
export function divideDescriptors(
  limit: number,
  open: number,
  clientsMax: number,
  linksMax = 0,
  logsMax = 0,
): DescriptorShares {
  // The link port must not reduce the number of open logs, unless the ports would be left with very little.
  const besideLogs = Math.max(clientsMax, Math.floor(limit / 4), limit - BESIDE_LOGS - PER_LOG * logsMax);
  const connectionsMax = Math.min(clientsMax + linksMax, besideLogs);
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
  // If descriptors are scarce, each port can have half of them, plus what the other port does not need.
  const linkConnections = Math.min(
    linksMax,
    Math.max(1, Math.floor(connections / 2), connections - clientsMax),
  );
  return {
    connections: Math.max(1, connections - linkConnections),
    linkConnections,
    spareSockets: Math.max(1, usable - files - connections),
    openLogs,
    filesMax: (sockets) => Math.max(files, usable - sockets),
  };
}
