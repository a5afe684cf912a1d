import { readdirSync } from 'node:fs';
import { validUntil } from '../../ca/index.ts';
import type { MemberReport } from '../../node/index.ts';
import { counter, durations, gauge } from './metric.ts';
import type { ScrapeInput } from './metrics.ts';
import type { Metric } from './text-format.ts';

/** Returns the metrics that every daemon exports about itself and its swarm membership. */
export function nodeMetrics({ version, metrics, isReady, member }: ScrapeInput): Metric[] {
  return [
    gauge('ruche_build_info', 'Version of the running daemon', [{ labels: { version }, value: 1 }]),
    gauge(
      'ruche_ready',
      'Whether this node is ready to participate in its swarm; /ready gives the reason if it is not',
      isReady,
    ),
    ...(member === undefined ? [] : memberMetrics(member)),
    ...(member?.disk === undefined ? [] : diskMetrics(member.disk)),
    ...(member?.growth === undefined ? [] : growthMetrics(member.growth)),
    {
      name: 'ruche_api_request_seconds',
      help: 'Latency of swarm API requests, excluding pings and streaming requests',
      type: 'histogram',
      samples: metrics.requestSamples(),
    },
    durations('ruche_event_loop_delay_seconds', 'Delay of the event loop', metrics.loopDelay),
    ...processMetrics(),
  ];
}

function memberMetrics({ sessionProblem, probeCounts, certificateExpiry, rootCertificates }: MemberReport): Metric[] {
  // There are two root certificates during a CA rotation.
  const roots = rootCertificates.length === 0 ? [] : [Math.min(...rootCertificates.map(validUntil))];
  const probes = Object.entries(probeCounts ?? {}).flatMap(([kind, counts]) =>
    Object.entries(counts).map(([result, value]) => ({ labels: { probe: kind.toLowerCase(), result }, value })),
  );
  return [
    counter('ruche_probes_total', 'Number of probes that this node has run against its tasks', probes),
    gauge('ruche_agent_has_session', 'Whether this node has a session with a manager', sessionProblem === undefined),
    gauge(
      'ruche_certificate_expiry_timestamp_seconds',
      'Expiration time of certificates in seconds since the Unix epoch',
      [
        { labels: { certificate: 'node' }, value: certificateExpiry / 1000 },
        ...roots.map((expiresAt) => ({ labels: { certificate: 'root' }, value: expiresAt / 1000 })),
      ],
    ),
  ];
}

function diskMetrics({ pressure, usage }: NonNullable<MemberReport['disk']>): Metric[] {
  const free = Array.from(usage, ([path, { freeBytes }]) => ({ labels: { path }, value: freeBytes }));
  const size = Array.from(usage, ([path, { totalBytes }]) => ({ labels: { path }, value: totalBytes }));
  return [
    gauge('ruche_disk_pressure', 'Whether this node is low on disk space', pressure !== undefined),
    gauge('ruche_disk_free_bytes', 'Free space on the file system of each data directory', free),
    gauge('ruche_disk_size_bytes', 'Size of the file system of each data directory', size),
  ];
}

function growthMetrics({ diskGrowth, volumeSizes }: NonNullable<MemberReport['growth']>): Metric[] {
  const sizes = Array.from(volumeSizes, ([volume, value]) => ({ labels: { volume }, value }));
  const remaining = diskGrowth === undefined ? [] : [{ labels: {}, value: 3_600 * diskGrowth.HoursLeft }];
  return [
    gauge('ruche_volume_size_bytes', 'Size of each volume that a running task mounts', sizes),
    gauge(
      'ruche_disk_full_in_seconds',
      'Predicted time until the disk is full, if that is within about a week',
      remaining,
    ),
  ];
}

/** Returns process metrics under the standard names of the Prometheus client libraries. */
function processMetrics(): Metric[] {
  const { user, system } = process.cpuUsage();
  const { rss, heapUsed, external } = process.memoryUsage();
  return [
    counter('process_cpu_seconds_total', 'Total user and system CPU time spent in seconds', (user + system) / 1e6),
    gauge('process_resident_memory_bytes', 'Resident memory size in bytes', rss),
    gauge('nodejs_heap_size_used_bytes', "Size of the main thread's JavaScript objects in bytes", heapUsed),
    gauge('nodejs_external_memory_bytes', "Size of the main thread's buffers in bytes", external),
    gauge(
      'process_start_time_seconds',
      'Start time of the process in seconds since the Unix epoch',
      performance.timeOrigin / 1000,
    ),
    gauge('process_open_fds', 'Number of open file descriptors', readdirSync('/proc/self/fd').length),
  ];
}
