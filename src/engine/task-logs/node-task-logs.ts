import { dirname } from 'node:path';
import { type Clock, messageOf, RucheError, wallTime } from '../../base/index.ts';
import { fixedTimestampOf, SERVICE_NAME_LABEL } from '../../model/index.ts';
import { runTask } from '../../os/index.ts';
import type { ContainerInspect } from '../interface/container.ts';
import type { Engine } from '../interface/engine.ts';
import type { LogScan, ScanMessage, TaskLog, TaskLogList, TaskLogs } from '../interface/task-logs.ts';
import type { AccessLogs } from './access-logs.ts';
import type { LogArchive } from './archive.ts';
import { describeTaskLog } from './describe.ts';
import type { LogLocation, ScanJob } from './scan.ts';

/** Each scan is a process of about 50 MB. */
const MAX_SCANS = 24;
/** Each manager allows a user six searches. A few more are needed here, because a follower's scans can overlap. */
const MAX_SCANS_PER_USER = 8;
const MAX_HEAP_MIB = 256;
/** A helper shows a sign of life every second, unless one match keeps it busy. */
const STALL_TIMEOUT_MS = 10_000;

export interface NodeTaskLogsOptions {
  readonly engine: Pick<Engine, 'listContainers'>;
  readonly archive: LogArchive;
  readonly access: AccessLogs;
  readonly clock: Clock;
  /** Set for a Docker Engine. The logs of its containers are read through its API. */
  readonly dockerSocket?: string;
}

interface FoundLog {
  readonly log: TaskLog;
  readonly container?: ContainerInspect;
}

/** Lists and scans the logs of this node's task containers, and those in its archive. */
export class NodeTaskLogs implements TaskLogs {
  readonly archive: LogArchive;
  readonly access: AccessLogs;
  readonly #options: NodeTaskLogsOptions;
  readonly #scans = new Set<{ readonly userId: string | undefined }>();

  constructor(options: NodeTaskLogsOptions) {
    this.#options = options;
    this.archive = options.archive;
    this.access = options.access;
  }

  async list(serviceNames: readonly string[], signal: AbortSignal): Promise<TaskLogList> {
    const now = fixedTimestampOf(wallTime(this.#options.clock));
    const found = await this.#find(serviceNames, signal);
    const lost = this.archive
      .listLost()
      .filter(({ serviceName, containerId }) => serviceNames.includes(serviceName) && !found.has(containerId));
    return { now, logs: [...Array.from(found.values(), ({ log }) => log), ...lost] };
  }

  async *scan(request: LogScan, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    const { userId } = request;
    if (this.#scans.size >= MAX_SCANS)
      return yield endMessage(`it already runs ${MAX_SCANS} searches; try again later`);
    const ownScans = userId === undefined ? [] : [...this.#scans].filter((scan) => scan.userId === userId);
    if (ownScans.length >= MAX_SCANS_PER_USER)
      return yield endMessage(`it already runs ${MAX_SCANS_PER_USER} of your searches; end one`);
    const scan = { userId };
    this.#scans.add(scan);
    try {
      const logs = await (request.access ? this.#accessLogsOf(request) : this.#taskLogsOf(request, signal));
      const job: ScanJob = { ...request, logs };
      const env = { NODE_OPTIONS: `--max-old-space-size=${MAX_HEAP_MIB}` };
      const options = { what: 'searching logs', env, stallTimeoutMs: STALL_TIMEOUT_MS, signal };
      for await (const output of runTask('log-search', job, options)) if (output.kind === 'data') yield output.bytes;
      yield endMessage();
    } catch (error) {
      const isStalled = error instanceof RucheError && error.code === 'helper-task-stalled';
      const isSlowPattern = isStalled && request.pattern !== undefined;
      yield endMessage(isSlowPattern ? 'the pattern takes too long to match; use a simpler one' : messageOf(error));
    } finally {
      this.#scans.delete(scan);
    }
  }

  async #taskLogsOf(request: LogScan, signal: AbortSignal): Promise<ScanJob['logs']> {
    const found = await this.#find(request.services, signal);
    return request.logs.map(({ containerId, since }) => {
      const entry = found.get(containerId);
      const isRunning = entry?.container?.State.Running === true;
      return { location: this.#locate(entry), createdAt: entry?.log.createdAt ?? '', isRunning, since };
    });
  }

  #accessLogsOf({ logs }: LogScan): Promise<ScanJob['logs']> {
    return Promise.all(
      logs.map(async ({ containerId, since }) => {
        const location: LogLocation = { kind: 'files', directories: [await this.access.open(containerId)] };
        return { location, createdAt: '', isRunning: true, since };
      }),
    );
  }

  /** Returns logs by container ID. A log moves from its container to the archive, so this order misses none. */
  async #find(serviceNames: readonly string[], signal: AbortSignal): Promise<Map<string, FoundLog>> {
    const found = new Map<string, FoundLog>();
    for (const name of serviceNames) {
      for (const container of await this.#options.engine.listContainers(`${SERVICE_NAME_LABEL}=${name}`, signal)) {
        const log = describeTaskLog(container);
        if (log !== undefined) found.set(log.containerId, { log, container });
      }
    }
    const names = new Set(serviceNames);
    for (const log of await this.archive.list()) if (names.has(log.serviceName)) found.set(log.containerId, { log });
    return found;
  }

  #locate(found: FoundLog | undefined): LogLocation {
    if (found === undefined) return { kind: 'files', directories: [] };
    const { container, log } = found;
    const archived = this.archive.directoryOf(log.containerId);
    if (container === undefined) return { kind: 'files', directories: [archived] };
    if (container.HostConfig?.LogConfig?.Type === 'none') return { kind: 'none' };
    const { dockerSocket: socket } = this.#options;
    if (socket === undefined) return { kind: 'files', directories: [dirname(container.LogPath ?? ''), archived] };
    return { kind: 'docker', socket, containerId: log.containerId, hasTerminal: container.Config.Tty === true };
  }
}

function endMessage(error?: string): Uint8Array {
  const message: ScanMessage = { kind: 'end', ...(error !== undefined && { error }) };
  return Buffer.from(`${JSON.stringify(message)}\n`);
}
