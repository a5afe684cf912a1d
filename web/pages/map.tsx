import { memo, useLayoutEffect, useRef, useState } from 'react';
import { Link } from 'wouter';
import { Badge, Card, Page, useNow, useParam } from '../components/basics.tsx';
import { Icon } from '../components/icon.tsx';
import { HostControls } from '../components/lab.tsx';
import { NodeLink, RolloutProgress, Swatch } from '../components/objects.tsx';
import { FailureMark, FailurePreview } from '../components/what-if.tsx';
import { isLab } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { compare, count, number, sum } from '../data/format.ts';
import { hasEnded, isActive, nodeState, roleOf, serviceColor, type Tone, taskName, taskState } from '../data/states.ts';
import type { NodeSummary, TaskSummary } from '../data/types.ts';
import { NoServices } from './services.tsx';

/** A larger cluster is shown as a heat map. */
const MAX_CARDS = 48;
const MAX_CELLS = 44;
const MAX_LEGEND = 14;
/** A task that has ended stays on the map for this long. */
const LINGER_MS = 5_000;
const tones: readonly [Tone, string][] = [
  ['good', 'Running'],
  ['busy', 'Starting'],
  ['warn', 'Pending'],
  ['bad', 'Failed or lost'],
  ['idle', 'Stopping'],
];

interface Display {
  readonly byState: boolean;
  /** The ID of the highlighted service. */
  readonly focus: string | undefined;
  /** Where each replica last appeared on the page. Its replacement flies in from there. */
  readonly positions: Map<string, { x: number; y: number }>;
}

