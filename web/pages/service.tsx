import { lazy, useEffect, useState } from 'react';
import { linesOf } from '../../src/client/live/transport.ts';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { AutoscaledUsage } from '../components/autoscale.tsx';
import { Ago, Card, Empty, Failure, Loading, NotFound, Page, Stat, Table, Tabs } from '../components/basics.tsx';
import { CanaryCard } from '../components/canary.tsx';
import { Diff } from '../components/diff.tsx';
import { Checkbox } from '../components/fields.tsx';
import { Timeline } from '../components/history.tsx';
import { Logs, NodeLink, Problems, RolloutProgress, ServiceLink, Tasks } from '../components/objects.tsx';
import { RebalanceNotice } from '../components/rebalance.tsx';
import { RunsCard } from '../components/runs.tsx';
import { Traffic } from '../components/traffic.tsx';
import { TaskUsage, Usage } from '../components/usage.tsx';
import { messageOf, RETRY_MS, sleep, streams, useApi, whileVisible } from '../data/api.ts';
import { findTask, useCluster } from '../data/cluster.ts';
import { clock, count, sentence, shortImage } from '../data/format.ts';
import { maskSpec } from '../data/masking.ts';
import { denial } from '../data/session.ts';
import { acceptsTerminal, isActive, serviceState, taskName, taskState } from '../data/states.ts';
import type { Service, ServiceSummary } from '../data/types.ts';
import { ServiceActions } from './service-actions.tsx';
import { Ports, StackLink } from './services.tsx';

const Terminal = lazy(() => import('../components/terminal.tsx'));
const MAX_EVENTS = 500;

export function ServicePage({ name, tab }: { name: string; tab: string | undefined }) {
  const cluster = useCluster();
  const service = cluster.services.find(({ Name, ID }) => Name === name || ID === name);
  if (service === undefined) return <NotFound what="service" />;
  const { ID, Name, Stack, Mode, Rollout } = service;
  const state = serviceState(service);
  const tasks = cluster.tasks.filter(({ ServiceID }) => ServiceID === ID);
  return (
    <Page
      title={Name}
      state={state}
      about={
        <>
          {sentence(Mode)} service{' '}
          {Stack && (
            <>
              in <StackLink name={Stack} />
            </>
          )}
        </>
      }
      actions={<ServiceActions service={service} />}
    >
      <Tabs
        key={ID}
        base={`/services/${Name}`}
        current={tab}
        views={{
          summary: (
            <>
              <div className="stats facts">
                <Stat
                  label={service.UnreadyTasks ? 'Ready replicas' : 'Replicas'}
                  value={service.RunningTasks - (service.UnreadyTasks ?? 0)}
                  of={service.DesiredTasks}
                />
                <Stat
                  label="Placed on"
                  value={count(new Set(tasks.filter(isActive).flatMap(({ NodeID }) => NodeID ?? [])).size, 'node')}
                />
                <Stat label="Image" value={shortImage(service.Image)}>
                  {service.Image.split('/').slice(0, -1).join('/')}
                </Stat>
                <Stat label="Published ports" value={service.Ports.length > 0 ? <Ports service={service} /> : 'None'} />
              </div>
              {Rollout && (
                <div className="card">
                  <RolloutProgress service={service} />
                </div>
              )}
              {Rollout?.Canary && <CanaryCard service={service} />}
              <RebalanceNotice service={service} />
              {service.Run && <RunsCard service={service} />}
              <Problems kind="service" id={ID} version={state.label} />
              {service.Autoscaled ? <AutoscaledUsage service={service} /> : <Usage kind="service" id={ID} />}
              <Traffic subject={{ service: ID }} services={[service]} />
              <Tasks tasks={tasks} />
            </>
          ),
          logs: (
            <Logs name={Name} scope={{ services: [ID] }} command={commandLine(COMMAND.dockerServiceLogs, '-f', Name)} />
          ),
          history: <Timeline filter={{ service: ID }} args={[Name]} />,
          events: <Events serviceId={ID} />,
          spec: <Spec service={service} />,
        }}
      />
    </Page>
  );
}

