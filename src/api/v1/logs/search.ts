import {
  lastItems,
  mergeSorted,
  messageOf,
  RucheError,
  Semaphore,
  sanitizeLine,
  wallTime,
} from '../../../base/index.ts';
import type { FoundLine, LogMessage } from '../../../contract/index.ts';
import { visibleView } from '../../../control/index.ts';
import {
  type LogLoss,
  type LogScan,
  MAX_TAIL_CHARACTERS,
  type ScanMessage,
  type ScannedLine,
} from '../../../engine/index.ts';
import { fixedTimestampOf, type NodeId, nameOf, type Permissions } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import { prefetchFirst } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { requireManager } from '../../manager/manager-access.ts';
import { runInSlices } from '../slices.ts';
import { accessLogsOf, checkAccessLogs, loggedUntil } from './access.ts';
import { listLogs, type NodePorts, scanLogs } from './node-client.ts';
import type { LogQuery } from './query.ts';
import { isVisibleLog, type NodeLog, previousLogs, timeRangeFilter } from './select.ts';

/** The number of nodes that are asked for their lists at a time. */
const LIST_PARALLELISM = 64;
/** The merge waits for every node, so one that shows signs of life but never finishes must not hold it forever. */
const MAX_WAIT_FOR_LINES_MS = 300_000;
const MIN_ID_PREFIX_CHARACTERS = 8;
/** Further problems of a scan are not reported. */
const MAX_PROBLEMS = 20;

/** Reports that the lines of a service up to some time are gone. */
export interface Deletion {
  readonly Type: 'missing';
  readonly Node: string;
  readonly Error: string;
  readonly Before: string;
}

const lossReasons: Readonly<Record<LogLoss, string>> = {
  'size-limit': 'were deleted to stay within logRetentionBytes',
  'disk-pressure': 'were deleted because of disk pressure',
  failure: 'could not be kept',
};

/** The logs of a node that the caller may see, and the time on that node when it listed them. */
export interface Listing {
  readonly now: string;
  readonly logs: readonly NodeLog[];
}

interface Searcher {
  readonly userId: string;
  readonly permissions: Permissions;
}

/** One request's search of the existing lines. `follow.ts` continues it. */
export class LogSearch {
  readonly ports: NodePorts;
  readonly query: LogQuery;
  readonly signal: AbortSignal;
  /** The names of the services. Logs are found by name, so they include those of earlier services with that name. */
  readonly names: readonly string[];
  /** The time on this manager at the start of the search. */
  readonly startedAt: string;
  /** The nodes that have answered. */
  readonly listings = new Map<NodeId, Listing>();
  /** The nodes that have failed, whose lines are missing. */
  readonly missingNodes = new Set<NodeId>();
  readonly userId: string | undefined;
  readonly #permissions: Permissions | undefined;
  /** The `missing` messages that have not been sent yet. */
  readonly #problems: LogMessage[] = [];
  /** The newest deletion for each node, service and cause. */
  readonly #deletions = new Map<string, Deletion>();

  /** @param searcher Undefined for a caller with full access. */
  constructor(ports: NodePorts, query: LogQuery, searcher: Searcher | undefined, signal: AbortSignal) {
    this.ports = ports;
    this.query = query;
    this.signal = signal;
    this.userId = searcher?.userId;
    this.#permissions = searcher?.permissions;
    this.startedAt = fixedTimestampOf(wallTime(ports.clock));
    this.names = [...new Set(query.services.map((reference) => serviceName(this.visibleView(), reference)))];
  }

