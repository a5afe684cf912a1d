import { messageOf, wallTime } from '../../../base/index.ts';
import {
  type ClusterUsage,
  maxUsageWindowSeconds,
  type NodeUsage,
  type Traffic,
  type VolumeUsage,
  type WorkloadUsage,
} from '../../../contract/index.ts';
import { controlError } from '../../../control/index.ts';
import {
  describeResponseTimes,
  describeTraffic,
  histogramSeries,
  trafficSeries,
  volumeSeries,
} from '../../../history/index.ts';
import {
  addUsage,
  clockOffsetMs,
  countSamples,
  isIngressNode,
  MAX_USAGE_SAMPLES,
  meanUsage,
  type NodeId,
  nodeUsageFields,
  taskUsageFields,
  timestamp,
  USAGE_BUCKET_MS,
  USAGE_INTERVAL_MS,
  type UsagePoint,
  type UsageQuery,
  type UsageReport,
  usageSteps,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findNewestTask } from '../../lookup/find-task.ts';
import { findObject } from '../../lookup/objects.ts';
import { latestView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

/** The number of nodes that one request queries at a time. */
const PARALLELISM = 32;
/** The nodes that have not been queried after this time are reported as missing. */
const GATHER_TIMEOUT_MS = 10_000;
/** A sample is reported only after this time, so that all nodes have taken it and sums are complete. */
const SETTLE_MS = 2_000;
const MAX_CACHED_RESPONSES = 32;

/** Each node keeps its own samples. A manager collects them on request, and shares the result until the next sample. */
export function usageHandlers(ports: ApiPorts) {
  const cache = new Map<string, Promise<unknown>>();
  let cachedOrigin = 0;
  const respond = async <Usage>(collect: Collector<Usage>, view: View, selection: Omit<UsageQuery, 'origin'>) => {
    const origin = Math.floor((wallTime(ports.clock) - SETTLE_MS) / USAGE_INTERVAL_MS) * USAGE_INTERVAL_MS;
    if (origin !== cachedOrigin || cache.size > MAX_CACHED_RESPONSES) cache.clear();
    cachedOrigin = origin;
    const key = JSON.stringify(selection);
    const stepMs = stepOf(selection);
    const query = { ...selection, origin: Math.floor(origin / stepMs) * stepMs };
    // The key includes the kind and the series, which determine the collector.
    const response = (cache.get(key) as Promise<Usage> | undefined) ?? collect(ports, view, query);
    cache.set(key, response);
    return json(await response);
  };
  const history = async <Usage>(
    exchange: Exchange<'window'>,
    kind: 'node' | 'service' | 'task',
    collect: Collector<Usage>,
  ) => {
    const window = parseWindow(exchange.queryParams.get('window'), maxUsageWindowSeconds[kind]);
    const view = await latestView(ports.swarm, exchange.signal);
    const reference = exchange.param('id');
    const { ID } = kind === 'task' ? findNewestTask(view, reference) : findObject(view, kind, reference);
    return respond(collect, view, { kind, id: ID, ...window });
  };
  const traffic = async (exchange: Exchange<'window'>, kind: 'service' | 'stack') => {
    const window = parseWindow(exchange.queryParams.get('window'), maxUsageWindowSeconds.service);
    const view = await latestView(ports.swarm, exchange.signal);
    const id = kind === 'stack' ? exchange.param('name') : findObject(view, kind, exchange.param('id')).ID;
    return respond(collectTraffic, view, { kind: 'service', id: trafficSeries(kind, id), ...window });
  };
  return {
    'GET /services/{id}/traffic': (exchange) => traffic(exchange, 'service'),
    'GET /stacks/{name}/traffic': (exchange) => traffic(exchange, 'stack'),
    'GET /usage': async ({ signal }) =>
      respond(clusterUsage, await latestView(ports.swarm, signal), {
        kind: 'summary',
        id: '',
        maxAge: MAX_USAGE_SAMPLES,
      }),
    'GET /volume-records/{id}/usage': async (exchange) => {
      const seconds = parseWindowSeconds(exchange.queryParams.get('window'), maxUsageWindowSeconds.node);
      const view = await latestView(ports.swarm, exchange.signal);
      const id = exchange.param('id');
      const record = view.get('volumeRecord', id);
      if (record === undefined || exchange.identity?.permissions.views(record.Stack) === false)
        throw controlError('object-not-found', { object: 'volume', id });
      // A volume is measured once in each bucket at most.
      const { stepMs = USAGE_BUCKET_MS } = windowOf(seconds);
      const origin = Math.floor(wallTime(ports.clock) / stepMs) * stepMs;
      const query = {
        id: volumeSeries(record.Name),
        origin,
        stepMs,
        maxAge: Math.ceil((1_000 * seconds) / stepMs) - 1,
      };
      return json(await volumeUsage(ports, record.NodeID, { kind: 'service', ...query }));
    },
    'GET /nodes/{id}/usage': (exchange) => history(exchange, 'node', nodeUsage),
    'GET /services/{id}/usage': (exchange) => history(exchange, 'service', workloadUsage),
    'GET /tasks/{id}/usage': (exchange) => history(exchange, 'task', workloadUsage),
  } satisfies Handlers;
}

const parseWindow = (value: string | null, maxSeconds: number) => windowOf(parseWindowSeconds(value, maxSeconds));

export function parseWindowSeconds(value: string | null, maxSeconds: number): number {
  if (value === null) return (MAX_USAGE_SAMPLES * USAGE_INTERVAL_MS) / 1_000;
  if (!/^[1-9]\d*$/.test(value) || Number(value) > maxSeconds)
    throw apiError('query-invalid', { name: 'window', value, expected: `1 to ${maxSeconds} seconds` });
  return Number(value);
}

/** Converts a window to the finest step with which it fits in a report, and to the age of its oldest sample. */
function windowOf(seconds: number): Pick<UsageQuery, 'maxAge' | 'stepMs'> {
  const countAt = (stepMs: number) => Math.ceil((seconds * 1_000) / stepMs);
  if (countAt(USAGE_INTERVAL_MS) <= MAX_USAGE_SAMPLES) return { maxAge: countAt(USAGE_INTERVAL_MS) - 1 };
  const [fine, coarse] = usageSteps;
  const stepMs = countAt(fine) <= MAX_USAGE_SAMPLES ? fine : coarse;
  return { maxAge: countAt(stepMs) - 1, stepMs };
}

const stepOf = ({ stepMs }: Pick<UsageQuery, 'stepMs'>) => stepMs ?? USAGE_INTERVAL_MS;

type Collector<Usage> = (ports: ApiPorts, view: View, query: UsageQuery) => Promise<Usage>;

const allNodes = (view: View) => Array.from(view.list('node'), ({ ID }) => ID);

async function clusterUsage(ports: ApiPorts, view: View, query: UsageQuery): Promise<ClusterUsage> {
  const Nodes: ClusterUsage['Nodes'] = [];
  const services = new Map<string, readonly number[]>();
  const Missing = await gather(ports, allNodes(view), query, ({ points: [point], latest }, ID) => {
    if (point !== undefined) Nodes.push({ ID, Sample: toSample(nodeUsageFields, point, query) });
    for (const { id, values } of latest)
      if (view.get('service', id) !== undefined) services.set(id, addUsage(services.get(id), values));
  });
  const sums = Array.from(services, ([id, values]) => ({ id, values, age: 0 }));
  return { Nodes, Services: toLatest(sums, query), Missing };
}

async function nodeUsage(ports: ApiPorts, _view: View, query: UsageQuery): Promise<NodeUsage> {
  const usage: NodeUsage = { StepSeconds: stepOf(query) / 1_000, Samples: [], Tasks: [], Missing: [] };
  usage.Missing = await gather(ports, [query.id as NodeId], query, ({ points, latest }) => {
    usage.Samples = points.map((point) => toSample(nodeUsageFields, point, query));
    usage.Tasks = toLatest(latest, query);
  });
  return usage;
}

async function volumeUsage(ports: ApiPorts, nodeId: NodeId, query: UsageQuery): Promise<VolumeUsage> {
  let Samples: VolumeUsage['Samples'] = [];
  const Missing = await gather(ports, [nodeId], query, ({ points }) => {
    Samples = points.map((point) => toSample(['SizeBytes'], point, query));
  });
  return { StepSeconds: stepOf(query) / 1_000, Samples, Missing };
}

async function workloadUsage(ports: ApiPorts, view: View, query: UsageQuery): Promise<WorkloadUsage> {
  const service = query.kind === 'service' ? view.get('service', query.id) : undefined;
  const tasks = service === undefined ? [view.get('task', query.id)] : [...view.tasksOfService(service.ID)];
  const hosts = new Set(tasks.flatMap((task) => task?.NodeID ?? []));
  let totals: readonly UsagePoint[] = [];
  const Tasks: WorkloadUsage['Tasks'] = [];
  // Any node may have samples of a service's tasks that have been removed from the store since.
  const nodes = service === undefined ? hosts : new Set([...hosts, ...allNodes(view)]);
  const missing = await gather(ports, [...nodes], query, ({ points, latest }, nodeId) => {
    // Combining each report as it arrives keeps a large cluster from blocking the event loop.
    if (points.length > 0) totals = meanUsage([...totals, ...points]);
    Tasks.push(
      ...toLatest(
        latest.filter(({ id }) => view.get('task', id)?.NodeID === nodeId),
        query,
      ),
    );
  });
  const Samples = totals.map((point) => toSample(taskUsageFields, point, query));
  // The store no longer shows where the service ran days ago.
  const Missing = query.stepMs === undefined ? missing.filter(({ ID }) => hosts.has(ID)) : missing;
  return { StepSeconds: stepOf(query) / 1_000, Samples, Tasks, Missing };
}

async function collectTraffic(ports: ApiPorts, view: View, query: UsageQuery): Promise<Traffic> {
  // Any node may have run a proxy earlier.
  const rates = await sumSeries(ports, allNodes(view), query);
  const histogram = await Promise.all(
    histogramSeries(query.id).map((id) => sumSeries(ports, rates.sources, { ...query, id })),
  );
  const Samples = Array.from(rates.byAge.values(), (point) => ({
    ...toSample([], point, query),
    Seconds: (countSamples(point.slots ?? [1]) * USAGE_INTERVAL_MS) / 1_000,
    ...describeTraffic(point.values),
    ...describeResponseTimes(histogram.map(({ byAge }) => byAge.get(point.age))),
  }));
  const failures = [rates, ...histogram].flatMap(({ missing }) => missing);
  const Missing = [...new Map(failures.map((failure) => [failure.ID, failure])).values()];
  // A proxy that has not reported may have had all requests, as the holder of a floating address does. A sum of zero is then unknown.
  const incompleteUntil = Math.max(0, ...rates.missing.map(({ ID }) => mayHaveServedUntil(view, ID)));
  const known = Samples.filter(({ Time, RequestRate }) => RequestRate > 0 || Date.parse(Time) > incompleteUntil);
  return { StepSeconds: stepOf(query) / 1_000, Samples: known, Missing };
}

/** Returns the time of day, in milliseconds, after which a node has served no requests. */
function mayHaveServedUntil(view: View, id: NodeId): number {
  const node = view.get('node', id);
  if (node === undefined || !isIngressNode(view.cluster()?.Spec, node)) return 0;
  const { DownSince, MarkedDown } = node.Internal;
  // A proxy outlives its daemon.
  if (DownSince === undefined || MarkedDown?.HasLostDaemon) return Number.POSITIVE_INFINITY;
  return DownSince + clockOffsetMs(view);
}

/** Adds up one series of some nodes. `sources` are the nodes that have any of its points. */
async function sumSeries(ports: ApiPorts, nodes: readonly NodeId[], query: UsageQuery) {
  let totals: readonly UsagePoint[] = [];
  const sources: NodeId[] = [];
  const missing = await gather(ports, nodes, query, ({ points }, nodeId) => {
    if (points.length === 0) return;
    totals = meanUsage([...totals, ...points]);
    sources.push(nodeId);
  });
  return { byAge: new Map(totals.map((point) => [point.age, point])), sources, missing };
}

/** Passes the report of each node to `add`, and returns the nodes that did not report. */
async function gather(
  { usage, clock }: ApiPorts,
  nodes: readonly NodeId[],
  query: UsageQuery,
  add: (report: UsageReport, nodeId: NodeId) => void,
) {
  const missing: Array<{ ID: NodeId; Error: string }> = [];
  const deadline = clock.now() + GATHER_TIMEOUT_MS;
  const queue = nodes.values();
  const work = async () => {
    for (const ID of queue) {
      try {
        const report = clock.now() < deadline ? await usage.queryUsage(ID, query) : undefined;
        if (report === undefined)
          missing.push({ ID, Error: 'the node was not queried, because other nodes took too long' });
        else add(report, ID);
      } catch (error) {
        missing.push({ ID, Error: messageOf(error) });
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLELISM }, work));
  return missing;
}

function toLatest(latest: UsageReport['latest'], query: UsageQuery): WorkloadUsage['Tasks'] {
  return latest.map((point) => ({ ID: point.id, Sample: toSample(taskUsageFields, point, query) }));
}

function toSample<Field extends string>(fields: readonly Field[], { age, values }: UsagePoint, query: UsageQuery) {
  const named = Object.fromEntries(fields.map((field, at) => [field, values[at] ?? 0])) as Record<Field, number>;
  return { Time: timestamp(query.origin - age * stepOf(query)), ...named };
}