export function ClusterMap() {
  const { nodes, services, tasks: allTasks, tasksByNode } = useCluster();
  const [group, setGroup] = useParam('group');
  const [color, setColor] = useParam('color');
  const [focusName, setFocus] = useParam('service');
  const [lostId, setLostId] = useParam('lose');
  const [positions] = useState<Display['positions']>(() => new Map());
  const display = { byState: color === 'state', focus: services.find(({ Name }) => Name === focusName)?.ID, positions };
  const isDense = nodes.length > MAX_CARDS;
  const labels = [...new Set(nodes.flatMap(({ Labels }) => Object.keys(Labels)))].sort();
  const groups = Map.groupBy(nodes, ({ Role, Labels }) => {
    if (group === '') return '';
    if (group === 'role') return Role === 'manager' ? 'Managers' : 'Workers';
    const key = group.slice('label:'.length);
    return Object.hasOwn(Labels, key) ? `${key} = ${Labels[key]}` : `Without ${key}`;
  });
  const tasksOn = (id: string | undefined) =>
    (tasksByNode.get(id) ?? []).filter(
      (task) => isActive(task) && (!display.focus || task.ServiceID === display.focus),
    );
  const loads = new Map(nodes.map(({ ID }) => [ID, tasksOn(ID)]));
  const busiest = Math.max(1, ...Array.from(loads.values(), ({ length }) => length));
  const unplaced = tasksOn(undefined);
  const rollouts = services.filter(({ Rollout }) => Rollout && !Rollout.State.endsWith('completed'));
  const heatCell = (node: NodeSummary) => {
    const tasks = loads.get(node.ID) ?? [];
    const { tone, label } = nodeState(node);
    const isStarting = tone === 'good' && tasks.some(({ State, Unready }) => State !== 'running' || Unready);
    return (
      <HeatCell
        key={node.ID}
        id={node.ID}
        tone={isStarting ? 'busy' : tone}
        tasks={tasks.length}
        busiest={busiest}
        label={`${node.Name}: ${label}`}
      />
    );
  };
  return (
    <Page
      title="Cluster map"
      about={`${count(
        sum(services, (each) => each.RunningTasks),
        'task',
      )} running on ${count(nodes.length, 'node')}.${isLab && !isDense ? ' Kill a host and watch the cluster heal.' : ''}`}
      actions={
        <>
          {services.length > MAX_LEGEND && (
            <select aria-label="Service" value={focusName} onChange={(event) => setFocus(event.target.value)}>
              <option value="">All services</option>
              {services.map(({ ID, Name }) => (
                <option key={ID}>{Name}</option>
              ))}
            </select>
          )}
          <select aria-label="Grouping" value={group} onChange={(event) => setGroup(event.target.value)}>
            <option value="">No groups</option>
            <option value="role">Group by role</option>
            {labels.map((key) => (
              <option key={key} value={`label:${key}`}>
                Group by {key}
              </option>
            ))}
          </select>
          <select aria-label="Preview a failure" value={lostId} onChange={(event) => setLostId(event.target.value)}>
            <option value="">Preview a failure</option>
            {nodes.map(({ ID, Name }) => (
              <option key={ID} value={ID}>
                If {Name} fails
              </option>
            ))}
          </select>
          {!isDense && (
            <select aria-label="Colors" value={color} onChange={(event) => setColor(event.target.value)}>
              <option value="">Color by service</option>
              <option value="state">Color by state</option>
            </select>
          )}
        </>
      }
    >
      {services.length === 0 && <NoServices />}
      {lostId && <FailurePreview nodeId={lostId} />}
      {services.length > 0 && services.length <= MAX_LEGEND && (
        <div className="row chips">
          {services.map(({ ID, Name, RunningTasks, DesiredTasks }) => (
            <button
              type="button"
              key={ID}
              className="chip"
              aria-pressed={ID === display.focus}
              onClick={() => setFocus(ID === display.focus ? '' : Name)}
            >
              {!isDense && !display.byState && <Swatch serviceId={ID} />}
              {Name}
              <small>
                {number(RunningTasks)}/{number(DesiredTasks)}
              </small>
            </button>
          ))}
        </div>
      )}
      {[...groups]
        .sort(([a], [b]) => compare(a, b))
        .map(([name, members]) => (
          <section key={name} className="field">
            {name && (
              <h2>
                {name} <small>{count(members.length, 'node')}</small>
              </h2>
            )}
            {isDense ? (
              <div className="card heat">{members.map(heatCell)}</div>
            ) : (
              <div className="hosts">
                {members.map((node) => (
                  <NodeCard key={node.ID} node={node} display={display} lostId={lostId} />
                ))}
              </div>
            )}
          </section>
        ))}
      <div className="row spread">
        <small>
          {isDense
            ? 'Each cell is a node. Its number and shade show how many tasks it has.'
            : 'Each cell is a task. Open one for its logs and a terminal.'}
        </small>
        <span className="row">
          {!isDense && allTasks.some(({ Role }) => Role === 'primary') && (
            <small className="key">
              <Icon name="primary" />
              Primary
            </small>
          )}
          {(isDense ? nodeTones : tones).slice(isDense || display.byState ? 0 : 1).map(([tone, label]) => (
            <small key={tone} className={`key ${tone}`}>
              <Icon name={tone} />
              {label}
            </small>
          ))}
        </span>
      </div>
      {unplaced.length > 0 && (
        <Card title="Waiting for a node" aside={count(unplaced.length, 'task')}>
          <div className="row">
            {unplaced.slice(0, MAX_CELLS).map((task) => (
              <TaskCell key={task.ID} task={task} display={display} />
            ))}
          </div>
        </Card>
      )}
      {rollouts.length > 0 && (
        <Card title="Rollouts">
          {rollouts.map((service) => (
            <RolloutProgress key={service.ID} service={service} />
          ))}
        </Card>
      )}
    </Page>
  );
}

const nodeTones: typeof tones = [
  ['busy', 'Starting tasks'],
  ['warn', 'Needs attention'],
  ['bad', 'Down'],
  ['idle', 'Drained or paused'],
];

const HeatCell = memo(
  ({ id, tone, tasks, busiest, label }: { id: string; tone: Tone; tasks: number; busiest: number; label: string }) => {
    const title = `${label}, ${count(tasks, 'task')}`;
    const share = tasks / busiest;
    const style =
      tone === 'good' && tasks > 0
        ? { background: `color-mix(in srgb, var(--fill) ${10 + 35 * share}%, var(--surface))`, color: 'var(--text)' }
        : undefined;
    return (
      <Link
        href={`/nodes/${id}`}
        className={`cell ${tone === 'good' && tasks === 0 ? 'vacant' : tone}`}
        style={style}
        title={title}
        aria-label={title}
      >
        {tone === 'good' ? tasks : <Icon name={tone} />}
      </Link>
    );
  },
);

