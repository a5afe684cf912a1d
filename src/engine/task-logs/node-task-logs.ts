import { dirname } from 'node:path';
import { type Clock, messageOf, RucheError, wallTime } from '../../base/index.ts';
import { fixedTimestampOf, SERVICE_NAME_LABEL } from '../../model/index.ts';
import { runTask } from '../../os/index.ts';
import type { ContainerInspect } from '../interface/container.ts';
import type { Engine } from '../interface/engine.ts';
import type { LogScan, ScanMessage, TaskLog, TaskLogList, TaskLogs } from '../interface/task-logs.ts';
import type { LogArchive } from './archive.ts';
import { describeTaskLog } from './describe.ts';
import type { LogLocation, ScanJob } from './scan.ts';

/** Each scan is a process of about 50 MB. */
const MAX_SCANS = 24;
const MAX_HEAP_MIB = 256;
/** A helper shows a sign of life every second, unless one match keeps it busy. */
const STALL_TIMEOUT_MS = 10_000;

export interface NodeTaskLogsOptions {
  readonly engine: Pick<Engine, 'listContainers'>;
  readonly archive: LogArchive;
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
  readonly #options: NodeTaskLogsOptions;
  #scans = 0;

  constructor(options: NodeTaskLogsOptions) {
    this.#options = options;
    this.archive = options.archive;
  }

  async list(serviceNames: readonly string[], signal: AbortSignal): Promise<TaskLogList> {
    const now = fixedTimestampOf(wallTime(this.#options.clock));
    const found = await this.#find(serviceNames, signal);
    return { now, logs: Array.from(found.values(), ({ log }) => log) };
  }

  async *scan(request: LogScan, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    if (this.#scans >= MAX_SCANS) return yield endMessage(`it already runs ${MAX_SCANS} searches; try again later`);
    this.#scans++;
    try {
      const found = await this.#find(request.services, signal);
      const logs = request.logs.map(({ containerId, since }) => {
        const entry = found.get(containerId);
        const isRunning = entry?.container?.State.Running === true;
        return { location: this.#locate(entry), createdAt: entry?.log.createdAt ?? '', isRunning, since };
      });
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
      this.#scans--;
    }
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
