import { once, setMaxListeners } from 'node:events';
import { PassThrough } from 'node:stream';
import { type Cancel, sleep } from '../../../base/index.ts';
import type { LogMessage } from '../../../contract/index.ts';
import type { LogScan, ScanMessage } from '../../../engine/index.ts';
import type { NodeId, Task } from '../../../model/index.ts';
import type { Commit } from '../../../store/index.ts';
import { scanLogs } from './node-client.ts';
import { type LogSearch, lossMessage, ScanTranslator } from './search.ts';
import { type NodeLog, timeRangeFilter } from './select.ts';

/** A node's scan is renewed this long after one of its tasks has changed, so that a burst of changes renews it once. */
const RENEW_DELAY_MS = 1_000;
const RETRY_MS = 2_000;
const EARLIEST_TIME = '1970-01-01T00:00:00.000000000Z';

/**
 * Yields the lines that are written after those of `search.existingLines`, as they arrive, until the request ends. It
 * includes new tasks, and those of a new service with the same name.
 */
export async function* followLines(search: LogSearch): AsyncGenerator<readonly LogMessage[]> {
  const { ports, signal, names } = search;
  const output = new PassThrough({ objectMode: true, highWaterMark: 1, signal });
  // Every node's follower waits for these.
  setMaxListeners(0, output, signal);
  const send = async (messages: readonly LogMessage[]) => {
    if (!output.write(messages)) await once(output, 'drain', { signal });
  };
  const followers = new Map<NodeId, NodeFollower>();
  const follow = (nodeId: NodeId) => {
    const existing = followers.get(nodeId);
    if (existing !== undefined) return existing.renewSoon();
    const follower = new NodeFollower(search, nodeId, send);
    followers.set(nodeId, follower);
    follower.run().catch((error: Error) => output.destroy(error));
  };
  const onCommit = ({ changes }: Commit) => {
    for (const change of changes) {
      if (change.table !== 'task' || change.before?.Status.State === change.after?.Status.State) continue;
      const { NodeID, ServiceID } = change.after ?? change.before ?? {};
      if (NodeID === undefined || ServiceID === undefined || ports.swarm.manager() === undefined) continue;
      const name = search.visibleView().get('service', ServiceID)?.Spec.Name;
      // The tasks of a removed service end after the service has gone.
      const isFollowed = name === undefined ? followers.get(NodeID)?.hasService(ServiceID) : names.includes(name);
      if (isFollowed) follow(NodeID);
    }
  };
  const cancel = ports.swarm.watchCommits(onCommit);
  try {
    const listed = [...search.listings].filter(([, { logs }]) => logs.length > 0).map(([nodeId]) => nodeId);
    const assigned = tasksOf(search).flatMap(({ NodeID }) => NodeID ?? []);
    for (const nodeId of new Set([...listed, ...assigned, ...search.missingNodes])) follow(nodeId);
    yield* output;
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    cancel();
  }
}

function tasksOf(search: LogSearch): Task[] {
  const view = search.visibleView();
  const services = search.names.flatMap((name) => view.byName('service', name));
  return services.flatMap(({ ID }) => [...view.tasksOfService(ID)]);
}

/** How far a log has been sent. */
interface Position {
  /** The time of the newest line that was sent. The next scan starts there. */
  time: string;
  /** The number of lines with that time that were sent. */
  count: number;
  isComplete: boolean;
  /** Whether a scan has been reading the log. With a pattern, `time` can then be far behind what was read. */
  isCaughtUp: boolean;
}

/** Follows one node with one scan at a time. A scan has a fixed set of logs, so it is renewed when tasks start or end. */
class NodeFollower {
  readonly #search: LogSearch;
  readonly #nodeId: NodeId;
  readonly #send: (messages: readonly LogMessage[]) => Promise<void>;
  /** Where a log without a position starts. */
  readonly #since: string;
  /** By container ID. */
  #positions = new Map<string, Position>();
  #services = new Set<string>();
  #renewal = new AbortController();
  #cancelRenewal: Cancel | undefined;
  #isMissing: boolean;

