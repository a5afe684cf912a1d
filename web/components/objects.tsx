// The parts that several pages use to show services, tasks and nodes.
import { lazy } from 'react';
import { Link } from 'wouter';
import { useApi, v1 } from '../data/api.ts';
import { type Cluster, useCluster } from '../data/cluster.ts';
import { compare, count, sentence } from '../data/format.ts';
import { acceptsTerminal, isActive, rolloutStates, serviceColor, taskName, taskState } from '../data/states.ts';
import type { ClusterStatus, ServiceSummary, TaskSummary } from '../data/types.ts';
import { Ago, Badge, Bar, Card, Failure, Table, useParam } from './basics.tsx';

export const Logs = lazy(() => import('./logs.tsx'));

export const Swatch = ({ serviceId }: { serviceId: string }) => (
  <span className="swatch" style={{ background: serviceColor(useCluster(), serviceId) }} />
);

export const ServiceLink = ({ service }: { service: ServiceSummary }) => (
  <Link className="name" href={`/services/${service.Name}`}>
    <Swatch serviceId={service.ID} />
    {service.Name}
  </Link>
);

const MAX_USERS = 4;

/** Links to the first few of the services that use an object. */
export function UsedBy({
  services,
  otherwise = 'Unused',
}: {
  services: readonly { ID: string }[];
  otherwise?: string;
}) {
  const { serviceById } = useCluster();
  const known = services.flatMap(({ ID }) => serviceById.get(ID) ?? []);
  return (
    <span className="names">
      {known.slice(0, MAX_USERS).map((service) => (
        <ServiceLink key={service.ID} service={service} />
      ))}
      {known.length > MAX_USERS && <span className="muted">and {known.length - MAX_USERS} more</span>}
      {known.length === 0 && <span className="muted">{otherwise}</span>}
    </span>
  );
}

export const TaskLink = ({ task }: { task: TaskSummary }) => (
  <Link className="name" href={`/tasks/${task.ID}`}>
    <Swatch serviceId={task.ServiceID} />
    {taskName(useCluster(), task)}
  </Link>
);

export function NodeLink({ id }: { id: string | undefined }) {
  const node = useCluster().nodeById.get(id);
  return node ? (
    <Link className="name" href={`/nodes/${id}`}>
      {node.Name || id}
    </Link>
  ) : (
    <span className="muted">No node</span>
  );
}

const roleTexts = {
  primary: "It gets the service's traffic.",
  standby: 'It gets no traffic until it becomes the primary.',
};

function describeTask({ nodeById }: Cluster, task: TaskSummary): string {
  if (task.Error !== undefined || !isActive(task)) return task.Error ?? task.Message;
  if (nodeById.get(task.NodeID)?.State === 'down') return 'Its node is down.';
  // A healthy standby fails the primary probe on purpose, so that result would look like an error.
  if (task.Role !== undefined) return roleTexts[task.Role];
  return task.Probes?.join('; ') ?? task.Message;
}

export function Tasks({ tasks }: { tasks: readonly TaskSummary[] }) {
  const cluster = useCluster();
  const [history, setHistory] = useParam('history');
  const ranks = new Map(cluster.services.map(({ ID }, at) => [ID, at]));
  const rows = tasks
    .filter((task) => history || isActive(task))
    .sort(
      (a, b) =>
        (ranks.get(a.ServiceID) ?? 0) - (ranks.get(b.ServiceID) ?? 0) ||
        a.Slot - b.Slot ||
        compare(taskName(cluster, a), taskName(cluster, b)) ||
        Date.parse(b.CreatedAt) - Date.parse(a.CreatedAt),
    );
  return (
    <Card
      title="Tasks"
      aside={
        <label className="row">
          <input
            type="checkbox"
            checked={history !== ''}
            onChange={(event) => setHistory(event.target.checked ? '1' : '')}
          />
          Show history
        </label>
      }
    >
      <Table
        rows={rows}
        empty="There are no active tasks."
        columns={{
          Task: (task) => <TaskLink task={task} />,
          State: (task) => <Badge {...taskState(cluster, task)} />,
          Node: ({ NodeID }) => <NodeLink id={NodeID} />,
          Since: ({ Since }) => <Ago time={Since} />,
          Message: (task) => <span className="muted">{describeTask(cluster, task)}</span>,
          Open: (task) => (
            <span className="links">
              <Link href={`/tasks/${task.ID}/logs`}>Logs</Link>
              {acceptsTerminal(task) && <Link href={`/tasks/${task.ID}/terminal`}>Terminal</Link>}
            </span>
          ),
        }}
      />
    </Card>
  );
}

