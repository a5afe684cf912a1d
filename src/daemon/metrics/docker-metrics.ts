import type { EngineInfo } from '../../api/index.ts';
import { byNodeState, byTaskState, durations, gauge } from './metric.ts';
import type { ScrapeInput } from './metrics.ts';
import type { Metric } from './text-format.ts';

/**
 * Returns the metrics that dockerd also exports, with the same names and labels, so that existing dashboards and alerts
 * keep working. They come from moby's `daemon` package and SwarmKit's `manager`, `node` and `dispatcher` packages.
 */
export function dockerMetrics(input: ScrapeInput): Metric[] {
  const { member, engine } = input;
  const swarm = member && [{ labels: { swarm_id: member.clusterId, node_id: member.nodeId }, value: 1 }];
  return [
    gauge('swarm_node_manager', 'Whether this node is a manager', member?.role === 'manager'),
    gauge('swarm_node_info', 'IDs of the swarm and of this node', swarm),
    ...managerMetrics(input),
    ...(engine === undefined ? [] : engineMetrics(engine)),
  ];
}

function managerMetrics({ member, metrics }: ScrapeInput): Metric[] {
  const manager = member?.manager;
  if (manager === undefined) return [];
  const { nodes, tasks, objects } = manager.stats();
  return [
    gauge('swarm_manager_leader', 'Whether this manager is the leader', manager.leadership().role === 'leader'),
    gauge('swarm_manager_nodes', 'Number of nodes by state', byNodeState(nodes)),
    gauge('swarm_manager_tasks_total', 'Number of tasks by state', byTaskState(tasks)),
    gauge('swarm_manager_services_total', 'Services', objects.get('service')),
    gauge('swarm_manager_networks_total', 'Networks', objects.get('network')),
    gauge('swarm_manager_secrets_total', 'Secrets', objects.get('secret')),
    gauge('swarm_manager_configs_total', 'Configs', objects.get('config')),
    durations('swarm_raft_transaction_latency_seconds', 'Same as ruche_commit_seconds', metrics.commits),
    durations('swarm_dispatcher_scheduling_delay_seconds', 'Same as ruche_task_startup_seconds', metrics.taskStartup),
  ];
}

function engineMetrics(info: EngineInfo): Metric[] {
  const text = (key: string): string => String(info[key] ?? '');
  const number = (key: string): number => Number(info[key] ?? 0);
  const labels = {
    version: text('ServerVersion'),
    architecture: text('Architecture'),
    graphdriver: text('Driver'),
    kernel: text('KernelVersion'),
    os: text('OperatingSystem'),
    os_type: text('OSType'),
    daemon_id: text('ID'),
  };
  const containers = [
    { labels: { state: 'running' }, value: number('ContainersRunning') },
    { labels: { state: 'paused' }, value: number('ContainersPaused') },
    { labels: { state: 'stopped' }, value: number('ContainersStopped') },
  ];
  return [
    gauge('engine_daemon_engine_info', 'Information about the container engine and its host', [{ labels, value: 1 }]),
    gauge('engine_daemon_engine_cpus_cpus', 'Number of CPUs on the host', number('NCPU')),
    gauge('engine_daemon_engine_memory_bytes', 'Total memory of the host in bytes', number('MemTotal')),
    gauge('engine_daemon_container_states_containers', 'Number of containers by state', containers),
  ];
}
