import { lazy, useMemo } from 'react';
import { formatList } from '../../src/base/index.ts';
import { USAGE_MS, useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { bytes, cores } from '../data/format.ts';
import { Boundary, Card, Loading, useNow, useParam } from './basics.tsx';
import type { Mark } from './chart.tsx';

const Chart = lazy(() => import('./chart.tsx'));

const ranges = [
  { name: 'hour', label: 'Hour', seconds: 3_600, everyMs: USAGE_MS },
  { name: 'day', label: 'Day', seconds: 86_400, everyMs: 60_000 },
  { name: 'week', label: 'Week', seconds: 604_800, everyMs: 60_000 },
] as const;
type Range = (typeof ranges)[number];

/** The start of the history's query moves in steps of this length, so that its address rarely changes. */
const SINCE_STEP_MS = 3_600_000;
/** The entries of the history at which a service got a new spec. */
const MARKED_ACTIONS = ['created', 'updated', 'rollback', 'promoted'];

interface UsageProps {
  kind: 'node' | 'service' | 'task';
  id: string;
  /** Adds the replica count at the time of each sample to the charts. It is null where it is unknown. */
  replicasAt?: (time: string) => number | null;
}

/** Shows the CPU and memory charts of a task in the last hour. */
export function TaskUsage({ id }: { id: string }) {
  return <Charts kind="task" id={id} range={ranges[0]} />;
}

/** Shows the CPU and memory charts of a node or a service, with the deployments of that service or of the cluster. */
export function Usage({ kind, id, replicasAt }: UsageProps) {
  const range = useRange();
  const { marks, note } = useDeployments(range, kind === 'service' ? { service: id } : undefined);
  return (
    <>
      <RangeChoice note={note} />
      <Charts kind={kind} id={id} range={range} marks={marks} {...(replicasAt && { replicasAt })} />
    </>
  );
}

/** Returns the time range of all charts on the page. */
export function useRange(): Range {
  const [name] = useParam('range');
  return ranges.find((each) => each.name === name) ?? ranges[0];
}

export function RangeChoice({ note }: { note: string }) {
  const [, setName] = useParam('range');
  const range = useRange();
  return (
    <div className="row spread">
      <fieldset className="row ranges" aria-label="Time range of the charts">
        {ranges.map((each) => (
          <button
            key={each.name}
            type="button"
            className="chip"
            aria-pressed={each === range}
            onClick={() => setName(each === ranges[0] ? '' : each.name)}
          >
            {each.label}
          </button>
        ))}
      </fieldset>
      <small>{note}</small>
    </div>
  );
}

function useStartOf({ seconds }: Range): string {
  const startMs = Math.floor((useNow(60_000) - seconds * 1_000) / SINCE_STEP_MS) * SINCE_STEP_MS;
  return new Date(startMs).toISOString();
}

/** Returns the nodes that were removed during a range, with the time of the last removal. Only the history still knows them. */
export function useRemovedNodes(range: Range): { names: string[]; untilMs: number } {
  const query = { kind: 'node', since: useStartOf(range), limit: '500' };
  const { data } = useApi(v1('GET /history', { query }), { version: useCluster().nodes.length });
  const removals = data?.Entries.filter(({ Action }) => Action === 'removed') ?? [];
  return {
    names: [...new Set(removals.flatMap(({ Nodes = [] }) => Nodes))],
    untilMs: Math.max(0, ...removals.map(({ Time }) => Date.parse(Time))),
  };
}

/** Returns the deployments of a service or a stack, or those of the cluster without a filter. */
export function useDeployments(
  range: Range,
  filter?: { service: string } | { stack: string },
): { marks: Mark[]; note: string } {
  const query = {
    kind: 'deployment',
    since: useStartOf(range),
    limit: '500',
    ...filter,
  };
  const { data, error } = useApi(v1('GET /history', { query }), { everyMs: 30_000 });
  const marks = useMemo(
    () =>
      (data?.Entries ?? []).flatMap(({ Time, Service, Action, Message }) =>
        Service !== undefined && MARKED_ACTIONS.includes(Action)
          ? { Time, text: `${Service} ${Action}: ${Message}` }
          : [],
      ),
    [data],
  );
  if (error) return { marks, note: `Deployments are not marked: ${error.message}` };
  if (marks.length === 0) return { marks, note: '' };
  const isComplete = data?.Omitted === 0 && data.Incomplete.length === 0;
  const subject = filter === undefined ? 'deployments in the cluster' : 'deployments';
  return { marks, note: `Vertical lines mark ${subject}.${isComplete ? '' : ' Some may be missing.'}` };
}

/** Each node keeps its own samples, so a chart also omits the past of a node that is down. */
export function MissingNodes({ missing }: { missing: readonly { ID: string }[] }) {
  const { nodeById } = useCluster();
  const names = missing.map(({ ID }) => nodeById.get(ID)?.Name ?? ID);
  return names.length > 0 && <small>This omits all samples of {formatList(names)}, which did not report.</small>;
}

function Charts({ kind, id, range, marks, replicasAt }: UsageProps & { range: Range; marks?: readonly Mark[] }) {
  const { name, seconds, everyMs } = range;
  const { data, error } = useApi(v1(`GET /${kind}s/{id}/usage`, { id, query: { window: seconds } }), { everyMs });
  // In the longer ranges, the last sample is a mean and not the current value.
  const last = name === 'hour' ? data?.Samples.at(-1) : undefined;
  const chart = (field: 'NanoCPUs' | 'MemoryBytes' | 'DiskBytes') => {
    if (data === undefined) return <Loading error={error} />;
    const { Samples, StepSeconds, Missing } = data;
    const hasChart = Samples.length >= (name === 'hour' ? 2 : 1);
    return (
      <Boundary>
        {hasChart ? (
          <Chart {...{ samples: Samples, stepSeconds: StepSeconds, range, field, marks, replicasAt }} />
        ) : (
          <p className="empty chart">
            {Missing.length > 0 ? 'No samples are available.' : 'No samples yet. Nodes take one every 10 seconds.'}
          </p>
        )}
        {replicasAt && hasChart && <small>The dashed line shows the replicas, on the right axis.</small>}
        <MissingNodes missing={Missing} />
      </Boundary>
    );
  };
  const resolution = name !== 'hour' && data && `Means of ${data.StepSeconds / 60} minutes`;
  return (
    <div className="columns">
      <Card title="CPU" aside={last ? cores(last.NanoCPUs) : resolution}>
        {chart('NanoCPUs')}
      </Card>
      <Card title="Memory" aside={last ? bytes(last.MemoryBytes) : resolution}>
        {chart('MemoryBytes')}
      </Card>
      {kind === 'node' && (
        <Card
          title="Fullest disk"
          aside={last && 'DiskBytes' in last ? `${bytes(last.DiskBytes)} of ${bytes(last.TotalDiskBytes)}` : resolution}
        >
          {chart('DiskBytes')}
        </Card>
      )}
    </div>
  );
}