/** Explains why a task or the tasks of a service do not run. It shows nothing if all is well. */
export function Problems({ kind, id, version }: { kind: 'service' | 'task'; id: string; version: unknown }) {
  const { data, error } = useApi(v1(`GET /${kind}s/{id}/explanation`, { id }), { everyMs: 5_000, version });
  const problems = data?.Problems.filter(({ Reason }) => Reason !== 'waiting') ?? [];
  if (problems.length === 0) return <Failure error={error} />;
  const current = problems.filter(({ Current }) => Current);
  const state = current.every(({ Reason }) => Reason === 'probe' || Reason === 'budget') ? 'ready' : 'running';
  return (
    <Card title={current.length > 0 ? `Why is this not ${state}?` : 'Recent failures'}>
      {problems.map(({ Message, Hint, Count, Current, Task, Logs: lines }) => (
        <div className="field" key={`${Task?.ID} ${Message}`}>
          <p>
            <Badge tone={Current ? 'bad' : 'warn'} label={Count > 0 ? count(Count, 'task') : 'Service'} />{' '}
            {sentence(Message)}
          </p>
          {Hint && <p className="muted">{sentence(Hint)}</p>}
          {lines !== undefined && lines.length > 0 && <pre>{lines.join('\n')}</pre>}
        </div>
      ))}
    </Card>
  );
}

export function RolloutProgress({ service }: { service: ServiceSummary }) {
  const { Rollout, DesiredTasks } = service;
  if (Rollout === undefined) return null;
  const { State, UpdatedTasks, Message, CompletedAt, StartedAt } = Rollout;
  return (
    <div className="field">
      <div className="row spread">
        <span className="row">
          <ServiceLink service={service} />
          <Badge {...rolloutStates[State]} />
          <span className="muted">{sentence(Message)}</span>
        </span>
        {UpdatedTasks === undefined ? (
          <Ago time={CompletedAt ?? StartedAt} />
        ) : (
          `${UpdatedTasks} of ${count(DesiredTasks, 'task')}`
        )}
      </div>
      {UpdatedTasks !== undefined && <Bar value={UpdatedTasks} max={DesiredTasks} tone={rolloutStates[State].tone} />}
    </div>
  );
}

export function tolerance({ Available, Required, FailuresTolerated }: ClusterStatus['Quorum']): string {
  if (!Available) return `A quorum needs ${count(Required, 'manager')}`;
  return FailuresTolerated === 0 ? 'Cannot lose a manager' : `Can lose ${count(FailuresTolerated, 'manager')}`;
}

export function Managers({ quorum }: { quorum: ClusterStatus['Quorum'] }) {
  return (
    <Card title="Managers" aside={tolerance(quorum)}>
      <Table
        rows={quorum.Managers}
        empty="No managers are known."
        columns={{
          Manager: ({ ID }) => <NodeLink id={ID} />,
          State: ({ Leader, Reachable }) => (
            <Badge
              tone={Reachable ? 'good' : 'bad'}
              label={Leader ? 'Leader' : Reachable ? 'Follower' : 'Unreachable'}
            />
          ),
          Address: ({ Addr }) => <code>{Addr}</code>,
          'Entries behind': ({ Lag, Leader }) =>
            Lag ??
            (Leader ? (
              '–'
            ) : (
              <span className="muted" title="Only the leader reports this.">
                Unknown
              </span>
            )),
        }}
      />
    </Card>
  );
}
