import type { ManagerFigures } from '../../manager/index.ts';
import { byNodeState, byTaskState, durations, type Facts, gauge } from './metric.ts';
import type { Metric, Sample } from './text-format.ts';

/** What a manager knows of the cluster; of any other node nothing. */
export function clusterMetrics({ member, measures }: Facts): Metric[] {
  const manager = member?.manager;
  if (manager === undefined) return [];
  const { log, nodes, tasks, objects, sessions } = manager.figures();
  return [
    gauge('ruche_nodes', 'Nodes by state', byNodeState(nodes)),
    gauge('ruche_tasks', 'Tasks by observed state, those kept as history included', byTaskState(tasks)),
    gauge(
      'ruche_objects',
      'Other objects of the cluster by kind',
      Array.from(objects, ([kind, value]) => ({ labels: { kind }, value })),
    ),
    gauge(
      'ruche_feature_level',
      'What all nodes of the cluster can do',
      manager.view().cluster()?.Internal.FeatureLevel,
    ),
    gauge('ruche_agent_sessions', 'Nodes whose agent has its session with this manager', sessions),
    durations('ruche_task_scheduling_seconds', 'How long tasks wait for a node (leader only)', measures.placing),
    durations(
      'ruche_task_startup_seconds',
      'From the creation of a task until it runs (leader only)',
      measures.starting,
    ),
    durations('ruche_commit_seconds', 'From a proposal until it is committed and applied here', measures.commits),
    durations('ruche_raft_sync_seconds', 'What the disk takes for a write of the log', measures.syncs.taken),
    gauge('ruche_raft_leader', 'Whether this manager leads', manager.leadership().role === 'leader'),
    ...(log === undefined ? [] : logMetrics(log)),
  ];
}

function logMetrics({ term, leader, committed, applied, lastIndex, others }: NonNullable<ManagerFigures['log']>) {
  const each = (tell: (other: (typeof others)[number]) => number): Sample[] =>
    others.map((other) => ({ labels: { node_id: other.id }, value: tell(other) }));
  const lag = each(({ match }) => lastIndex - match);
  const up = each(({ isActive }) => Number(isActive));
  return [
    gauge('ruche_raft_has_leader', 'Whether this manager knows of one that leads', leader !== undefined),
    gauge('ruche_raft_term', 'Number of the last election that this manager knows of', term),
    gauge('ruche_raft_committed_index', 'Last entry that this manager knows to be committed', committed),
    gauge('ruche_raft_applied_index', 'Last entry that is in the state of this manager', applied),
    gauge('ruche_raft_follower_lag_entries', 'What another manager has not confirmed yet (leader only)', lag),
    gauge('ruche_raft_follower_up', 'Whether another manager was heard lately (leader only)', up),
  ];
}