  constructor(search: LogSearch, nodeId: NodeId, send: (messages: readonly LogMessage[]) => Promise<void>) {
    this.#search = search;
    this.#nodeId = nodeId;
    this.#send = send;
    this.#isMissing = search.missingNodes.has(nodeId);
    const listing = search.listings.get(nodeId);
    const { since = EARLIEST_TIME, tail } = search.query;
    // A node that did not respond still owes its existing lines, but it is too late for them to be part of a tail.
    const sentUntil = listing?.now ?? (this.#isMissing && tail === undefined ? since : search.startedAt);
    // biome-ignore lint/complexity/useMathMinMax: These times are not of the type number.
    this.#since = since > sentUntil ? since : sentUntil;
  }

  hasService(serviceId: string): boolean {
    return this.#services.has(serviceId);
  }

  renewSoon(): void {
    this.#cancelRenewal ??= this.#search.ports.clock.after(RENEW_DELAY_MS, () => this.#renewal.abort());
  }

  /** Resolves when the request has ended or the node has been removed. */
  async run(): Promise<void> {
    const { ports, signal } = this.#search;
    while (!signal.aborted && this.#search.visibleView().get('node', this.#nodeId) !== undefined) {
      this.#cancelRenewal?.();
      this.#cancelRenewal = undefined;
      this.#renewal = new AbortController();
      const renewed = AbortSignal.any([signal, this.#renewal.signal]);
      try {
        await this.#followOnce(renewed);
      } catch (error) {
        if (signal.aborted) return;
        if (!this.#isMissing) await this.#send([this.#search.failureMessage(this.#nodeId, error)]);
        this.#isMissing = true;
        for (const position of this.#positions.values()) position.isCaughtUp = false;
        await sleep(ports.clock, RETRY_MS, signal);
      }
    }
  }

  /** Resolves when `renewed` aborts. Rejects if the node fails. */
  async #followOnce(renewed: AbortSignal): Promise<void> {
    const search = this.#search;
    const { logs } = await search.list(this.#nodeId, search.signal);
    this.#services = new Set(logs.map(({ serviceId }) => serviceId));
    const current = logs.filter(timeRangeFilter({ since: this.#since, until: undefined }));
    const initial = (): Position => ({ time: this.#since, count: 0, isComplete: false, isCaughtUp: false });
    this.#positions = new Map(current.map(({ containerId: id }) => [id, this.#positions.get(id) ?? initial()]));
    // A task stays in the state `starting` until it is healthy, so no change announces the start of its container.
    const isAwaited = ({ ID, NodeID, Status }: Task) =>
      NodeID === this.#nodeId && Status.State === 'starting' && !logs.some(({ taskId }) => taskId === ID);
    if (search.query.task === undefined && tasksOf(search).some(isAwaited)) this.renewSoon();

    for (const log of current) {
      const position = this.#positions.get(log.containerId) as Position;
      if (log.loss === undefined || position.isComplete) continue;
      position.isComplete = true;
      const message = lossMessage(search.nodeName(this.#nodeId), log, log.loss);
      if (message.Before > position.time) await this.#send([message]);
    }
    const open = current.filter(({ containerId }) => !this.#positions.get(containerId)?.isComplete);
    if (open.length > 0) await this.#scan(open, renewed);
    else await this.#markResumed();
    // A Docker Engine ends the log of a running container when it restarts.
    if (open.some(({ endedAt }) => endedAt === undefined)) this.renewSoon();
    if (!renewed.aborted) await once(renewed, 'abort');
  }

  /** Ends early after `renewed` has aborted, but not before the node has responded, so that renewals cannot starve it. */
  async #scan(logs: readonly NodeLog[], renewed: AbortSignal): Promise<void> {
    const { ports, query, names, signal } = this.#search;
    const positions = logs.map(({ containerId }) => this.#positions.get(containerId) as Position);
    const starts = positions.map(({ time, count, isCaughtUp }) => ({ time, repeatedLines: count, isCaughtUp }));
    for (const position of positions) position.isCaughtUp = true;
    const scan: LogScan = {
      ...query.match,
      ...(query.access && { access: true }),
      services: names,
      userId: this.#search.userId,
      logs: logs.map(({ containerId }, index) => ({ containerId, since: starts[index]?.time ?? this.#since })),
      follow: true,
    };
    const translator = new ScanTranslator(this.#search.nodeName(this.#nodeId), logs);
    /** Advances the position of the message's log, and returns what the client has not seen yet. */
    const consume = (message: Exclude<ScanMessage, { kind: 'end' }>): readonly LogMessage[] => {
      if ('kind' in message) {
        if (message.kind === 'problem') return translator.problem(message);
        if (message.kind === 'cut') return starts[message.log]?.isCaughtUp ? [] : [translator.cut(message)];
        (positions[message.log] as Position).isComplete = true;
        return [];
      }
      const [index, time] = message;
      const start = starts[index];
      if (time === start?.time && start.repeatedLines-- > 0) return [];
      advance(positions[index] as Position, time);
      return [translator.line(message)];
    };
    // The node sends a batch at least every second, even if it is empty.
    for await (const messages of scanLogs(ports, this.#nodeId, scan, signal)) {
      const output = messages.flatMap(consume);
      await this.#markResumed();
      if (output.length > 0) await this.#send(output);
      if (renewed.aborted) return;
    }
  }

  async #markResumed(): Promise<void> {
    if (!this.#isMissing) return;
    this.#isMissing = false;
    await this.#send([{ Type: 'resumed', Node: this.#search.nodeName(this.#nodeId) }]);
  }
}

function advance(position: Position, time: string): void {
  if (time === position.time) position.count++;
  else if (time > position.time) Object.assign(position, { time, count: 1 });
}
