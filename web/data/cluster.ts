// The browser's copy of the cluster, which follows the feed. See docs/reference/api.md.
import { useSyncExternalStore } from 'react';
import { linesOf, messageOf, queries, RETRY_MS, request, sleep, useApi, V1, whileVisible } from './api.ts';
import { byName } from './format.ts';
import type {
  ClusterStatus,
  FeedMessage,
  FeedObject,
  NamedSummary,
  NodeSummary,
  ServiceSummary,
  TaskSummary,
} from './types.ts';

/** An idle feed sends a message every 5 seconds. */
const SILENCE_MS = 12_000;
const STATUS_DELAY_MS = 500;

const objects = new Map<string, FeedObject>();
const listeners = new Set<() => void>();

function index() {
  const byKind = Map.groupBy(objects.values(), ({ Kind }) => Kind);
  const all = <T extends FeedObject>(kind: T['Kind']) => (byKind.get(kind) ?? []) as T[];
  const named = (kind: NamedSummary['Kind']) => all<NamedSummary>(kind).sort(byName);
  const nodes = all<NodeSummary>('node').sort(byName);
  const services = all<ServiceSummary>('service').sort(byName);
  const tasks = all<TaskSummary>('task');
  return {
    nodes,
    services,
    tasks,
    named: { network: named('network'), secret: named('secret'), config: named('config') },
    stacks: [...new Set(services.flatMap(({ Stack }) => Stack || []))].sort(),
    nodeById: new Map<string | undefined, NodeSummary>(nodes.map((node) => [node.ID, node])),
    serviceById: new Map(services.map((service) => [service.ID, service])),
    tasksByNode: Map.groupBy(tasks, (task) => task.NodeID),
  };
}

export interface Cluster extends ReturnType<typeof index> {
  readonly isLoaded: boolean;
  readonly leader?: string | undefined;
  /** Present while the feed is disconnected. */
  readonly outage?: { readonly since: Date; readonly reason: string } | undefined;
}

let cluster: Cluster = { ...index(), isLoaded: false };
let statusTimer: number | undefined;

function publish(change: Partial<Cluster>): void {
  cluster = { ...cluster, ...change };
  for (const listener of listeners) listener();
  if (statusTimer !== undefined) return;
  statusTimer = window.setTimeout(() => {
    statusTimer = undefined;
    void queries.invalidateQueries({ queryKey: [`${V1}/status`] }, { cancelRefetch: false });
  }, STATUS_DELAY_MS);
}

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export const useCluster = () => useSyncExternalStore(subscribe, () => cluster);
export const useStatus = () => useApi<ClusterStatus>(`${V1}/status`, { everyMs: 5_000 });

export function findTask(id: string): TaskSummary | undefined {
  const object = objects.get(id);
  return object?.Kind === 'task' ? object : undefined;
}

/** Follows the feed until `signal` is aborted. Changes become visible at a `sync`, so a partial snapshot never is. */
export async function followFeed(signal: AbortSignal): Promise<void> {
  let cursor = '';
  let hasChanged = false;
  const apply = (message: FeedMessage) => {
    if (message.Type === 'sync') {
      cursor = message.Cursor;
      if (hasChanged || cluster.outage || cluster.leader !== message.Leader)
        publish({ ...(hasChanged && index()), isLoaded: true, leader: message.Leader, outage: undefined });
    } else if (message.Type === 'reset') {
      cursor = '';
      objects.clear();
    } else if (message.Type === 'changes') {
      for (const object of message.Put) objects.set(object.ID, object);
      for (const { ID } of message.Remove) objects.delete(ID);
    }
    hasChanged = message.Type !== 'sync';
  };
  const read = async (visible: AbortSignal) => {
    const silent = new AbortController();
    const watch = () => setTimeout(() => silent.abort(new Error('the manager stopped responding')), SILENCE_MS);
    let watchdog = watch();
    try {
      const path = `${V1}/feed${cursor && `?cursor=${encodeURIComponent(cursor)}`}`;
      for await (const lines of linesOf(await request(path, { signal: AbortSignal.any([visible, silent.signal]) }))) {
        clearTimeout(watchdog);
        watchdog = watch();
        for (const line of lines) apply(JSON.parse(line));
      }
      throw new Error('the manager closed the connection');
    } finally {
      clearTimeout(watchdog);
    }
  };
  while (!signal.aborted)
    await whileVisible(signal, read).catch((error: unknown) => {
      publish({ outage: { since: cluster.outage?.since ?? new Date(), reason: messageOf(error) } });
      return sleep(RETRY_MS);
    });
}