function Spec({ service: { ID, Version } }: { service: ServiceSummary }) {
  const { data, error } = useApi<Service>(`/services/${ID}`, { version: Version });
  const [showsValues, setShowsValues] = useState(false);
  if (data === undefined) return <Loading error={error} />;
  return (
    <>
      {data.PreviousSpec && (
        <Card title="Changes from the previous spec">
          <Diff before={data.PreviousSpec} after={data.Spec} />
        </Card>
      )}
      <Card
        title="Current spec"
        aside={<Checkbox label="Show the values of variables" checked={showsValues} onChange={setShowsValues} />}
      >
        <pre>{JSON.stringify(showsValues ? data.Spec : maskSpec(data.Spec), null, 2)}</pre>
      </Card>
    </>
  );
}

interface ClusterEvent {
  readonly ID: string;
  readonly Type: string;
  readonly Action: string;
  /** Seconds since the epoch. */
  readonly time: number;
  readonly Actor: { readonly Attributes: Readonly<Record<string, string>> };
}

function describeEvent({ error, message, 'run.number': run, 'run.state': state }: ClusterEvent['Actor']['Attributes']) {
  if (run === undefined) return error ?? message;
  return [`run ${run} ${state}`, message].filter((part) => part !== undefined).join(': ');
}

function Events({ serviceId }: { serviceId: string }) {
  const [events, setEvents] = useState<readonly ClusterEvent[]>([]);
  const [error, setError] = useState<Error>();
  useEffect(() => {
    const stop = new AbortController();
    const filters = encodeURIComponent(JSON.stringify({ type: ['service', 'task', 'rollout'], service: [serviceId] }));
    const follow = async (signal: AbortSignal) => {
      const { chunks } = await streams.open(`/events?since=1&filters=${filters}`, signal);
      setError(undefined);
      setEvents([]);
      for await (const lines of linesOf(chunks)) {
        const added = lines.map((line) => ({ ...JSON.parse(line), ID: crypto.randomUUID() })).reverse();
        setEvents((old) => [...added, ...old].slice(0, MAX_EVENTS));
      }
    };
    void (async () => {
      for (; !stop.signal.aborted; await sleep(RETRY_MS))
        await whileVisible(stop.signal, follow).catch((cause) =>
          setError(new Error(`Cannot read the events: ${messageOf(cause)}`)),
        );
    })();
    return () => stop.abort();
  }, [serviceId]);
  return (
    <Card title="Events" aside="Newest first">
      <Failure error={error} />
      <Table
        rows={events}
        empty="This manager has no recent events of the service."
        columns={{
          Time: ({ time }) => <time className="muted">{clock(time * 1_000)}</time>,
          Object: ({ Actor }) => Actor.Attributes.name?.replace(/\.\w{25}$/, ''),
          Event: ({ Type, Action }) => (
            <span className="tag">
              {Type} {Action.replace('_', ' ')}
            </span>
          ),
          Node: ({ Actor }) => Actor.Attributes['node.name'],
          Message: ({ Actor }) => describeEvent(Actor.Attributes),
        }}
      />
    </Card>
  );
}

export function TaskPage({ id, tab }: { id: string; tab: string | undefined }) {
  const cluster = useCluster();
  const task = findTask(id);
  if (task === undefined) return <NotFound what="task" />;
  const [name, path, service] = [taskName(cluster, task), `/tasks/${id}`, cluster.serviceById.get(task.ServiceID)];
  const denied = denial.operate(task.Stack) ?? (acceptsTerminal(task) ? undefined : 'The task is not running.');
  const replicas = cluster.tasks.filter(
    ({ ServiceID, Slot, NodeID }) =>
      ServiceID === task.ServiceID && Slot === task.Slot && (Slot > 0 || NodeID === task.NodeID),
  );
  return (
    <Page
      title={name}
      state={taskState(cluster, task)}
      about={
        <span className="row">
          {service && <ServiceLink service={service} />}·<NodeLink id={task.NodeID} />·<Ago time={task.Since} />
        </span>
      }
    >
      <Tabs
        base={path}
        current={tab}
        views={{
          summary: (
            <>
              <Problems kind="task" id={id} version={task.State} />
              <TaskUsage id={id} />
              <Tasks tasks={replicas} />
            </>
          ),
          logs: (
            <Logs
              name={name}
              scope={{ services: [task.ServiceID], task: id }}
              command={commandLine(COMMAND.dockerServiceLogs, '-f', id)}
            />
          ),
          terminal: denied ? (
            <Empty title="The terminal is not available">{denied}</Empty>
          ) : (
            <Terminal taskId={id} name={name} />
          ),
        }}
      />
    </Page>
  );
}