/** `lostId` is the node whose failure the map previews, or empty. */
function NodeCard({ node, display, lostId }: { node: NodeSummary; display: Display; lostId: string }) {
  const cluster = useCluster();
  const now = useNow(1_000);
  const state = nodeState(node);
  const tasks = (cluster.tasksByNode.get(node.ID) ?? []).filter(
    (task) => !hasEnded(task) || Math.abs(now - Date.parse(task.Since)) < LINGER_MS,
  );
  return (
    <article className={`card host host-${state.tone}`} aria-label={node.Name}>
      <header>
        <div className="row spread">
          <NodeLink id={node.ID} />
          <Badge {...state} />
        </div>
        <small className="key">
          {node.ID === cluster.leader && <Icon name="leader" />}
          {roleOf(cluster, node)} · {node.Addr}
        </small>
      </header>
      <Comb tasks={tasks} display={display} />
      <footer>
        <small>{count(tasks.filter(isActive).length, 'task')}</small>
        {lostId ? <FailureMark lostId={lostId} nodeId={node.ID} /> : <HostControls name={node.Name} />}
      </footer>
    </article>
  );
}

const ROW_CELLS = 5;
const MIN_CELLS = 15;

function Comb({ tasks, display }: { tasks: readonly TaskSummary[]; display: Display }) {
  const cluster = useCluster();
  const shown = tasks.slice(0, MAX_CELLS).sort((a, b) => compare(taskName(cluster, a), taskName(cluster, b)));
  const omitted = tasks.length - shown.length;
  const size = omitted > 0 ? 0 : Math.max(MIN_CELLS, ROW_CELLS * Math.ceil(shown.length / ROW_CELLS));
  return (
    <div className="comb">
      {shown.map((task) => (
        <TaskCell key={task.ID} task={task} display={display} />
      ))}
      {omitted > 0 && <span className="cell vacant">+{omitted}</span>}
      {[...Array(size).keys()].slice(shown.length).map((position) => (
        <span key={position} className="cell vacant" />
      ))}
    </div>
  );
}

function TaskCell({ task, display: { byState, focus, positions } }: { task: TaskSummary; display: Display }) {
  const cluster = useCluster();
  const cell = useRef<HTMLAnchorElement>(null);
  const name = taskName(cluster, task);
  const active = isActive(task);
  useLayoutEffect(() => {
    if (cell.current === null || !active || matchMedia('(prefers-reduced-motion)').matches) return;
    const { left, top } = cell.current.getBoundingClientRect();
    const [from, to] = [positions.get(name), { x: left + scrollX, y: top + scrollY }];
    positions.set(name, to);
    const transform = from ? `translate(${from.x - to.x}px, ${from.y - to.y}px)` : 'scale(0)';
    cell.current.animate({ transform: [transform, 'none'] }, { duration: from ? 900 : 350, easing: 'ease-in-out' });
  }, [name, active, positions]);
  const { tone, label } = taskState(cluster, task);
  const isDimmed = focus !== undefined && focus !== task.ServiceID;
  const hasServiceColor = !byState && !isDimmed && (tone === 'good' || tone === 'busy');
  const { Name = '', Stack } = cluster.serviceById.get(task.ServiceID) ?? {};
  const short = Stack && Name.startsWith(`${Stack}_`) ? Name.slice(Stack.length + 1) : Name;
  return (
    <Link
      ref={cell}
      href={`/tasks/${task.ID}`}
      className={`cell ${isDimmed ? 'vacant' : tone}`}
      title={`${name}: ${label}`}
      style={hasServiceColor ? { background: serviceColor(cluster, task.ServiceID) } : undefined}
    >
      {short.slice(0, 5)}
      {tone === 'good' ? (
        <span>
          {task.Role === 'primary' && <Icon name="primary" />}
          {task.Slot > 0 && task.Slot}
        </span>
      ) : (
        <Icon name={tone} />
      )}
    </Link>
  );
}
