import { Link } from 'wouter';
import { Applications } from '../components/applications.tsx';
import { Ago, Card, Failure, Loading, Meter, Notice, Page, Stat, Table } from '../components/basics.tsx';
import { Icon } from '../components/icon.tsx';
import { Managers, NodeLink, RolloutProgress, TaskLink, tolerance } from '../components/objects.tsx';
import { Findings } from '../components/remedies.tsx';
import { ResilienceCard } from '../components/what-if.tsx';
import { isLab, USAGE_MS, useApi, v1 } from '../data/api.ts';
import { applicationsOf, otherFindings } from '../data/applications.ts';
import { useCluster, useStatus } from '../data/cluster.ts';
import { findingsOf } from '../data/findings.ts';
import { bytes, cores, count, sentence, sum } from '../data/format.ts';
import { useStacks } from '../data/stacks.ts';
import { hasFailed, isActive } from '../data/states.ts';
import { NoServices } from './services.tsx';

const ROUTES_MS = 5_000;
const RECENT_ITEMS = 5;
const verdicts = {
  healthy: ['good', 'The cluster is healthy', 'The managers have a quorum, and no service is missing tasks.'],
  degraded: ['warn', 'The cluster is degraded', 'It accepts changes, but some nodes or services need attention.'],
  outage: ['bad', 'A site is down', 'Its visitors get errors.'],
  unavailable: ['bad', 'This manager has no leader', 'It cannot make changes, and its state may be out of date.'],
} as const;

export function Overview() {
  const { nodes, services, tasks } = useCluster();
  const { data: status, error } = useStatus();
  // The routes are read again when the health changes, so that a card does not contradict the verdict.
  const ingress = useApi(v1('GET /ingress'), { everyMs: ROUTES_MS, version: status?.Health });
  const stacks = useStacks();
  if (status === undefined || (status.Quorum.Available && ingress.isPending && ingress.errorUpdateCount === 0))
    return (
      <Page title="Overview">
        <Loading error={error} />
      </Page>
    );
  const { Quorum, Nodes, Diagnosis } = status;
  const [tone, verdict, meaning] = verdicts[status.Health];
  const findings = findingsOf(status);
  const applications = applicationsOf({ status, findings, services, ingress: ingress.data, stacks: stacks.data ?? [] });
  const ofCluster = otherFindings(findings, applications);
  const failures = tasks
    .filter(hasFailed)
    .sort((a, b) => b.Since.localeCompare(a.Since))
    .slice(0, RECENT_ITEMS);
  const rollouts = services.filter(({ Rollout }) => Rollout && !Rollout.State.endsWith('completed'));
  return (
    <Page title="Overview" about={`Cluster ${status.ClusterID.slice(0, 12)}`}>
      <section className={`verdict ${tone}`}>
        <span className="hexagon">
          <Icon name={tone} />
        </span>
        <div>
          <h2>{verdict}</h2>
          <p className="muted">{Diagnosis ? sentence(Diagnosis.Cause) : meaning}</p>
          {Diagnosis?.Remedy && <p>{sentence(Diagnosis.Remedy)}</p>}
        </div>
        <Link href="/map" className="button">
          Open the map
        </Link>
      </section>
      {Quorum.Problem && <Notice tone="warn">{Quorum.Problem}</Notice>}
      {Quorum.Available && <Failure error={error ?? ingress.error ?? stacks.error} />}
      <h2 className="section">Applications</h2>
      {services.length === 0 ? <NoServices /> : <Applications applications={applications} ingress={ingress.data} />}
      <h2 className="section">Cluster</h2>
      {ofCluster.length > 0 && (
        <Card title="Needs attention">
          <Findings findings={ofCluster} />
        </Card>
      )}
      <div className="stats">
        <Stat label="Nodes ready" value={Nodes.Ready} of={Nodes.Total}>
          {count(nodes.filter(({ Role }) => Role === 'worker').length, 'worker')}
        </Stat>
        <Stat
          label="Managers reachable"
          value={Quorum.Managers.filter(({ Reachable }) => Reachable).length}
          of={Quorum.Managers.length}
        >
          {tolerance(Quorum)}
        </Stat>
        <Stat label="Services" value={services.length}>
          {count(new Set(services.flatMap(({ Stack }) => Stack ?? [])).size, 'stack')}
        </Stat>
        <Stat
          label="Tasks running"
          value={sum(services, (each) => each.RunningTasks)}
          of={sum(services, (each) => each.DesiredTasks)}
        >
          {count(rollouts.length, 'rollout')} in progress
        </Stat>
      </div>
      {rollouts.length > 0 && (
        <Card title="Rollouts">
          {rollouts.map((service) => (
            <RolloutProgress key={service.ID} service={service} />
          ))}
        </Card>
      )}
      <div className="columns">
        <Capacity />
        <Managers quorum={Quorum} />
      </div>
      {Quorum.Available && <ResilienceCard />}
      {services.length > 0 && (
        <Card title="Recent failures">
          <Table
            rows={failures}
            empty="The task history has no failures."
            columns={{
              Task: (task) => <TaskLink task={task} />,
              Node: ({ NodeID }) => <NodeLink id={NodeID} />,
              When: ({ Since }) => <Ago time={Since} />,
              Error: (task) => task.Error ?? task.Message,
            }}
          />
        </Card>
      )}
    </Page>
  );
}

function Capacity() {
  const { nodes, tasksByNode } = useCluster();
  const { data, error } = useApi(v1('GET /usage'), { everyMs: USAGE_MS });
  const samples = data?.Nodes.map(({ Sample }) => Sample) ?? [];
  const usable = nodes.filter(({ State, Availability }) => State === 'ready' && Availability !== 'drain');
  const placed = usable.flatMap(({ ID }) => tasksByNode.get(ID) ?? []).filter(isActive);
  const meters = (label: string, field: 'NanoCPUs' | 'MemoryBytes', format: typeof bytes) => (
    <>
      <Meter
        label={`${label} used`}
        format={format}
        value={sum(samples, (each) => each[field])}
        max={sum(samples, (each) => each[`Total${field}`])}
      />
      <Meter
        label={`${label} reserved`}
        format={format}
        value={sum(placed, (task) => task.Reserved?.[field])}
        max={sum(usable, (node) => node.Resources[field])}
      />
    </>
  );
  return (
    <Card
      title="Capacity"
      aside={
        error?.message ??
        (isLab ? 'Each lab host reports the whole machine' : `Usage of ${count(samples.length, 'node')}`)
      }
    >
      {meters('CPU', 'NanoCPUs', cores)}
      {meters('Memory', 'MemoryBytes', bytes)}
    </Card>
  );
}
