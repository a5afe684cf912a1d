/**
 * How a manager searches the task logs of a node. It first lists the logs of some services, and decides which of them are
 * authentic and visible to its caller. It then has the node scan those.
 *
 * All times are in UTC with nine fractional digits, so they sort as text.
 */

/** The size limit for the lines that a search with `tail` holds in memory, in characters. */
export const MAX_TAIL_CHARACTERS = 16 * 1024 ** 2;

/** Why a node has not kept a log until its age limit. */
export type LogLoss = 'size-limit' | 'disk-pressure' | 'failure';

/** The log of a task's container. The container may have been removed. */
export interface TaskLog {
  readonly containerId: string;
  readonly taskId: string;
  readonly slot: number;
  readonly serviceId: string;
  readonly serviceName: string;
  /** See `signTask`. One-off tasks have none. */
  readonly signature?: string;
  readonly createdAt: string;
  /** Absent while the container runs. */
  readonly endedAt?: string;
  /** Set if the log is gone, so it cannot be scanned. It also stands for the earlier lost logs of the same replica. */
  readonly loss?: LogLoss;
}

export interface TaskLogList {
  /** The time by the node's clock, which also stamps the lines. */
  readonly now: string;
  readonly logs: readonly TaskLog[];
}

export interface LogScan {
  /** The names with which the logs were listed. */
  readonly services: readonly string[];
  /** The user who searches, unless the caller has full access. A node limits the scans of each user. */
  readonly userId?: string | undefined;
  /** `since` selects the lines from that time on. */
  readonly logs: ReadonlyArray<{ readonly containerId: string; readonly since?: string }>;
  /** Reads access logs. Each has its `accessLogId` in place of a container's ID. */
  readonly access?: boolean;
  /** Selects the lines before this time. */
  readonly until?: string;
  /** A JavaScript regular expression. It is untrusted. */
  readonly pattern?: string;
  readonly ignoreCase?: boolean;
  /** Selects the last lines of those that match. */
  readonly tail?: number;
  /** Waits for new lines of running containers. Lines of different logs are then not sorted. */
  readonly follow?: boolean;
}

/** A line without its line ending. `log` is an index into `LogScan.logs`. */
export type ScannedLine = readonly [log: number, time: string, stream: 'stdout' | 'stderr', text: string];

/** One line of JSON in the output of a scan. Empty lines show that the scan is alive. */
export type ScanMessage =
  | ScannedLine
  /** Lines are missing, but the scan continues. */
  | { readonly kind: 'problem'; readonly log?: number; readonly reason: string }
  /** The start of a log has been deleted. `before` is the time of its oldest remaining line. */
  | { readonly kind: 'cut'; readonly log: number; readonly before: string }
  /** With `follow`, the log of a container that had ended before the scan is complete. */
  | { readonly kind: 'complete'; readonly log: number }
  /** The last message. Output without one is incomplete. */
  | { readonly kind: 'end'; readonly error?: string };

/** The logs of a node's current and past tasks. */
export interface TaskLogs {
  list(serviceNames: readonly string[], signal: AbortSignal): Promise<TaskLogList>;
  /** Yields encoded `ScanMessage`s, with lines in order of time. A failure is reported in the last message. */
  scan(request: LogScan, signal: AbortSignal): AsyncIterable<Uint8Array>;
}
