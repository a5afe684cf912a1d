import { addressUsage } from '../../control/index.ts';
import type { ManagerStats } from '../../manager/index.ts';
import { conditionsOf, nameOf, unreachablePeersOf } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { volumeBackupMetrics, volumeDataMetric, volumeOperationMetric } from './backup-metrics.ts';
import { imageMetrics } from './image-metrics.ts';
import { certificateMetrics, routeMetric } from './ingress-metrics.ts';
import { byNodeState, byTaskState, counter, durations, gauge } from './metric.ts';
import type { ScrapeInput } from './metrics.ts';
import { notificationMetrics } from './notification-metrics.ts';
import { serviceMetrics } from './service-metrics.ts';
import type { Metric, Sample } from './text-format.ts';

/** Returns the cluster metrics of a manager. Other nodes have none. */
export function clusterMetrics({ member, metrics }: ScrapeInput): Metric[] {
  const manager = member?.manager;
  if (manager === undefined) return [];
  const { log, nodes, tasks, objects, sessions } = manager.stats();
  return [
    gauge('ruche_nodes', 'Number of nodes by state', byNodeState(nodes)),
    ...conditionMetrics(manager.view()),
    gauge('ruche_tasks', 'Number of tasks by observed state, including task history', byTaskState(tasks)),
    gauge(
      'ruche_objects',
      'Number of other cluster objects by kind',
      Array.from(objects, ([kind, value]) => ({ labels: { kind }, value })),
    ),
    gauge(
      'ruche_feature_level',
      'Feature level that all nodes in the cluster support',
      manager.view().cluster()?.Internal.FeatureLevel,
    ),
    ...serviceMetrics(manager.view(), metrics.restarts),
    ...addressMetrics(manager.view()),
    ...certificateMetrics(manager.view()),
    routeMetric(manager.view()),
    volumeDataMetric(manager.view()),
    ...imageMetrics(manager.view()),
    ...notificationMetrics(manager.view()),
    ...volumeBackupMetrics(manager.view(), manager.storeNow()),
    volumeOperationMetric(manager.view()),
    gauge(
      'ruche_history_gaps',
      "Number of periods that are missing from this manager's history",
      member?.history?.gaps,
    ),
    counter('ruche_history_write_failures_total', 'Failed writes of the history', member?.history?.writeFailures),
    gauge('ruche_agent_sessions', 'Number of agent sessions on this manager', sessions),
    durations(
      'ruche_task_scheduling_seconds',
      'Time that tasks wait to be assigned to a node (leader only)',
      metrics.taskScheduling,
    ),
    durations(
      'ruche_task_startup_seconds',
      'Time from the creation of a task until it is running (leader only)',
      metrics.taskStartup,
    ),
    durations(
      'ruche_commit_seconds',
      'Time from a Raft proposal until it is committed and applied on this manager',
      metrics.commits,
    ),
    durations('ruche_raft_sync_seconds', 'Time taken to write and sync the Raft log to disk', metrics.syncs.latency),
    gauge('ruche_raft_leader', 'Whether this manager is the leader', manager.leadership().role === 'leader'),
    ...(log === undefined ? [] : raftMetrics(log)),
  ];
}

/** Returns the conditions and the unreachable peers of the ready nodes. */
export function conditionMetrics(view: View): Metric[] {
  const conditions = [...view.find('node', 'has', 'conditions')].flatMap((node) =>
    conditionsOf(node).map(({ Type }) => ({
      labels: { node_id: node.ID, node: nameOf('node', node), condition: Type },
      value: 1,
    })),
  );
  const peers = Array.from(view.find('node', 'has', 'unreachablePeers'), (node) => {
    const ready = (unreachablePeersOf(node)?.Nodes ?? []).filter(
      (id) => view.get('node', id)?.Status.State === 'ready',
    );
    return { labels: { node_id: node.ID, node: nameOf('node', node) }, value: ready.length };
  });
  return [
    gauge('ruche_node_condition', 'Has a series for each current condition of a node', conditions),
    gauge('ruche_node_unreachable_peers', 'Number of ready nodes that a node cannot reach on the data path', peers),
  ];
}

function addressMetrics(view: View): Metric[] {
  const used: Sample[] = [];
  const capacity: Sample[] = [];
  for (const network of view.list('network')) {
    const usage = addressUsage(view, network);
    if (usage === undefined) continue;
    const labels = { network: network.Spec.Name ?? network.ID };
    used.push({ labels, value: usage.used });
    capacity.push({ labels, value: usage.capacity });
  }
  return [
    gauge('ruche_network_addresses_used', 'Number of tasks, services and nodes with an address in a network', used),
    gauge('ruche_network_addresses_capacity', 'Number of addresses that a network can assign', capacity),
  ];
}

function raftMetrics({ term, leader, committed, applied, lastIndex, others }: NonNullable<ManagerStats['log']>) {
  const perFollower = (getValue: (other: (typeof others)[number]) => number): Sample[] =>
    others.map((other) => ({ labels: { node_id: other.id }, value: getValue(other) }));
  const lag = perFollower(({ match }) => lastIndex - match);
  const up = perFollower(({ isActive }) => Number(isActive));
  return [
    gauge('ruche_raft_has_leader', 'Whether this manager knows of a leader', leader !== undefined),
    gauge('ruche_raft_term', 'Current Raft term on this manager', term),
    gauge(
      'ruche_raft_committed_index',
      'Index of the last Raft log entry that this manager knows to be committed',
      committed,
    ),
    gauge('ruche_raft_applied_index', 'Index of the last Raft log entry that this manager has applied', applied),
    gauge(
      'ruche_raft_follower_lag_entries',
      'Number of Raft log entries that a follower has not acknowledged (leader only)',
      lag,
    ),
    gauge('ruche_raft_follower_up', 'Whether a follower has responded recently (leader only)', up),
  ];
}