  /** The cluster's state as the caller may see it. */
  visibleView(): View {
    return visibleView(requireManager(this.ports.swarm).view(), this.#permissions);
  }

  /**
   * Asks all nodes for their logs, because any of them may have run a task that has been deleted since.
   *
   * @throws {RucheError} `logs-not-found` if the caller sees neither a service nor a log for one of the names, or no log of
   *   the requested task. The error is the same whether or not hidden ones exist.
   */
  async listAll(): Promise<void> {
    if (this.query.access) checkAccessLogs(this.visibleView(), this.names);
    const turns = new Semaphore(LIST_PARALLELISM);
    const nodes = [...this.visibleView().list('node')].filter(
      // The simulated workers of a lab have no containers.
      ({ Description }) => Description?.Engine?.EngineVersion !== 'simulated',
    );
    const listNode = async (nodeId: NodeId) => {
      try {
        this.listings.set(nodeId, await this.list(nodeId, this.signal));
      } catch (error) {
        this.#fail(nodeId, error);
      }
    };
    await Promise.all(nodes.map(({ ID }) => turns.run(() => listNode(ID))));
    this.signal.throwIfAborted();

    const view = this.visibleView();
    const logs = [...this.listings.values()].flatMap((listing) => listing.logs);
    const missingNodes = Array.from(this.missingNodes, (nodeId) => this.nodeName(nodeId));
    const { task } = this.query;
    if (task !== undefined && logs.length === 0 && view.byIdPrefix('task', task).length === 0)
      throw apiError('logs-not-found', { object: 'task', name: task, missingNodes });
    const logged = new Set(logs.map((log) => log.serviceName));
    const exists = (name: string) => view.byName('service', name).some(({ Spec }) => Spec.Name === name);
    const unknown = this.names.find((name) => !logged.has(name) && !exists(name));
    if (unknown !== undefined) throw apiError('logs-not-found', { object: 'service', name: unknown, missingNodes });
  }

  async list(nodeId: NodeId, signal: AbortSignal): Promise<Listing> {
    if (this.query.access) return this.#listAccessLogs(nodeId, signal);
    const { now, logs } = await listLogs(this.ports, nodeId, this.names, signal);
    const requested = logs
      .filter(({ serviceName, taskId }) => this.names.includes(serviceName) && taskId.startsWith(this.query.task ?? ''))
      .map((log) => ({ ...log, nodeId }));
    return { now, logs: await runInSlices(this.#visibleLogs(requested), signal) };
  }

  async #listAccessLogs(nodeId: NodeId, signal: AbortSignal): Promise<Listing> {
    const logs = accessLogsOf(this.visibleView(), nodeId, this.names);
    if (logs.length === 0) return { now: this.startedAt, logs };
    const { now } = await listLogs(this.ports, nodeId, [], signal);
    return { now: loggedUntil(now), logs };
  }

  *#visibleLogs(logs: readonly NodeLog[]): Generator<undefined, NodeLog[]> {
    const visible: NodeLog[] = [];
    for (const log of logs) {
      if (isVisibleLog(requireManager(this.ports.swarm).view(), this.#permissions, log)) visible.push(log);
      yield;
    }
    return visible;
  }

  /** Yields the existing lines in order of time, and then `end`. Call `listAll` first. */
  async *existingLines(): AsyncGenerator<readonly LogMessage[]> {
    const { tail } = this.query;
    yield this.#problems.splice(0);
    const listed = [...this.listings.values()].flatMap(({ logs }) => logs);
    const selected = (this.query.previous ? previousLogs(listed) : listed).filter(timeRangeFilter(this.query));
    const needed = tail === 0 ? [] : selected;
    for (const log of needed)
      if (log.loss !== undefined) this.#addDeletion(log, lossMessage(this.nodeName(log.nodeId), log, log.loss));
    const readable = needed.filter(({ loss }) => loss === undefined);
    const byNode = Map.groupBy(readable, ({ nodeId }) => nodeId);
    let firstNeeded = this.query.since ?? '';
    // Reading the first batch starts a node's scan, so all nodes work at the same time.
    const scans = await Promise.all(Array.from(byNode, ([nodeId, logs]) => prefetchFirst(this.#scan(nodeId, logs))));
    const merged = mergeSorted(
      scans.map((batches) => ({ firstKey: '', batches })),
      (line) => line.Time,
    );
    if (tail === undefined) for await (const lines of merged) yield [...this.#problems.splice(0), ...lines];
    else {
      const limits = { count: tail, maxSize: MAX_TAIL_CHARACTERS, sizeOf: ({ Text }: FoundLine) => Text.length };
      const { items, isCut } = await lastItems(merged, limits);
      if (isCut) yield [{ Type: 'missing', Error: `only the last ${items.length} lines fit in the limit for a tail` }];
      yield items;
      // A full tail needs nothing older than its first line.
      if (items.length === tail) firstNeeded = items[0]?.Time ?? firstNeeded;
    }
    const deletions = [...this.#deletions.values()].filter(({ Before }) => Before > firstNeeded);
    const [Time = this.startedAt] = [this.startedAt, ...Array.from(this.listings.values(), ({ now }) => now)].sort();
    yield [...this.#problems.splice(0), ...deletions, { Type: 'end', Time }];
  }

  #addDeletion({ nodeId, serviceName, loss }: NodeLog, deletion: Deletion): void {
    const key = `${nodeId} ${serviceName} ${loss ?? 'cut'}`;
    if (deletion.Before > (this.#deletions.get(key)?.Before ?? '')) this.#deletions.set(key, deletion);
  }

  /** Yields the matching lines of a node. A failure is recorded, and it ends them. */
  async *#scan(nodeId: NodeId, logs: readonly NodeLog[]): AsyncGenerator<FoundLine[]> {
    const { ports, query, signal } = this;
    const { since, tail } = query;
    // A follower continues from the time of the listing.
    const until = query.follow ? this.listings.get(nodeId)?.now : query.until;
    const scan: LogScan = {
      ...query.match,
      ...(query.access && { access: true }),
      services: this.names,
      userId: this.userId,
      logs: logs.map(({ containerId }) => ({ containerId, ...(since !== undefined && { since }) })),
      ...(until !== undefined && { until }),
      ...(tail !== undefined && { tail }),
    };
    const translator = new ScanTranslator(this.nodeName(nodeId), logs);
    try {
      let waitingSince = ports.clock.now();
      for await (const messages of scanLogs(ports, nodeId, scan, signal)) {
        const lines: FoundLine[] = [];
        for (const message of messages) {
          if (!('kind' in message)) lines.push(translator.line(message));
          else if (message.kind === 'problem') this.#problems.push(...translator.problem(message));
          else if (message.kind === 'cut') this.#addDeletion(logs[message.log] as NodeLog, translator.cut(message));
        }
        if (lines.length > 0) {
          yield lines;
          waitingSince = ports.clock.now();
        } else if (ports.clock.now() - waitingSince > MAX_WAIT_FOR_LINES_MS)
          throw new Error('its search takes too long; use a shorter time range or a simpler pattern');
      }
    } catch (error) {
      signal.throwIfAborted();
      this.#fail(nodeId, error);
    }
  }

  #fail(nodeId: NodeId, error: unknown): void {
    this.missingNodes.add(nodeId);
    this.#problems.push(this.failureMessage(nodeId, error));
  }

  failureMessage(nodeId: NodeId, error: unknown): LogMessage {
    return { Type: 'missing', Node: this.nodeName(nodeId), Error: sanitizeLine(messageOf(error)) };
  }

  nodeName(nodeId: NodeId): string {
    const node = this.ports.swarm.manager()?.view().get('node', nodeId);
    return (node && nameOf('node', node)) || nodeId;
  }
}

/** Converts the validated messages of one scan to those of the API. Only the manager names their node and task. */
export class ScanTranslator {
  readonly #node: string;
  readonly #logs: readonly NodeLog[];
  #problems = 0;

  constructor(node: string, logs: readonly NodeLog[]) {
    this.#node = node;
    this.#logs = logs;
  }

  line([index, Time, Stream, Text]: ScannedLine): FoundLine {
    const log = this.#logs[index] as NodeLog; // `scanLogs` has checked the index.
    const [ServiceID, TaskID] = [log.serviceId, log.taskId];
    return { Type: 'line', Time, ServiceID, TaskID, Task: replicaName(log), Node: this.#node, Stream, Text };
  }

  cut({ log: index, before }: Extract<ScanMessage, { kind: 'cut' }>): Deletion {
    const log = this.#logs[index] as NodeLog; // `scanLogs` has checked the index.
    const reason = `${ownerOf(log)}: its lines before ${before} were deleted to limit the size of its log`;
    return { Type: 'missing', Node: this.#node, Error: reason, Before: before };
  }

  problem({ log: index, reason }: Extract<ScanMessage, { kind: 'problem' }>): LogMessage[] {
    if (++this.#problems > MAX_PROBLEMS) return [];
    const log = index === undefined ? undefined : this.#logs[index];
    const subject = log === undefined ? '' : `${ownerOf(log)}: `;
    return [{ Type: 'missing', Node: this.#node, Error: subject + reason }];
  }
}

export function lossMessage(Node: string, { serviceName, createdAt, endedAt }: NodeLog, loss: LogLoss): Deletion {
  const Before = endedAt ?? createdAt;
  return { Type: 'missing', Node, Error: `logs of ${serviceName} from before ${Before} ${lossReasons[loss]}`, Before };
}

const replicaName = ({ serviceName, slot }: NodeLog) => (slot === 0 ? serviceName : `${serviceName}.${slot}`);

const ownerOf = (log: NodeLog) =>
  log.taskId === '' ? `service ${log.serviceName}` : `task ${replicaName(log)}.${log.taskId}`;

/** Resolves an ID. Any other reference is a name, which may be that of a removed service. */
function serviceName(view: View, reference: string): string {
  try {
    const { ID, Spec } = findObject(view, 'service', reference);
    // A short name such as `db` is also the start of some IDs.
    const isName = reference.length < MIN_ID_PREFIX_CHARACTERS && ID.startsWith(reference);
    return isName ? reference : (Spec.Name ?? reference);
  } catch (error) {
    if (error instanceof RucheError && ['object-not-found', 'object-ambiguous'].includes(error.code)) return reference;
    throw error;
  }
}
