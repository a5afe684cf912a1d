import { parseInstant, STACK_LABEL } from '../../model/index.ts';
import type { TaskReading } from '../../node/index.ts';
import { counter, gauge } from './metric.ts';
import type { ScrapeInput } from './metrics.ts';
import type { Labels, Metric, Sample } from './text-format.ts';

/** The CFS period of containers, in microseconds. */
const CPU_PERIOD_MICROS = 100_000;

/**
 * Returns the resource usage of the node and its running tasks, under the metric and label names of cAdvisor's Prometheus
 * exporter. As there, the series with `id="/"` describe the whole machine.
 */
export function usageMetrics({ usage, member }: Pick<ScrapeInput, 'usage' | 'member'>): Metric[] {
  if (usage === undefined || member === undefined) return [];
  const { host } = usage;
  const tasks = Array.from(usage.tasks.values(), (task) => ({ ...task, labels: labelsOf(task, member.nodeId) }));
  const perTask = (read: (task: TaskReading) => number): Sample[] =>
    tasks.map((task) => ({ labels: task.labels, value: read(task) }));
  const interfaces = tasks.flatMap(({ labels, counters }) =>
    counters.interfaces.map((each) => ({ ...each, labels: { ...labels, interface: each.name } })),
  );
  const machine = (value: number): Sample => ({ labels: { id: '/' }, value });
  const cpu = [machine(host.cpuNanos / 1e9), ...perTask(({ counters }) => counters.cpuNanos / 1e9)];
  const limits = ({ container }: TaskReading) => container.spec.Resources?.Limits;
  const now = Math.floor(Date.now() / 1000);
  return [
    gauge('machine_cpu_cores', 'Number of logical CPUs', host.cpus),
    gauge('machine_memory_bytes', 'Total memory of the machine', host.totalMemoryBytes),
    counter(
      'container_cpu_usage_seconds_total',
      'CPU time used',
      cpu.map(({ labels, value }) => ({ labels: { ...labels, cpu: 'total' }, value })),
    ),
    gauge('container_memory_working_set_bytes', 'Memory in use, excluding inactive file caches', [
      machine(host.memoryBytes),
      ...perTask(({ counters }) => counters.workingSetBytes),
    ]),
    gauge(
      'container_memory_usage_bytes',
      'Memory in use, including file caches',
      perTask(({ counters }) => counters.memoryBytes),
    ),
    gauge(
      'container_memory_rss',
      'Anonymous memory in bytes',
      perTask(({ counters }) => counters.anonymousBytes),
    ),
    gauge(
      'container_memory_cache',
      'File caches in bytes',
      perTask(({ counters }) => counters.cacheBytes),
    ),
    counter(
      'container_network_receive_bytes_total',
      'Bytes received',
      interfaces.map(({ labels, receivedBytes }) => ({ labels, value: receivedBytes })),
    ),
    counter(
      'container_network_transmit_bytes_total',
      'Bytes sent',
      interfaces.map(({ labels, transmittedBytes }) => ({ labels, value: transmittedBytes })),
    ),
    counter(
      'container_fs_reads_bytes_total',
      'Bytes read from all disks',
      perTask(({ counters }) => counters.diskReadBytes),
    ),
    counter(
      'container_fs_writes_bytes_total',
      'Bytes written to all disks',
      perTask(({ counters }) => counters.diskWriteBytes),
    ),
    gauge(
      'container_spec_memory_limit_bytes',
      'Memory limit, or 0 if there is none',
      perTask((task) => Number(limits(task)?.MemoryBytes ?? 0)),
    ),
    gauge(
      'container_spec_cpu_period',
      'CPU period in microseconds',
      perTask(() => CPU_PERIOD_MICROS),
    ),
    gauge(
      'container_spec_cpu_quota',
      'CPU limit in microseconds per period',
      perTask((task) => (Number(limits(task)?.NanoCPUs ?? 0) * CPU_PERIOD_MICROS) / 1e9).filter(
        ({ value }) => value > 0,
      ),
    ),
    gauge(
      'container_start_time_seconds',
      'Start time in seconds since the Unix epoch',
      perTask(({ container }) => Math.floor((parseInstant(container.startedAt) ?? 0) / 1000)),
    ),
    gauge(
      'container_last_seen',
      'Time of the scrape in seconds since the Unix epoch',
      perTask(() => now),
    ),
  ];
}

/** Other container labels are omitted, because they can contain credentials and the listener has no authentication. */
function labelsOf({ container }: TaskReading, nodeId: string): Labels {
  const { Image = '', Labels } = container.spec.ContainerSpec ?? {};
  return {
    // Dashboards select containers by this prefix, which is their cgroup on a Docker Engine without systemd.
    id: `/docker/${container.containerId}`,
    name: container.name,
    image: Image,
    container_label_com_docker_stack_namespace: Labels?.[STACK_LABEL] ?? '',
    container_label_com_docker_swarm_node_id: nodeId,
    container_label_com_docker_swarm_service_id: container.serviceId,
    container_label_com_docker_swarm_service_name: container.serviceName,
    container_label_com_docker_swarm_task_id: container.taskId,
    container_label_com_docker_swarm_task_name: container.name,
  };
}
