import { readdirSync } from 'node:fs';
import { validUntil } from '../../ca/index.ts';
import type { MemberReport } from '../../node/index.ts';
import { counter, durations, type Facts, gauge } from './metric.ts';
import type { Metric } from './text-format.ts';

/** What any daemon tells of itself and of its place in a swarm. */
export function nodeMetrics({ version, measures, isReady, member }: Facts): Metric[] {
  return [
    gauge('ruche_build_info', 'The version that runs', [{ labels: { version }, value: 1 }]),
    gauge('ruche_ready', 'Whether this node can take its part in its swarm; /ready says what is missing', isReady),
    ...(member === undefined ? [] : memberMetrics(member)),
    {
      name: 'ruche_api_request_seconds',
      help: 'What answers of the swarm API take, but for pings and for those that follow something',
      type: 'histogram',
      samples: measures.requestSamples(),
    },
    durations('ruche_event_loop_delay_seconds', 'By how much the event loop is late', measures.loopDelay),
    ...processMetrics(),
  ];
}

function memberMetrics({ sessionProblem, certificateUntil, rootCertificates }: MemberReport): Metric[] {
  // While a root is replaced there are two.
  const roots = rootCertificates.length === 0 ? [] : [Math.min(...rootCertificates.map(validUntil))];
  return [
    gauge('ruche_agent_has_session', 'Whether a manager has a session with this node', sessionProblem === undefined),
    gauge('ruche_certificate_expiry_timestamp_seconds', 'When certificates end, Unix time', [
      { labels: { certificate: 'node' }, value: certificateUntil / 1000 },
      ...roots.map((until) => ({ labels: { certificate: 'root' }, value: until / 1000 })),
    ]),
  ];
}

/** By the names that all clients of Prometheus give them. */
function processMetrics(): Metric[] {
  const { user, system } = process.cpuUsage();
  return [
    counter('process_cpu_seconds_total', 'Processor time, user and system', (user + system) / 1e6),
    gauge('process_resident_memory_bytes', 'Resident memory', process.memoryUsage.rss()),
    gauge('process_start_time_seconds', 'Start of the process, Unix time', performance.timeOrigin / 1000),
    gauge('process_open_fds', 'Open file descriptors', readdirSync('/proc/self/fd').length),
  ];
}
