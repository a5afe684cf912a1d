import type { EngineInfo } from '../../api/index.ts';
import { byNodeState, byTaskState, durations, type Facts, gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

/**
 * What Docker's daemon tells as well, by its names and labels (moby's `daemon`, swarmkit's `manager`, `node` and `dispatcher`), so that
 * dashboards and alerts that people have go on.
 */
export function dockerMetrics(facts: Facts): Metric[] {
  const { member, engine } = facts;
  const swarm = member && [{ labels: { swarm_id: member.clusterId, node_id: member.nodeId }, value: 1 }];
  return [
    gauge('swarm_node_manager', 'Whether this node is a manager', member?.role === 'manager'),
    gauge('swarm_node_info', 'The swarm and the node', swarm),
    ...managerMetrics(facts),
    ...(engine === undefined ? [] : engineMetrics(engine)),
  ];
}

function managerMetrics({ member, measures }: Facts): Metric[] {
  const manager = member?.manager;
  if (manager === undefined) return [];
  const { nodes, tasks, objects } = manager.figures();
  return [
    gauge('swarm_manager_leader', 'Whether this manager leads', manager.leadership().role === 'leader'),
    gauge('swarm_manager_nodes', 'Nodes by state', byNodeState(nodes)),
    gauge('swarm_manager_tasks_total', 'Tasks by state', byTaskState(tasks)),
    gauge('swarm_manager_services_total', 'Services', objects.get('service')),
    gauge('swarm_manager_networks_total', 'Networks', objects.get('network')),
    gauge('swarm_manager_secrets_total', 'Secrets', objects.get('secret')),
    gauge('swarm_manager_configs_total', 'Configs', objects.get('config')),
    durations('swarm_raft_transaction_latency_seconds', 'As ruche_commit_seconds', measures.commits),
    durations('swarm_dispatcher_scheduling_delay_seconds', 'As ruche_task_startup_seconds', measures.starting),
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
    gauge('engine_daemon_engine_info', 'The container engine and what it runs on', [{ labels, value: 1 }]),
    gauge('engine_daemon_engine_cpus_cpus', 'Processors of the machine', number('NCPU')),
    gauge('engine_daemon_engine_memory_bytes', 'Memory of the machine', number('MemTotal')),
    gauge('engine_daemon_container_states_containers', 'Containers by state', containers),
  ];
}
