import { Link } from 'wouter';
import { Ago, Badge, Card, Loading, Meter, Notice, Page, Stat, Table } from '../components/basics.tsx';
import { Icon } from '../components/icon.tsx';
import { Managers, NodeLink, RolloutProgress, ServiceLink, TaskLink, tolerance } from '../components/objects.tsx';
import { ResilienceCard } from '../components/what-if.tsx';
import { isLab, USAGE_MS, useApi, v1 } from '../data/api.ts';
import { useCluster, useStatus } from '../data/cluster.ts';
import { bytes, cores, count, sentence, sum } from '../data/format.ts';
import { hasFailed, isActive, nodeState, serviceState } from '../data/states.ts';
import { NoServices } from './services.tsx';

const RECENT_ITEMS = 5;
const verdicts = {
  healthy: ['good', 'The cluster is healthy', 'The managers have a quorum, and no service is missing tasks.'],
  degraded: ['warn', 'The cluster is degraded', 'It accepts changes, but some nodes or services need attention.'],
  outage: ['bad', 'A site is down', 'Its visitors get errors.'],
  unavailable: ['bad', 'This manager has no leader', 'Tasks keep running, but this manager cannot make changes.'],
} as const;

export function Overview() {
  const { nodes, services, tasks } = useCluster();
  const { data: status, error } = useStatus();
  if (status === undefined)
    return (
      <Page title="Overview">
        <Loading error={error} />
      </Page>
    );
  const { Quorum, Nodes, Services, Warnings, Diagnosis } = status;
  const [tone, verdict, meaning] = verdicts[status.Health];
  const attention = [
    ...Nodes.Attention.map((node) => ({
      ID: node.ID,
      link: <NodeLink id={node.ID} />,
      state: nodeState(node),
      reason:
        node.Conditions.map(({ Message, Fix }) => `${sentence(Message)}. ${Fix}`).join(' ') ||
        node.Message ||
        (node.Availability === 'active' ? '' : 'It accepts no tasks until it is activated.'),
    })),
    ...Services.Unconverged.map(({ Service, Problem }) => ({
      ID: Service.ID,
      link: <ServiceLink service={Service} />,
      state: serviceState(Service),
      reason: Problem?.Message ?? '',
    })),
  ];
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
      {Warnings.map(({ Code, Message }) => (
        <Notice key={Message} tone={Code === 'outage' ? 'bad' : 'warn'}>
          {sentence(Message)}
        </Notice>
      ))}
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
      {attention.length > 0 && (
        <Card title="Needs attention">
          <Table
            rows={attention}
            empty=""
            columns={{
              Name: ({ link }) => link,
              State: ({ state }) => <Badge {...state} />,
              Reason: ({ reason }) => sentence(reason),
            }}
          />
        </Card>
      )}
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
      {services.length === 0 ? (
        <NoServices />
      ) : (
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
