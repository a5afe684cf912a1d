// The browser's copy of the cluster, which follows the feed. See docs/reference/api.md.
import { useSyncExternalStore } from 'react';
import { followFeed } from '../../src/client/live/feed.ts';
import { TASK_LEASE_MS } from '../../src/model/wording/index.ts';
import { messageOf, queries, restartReads, streams, useApi, v1 } from './api.ts';
import { byName } from './format.ts';
import type { FeedMessage, FeedObject, NamedSummary, NodeSummary, ServiceSummary, TaskSummary } from './types.ts';

const STATUS_DELAY_MS = 500;

let objects = new Map<string, FeedObject>();
const listeners = new Set<() => void>();

/** The nodes stop these services by themselves, and without a quorum they cannot report that. */
function asStopped(object: FeedObject): FeedObject {
  if (object.Kind === 'service' && object.StopsWithoutQuorum) return { ...object, RunningTasks: 0, UnreadyTasks: 0 };
  const service = object.Kind === 'task' ? objects.get(object.ServiceID) : undefined;
  if (object.Kind !== 'task' || object.State !== 'running' || service?.Kind !== 'service') return object;
  return service.StopsWithoutQuorum ? { ...object, State: 'shutdown', Message: 'stopped without a quorum' } : object;
}

/** @param haveLeasesExpired Whether the cluster has had no leader for longer than a task's lease. */
function index(haveLeasesExpired = false) {
  const current = haveLeasesExpired ? Array.from(objects.values(), asStopped) : objects.values();
  const byKind = Map.groupBy(current, ({ Kind }) => Kind);
  const all = <T extends FeedObject>(kind: T['Kind']) => (byKind.get(kind) ?? []) as T[];
  const named = (kind: NamedSummary['Kind']) => all<NamedSummary>(kind).sort(byName);
  const nodes = all<NodeSummary>('node').sort(byName);
  const services = all<ServiceSummary>('service').sort(byName);
  const tasks = all<TaskSummary>('task');
  return {
    haveLeasesExpired,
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
    void queries.invalidateQueries({ queryKey: [v1('GET /status').path] }, { cancelRefetch: false });
  }, STATUS_DELAY_MS);
}

function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export const useCluster = () => useSyncExternalStore(subscribe, () => cluster);
export const useStatus = () => useApi(v1('GET /status'), { everyMs: 5_000 });

export function findTask(id: string): TaskSummary | undefined {
  const object = objects.get(id);
  return object?.Kind === 'task' ? object : undefined;
}

/** Follows the feed until `signal` is aborted. Changes become visible at a `sync`, so a partial snapshot never is. */
export function followCluster(signal: AbortSignal): Promise<void> {
  let lastLeaderAt = 0;
  return followFeed<FeedMessage>(streams, {
    signal,
    onSync: ({ objects: current, leader, hasChanged }) => {
      objects = current;
      if (cluster.outage) void restartReads();
      if (leader !== undefined) lastLeaderAt = Date.now();
      const haveLeasesExpired = Date.now() - lastLeaderAt > TASK_LEASE_MS;
      const needsIndex = hasChanged || haveLeasesExpired !== cluster.haveLeasesExpired;
      if (needsIndex || cluster.outage || cluster.leader !== leader)
        publish({ ...(needsIndex && index(haveLeasesExpired)), isLoaded: true, leader, outage: undefined });
    },
    onOutage: (error) => {
      if (signal.aborted) return;
      // A manager ends the connections of a user whose roles have changed.
      void queries.invalidateQueries({ queryKey: ['session'] }, { cancelRefetch: false });
      publish({ outage: { since: cluster.outage?.since ?? new Date(), reason: messageOf(error) } });
    },
  });
}
