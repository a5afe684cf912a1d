import type { FeedObject } from '../../../contract/index.ts';
import { nameOf } from '../../shared/inventory.ts';
import { formatAge, type Style } from '../../shared/output.ts';
import type { ClusterState, Usage } from './cluster.ts';

export const orders = ['name', 'CPU', 'memory'] as const;

export const headings = {
  service: ['NAME', 'REPLICAS', 'CPU', 'MEMORY', 'UPDATE', 'PORTS', 'IMAGE'],
  node: ['NAME', 'STATE', 'CPU', 'MEMORY', 'DISK', 'ROLE', 'ADDRESS'],
  task: ['NAME', 'STATE', 'CPU', 'MEMORY', 'NODE', 'SINCE', 'ERROR'],
} as const;

export interface TableView {
  readonly kind: keyof typeof headings;
  /** The node or service whose tasks are listed. */
  readonly parent?: FeedObject;
  filter: string;
  order: (typeof orders)[number];
  showsHistory: boolean;
  /** The selection follows its object when the rows move. */
  selectedId?: string | undefined;
  /** The index of the selected row, and of the first row on the screen. */
  cursor: number;
  top: number;
}

export interface Row {
  readonly object: FeedObject;
  readonly cells: readonly string[];
  readonly style: Style | undefined;
}

export function createTable(kind: TableView['kind'], parent?: FeedObject): TableView {
  return { kind, ...(parent && { parent }), filter: '', order: 'name', showsHistory: false, cursor: 0, top: 0 };
}

/** Returns the filtered and sorted rows of a table. `now` is in milliseconds since the epoch. */
export function rowsOf(state: ClusterState, view: TableView, now: number): Row[] {
  const { compare } = new Intl.Collator('en', { numeric: true });
  const field = view.order === 'CPU' ? 'NanoCPUs' : 'MemoryBytes';
  const load = ({ object }: Row) => (view.order === 'name' ? 0 : (state.usage.get(object.ID)?.[field] ?? -1));
  const created = ({ object }: Row) => (object.Kind === 'task' ? Date.parse(object.CreatedAt) : 0);
  return [...state.objects.values()]
    .filter((object) => isListed(object, view))
    .map((object) => rowOf(state, object, now))
    .filter(({ cells }) => matches(cells.join(' '), view.filter))
    .sort((a, b) => load(b) - load(a) || compare(a.cells[0] ?? '', b.cells[0] ?? '') || created(b) - created(a));
}

/** Reports whether the text contains every word of the filter, in any case. */
export function matches(text: string, filter: string): boolean {
  return filter.split(' ').every((word) => text.toLowerCase().includes(word.toLowerCase()));
}

function isListed(object: FeedObject, { kind, parent, showsHistory }: TableView): boolean {
  if (object.Kind !== 'task' || kind !== 'task') return object.Kind === kind;
  if (parent !== undefined && object.ServiceID !== parent.ID && object.NodeID !== parent.ID) return false;
  return showsHistory || !['shutdown', 'remove'].includes(object.DesiredState);
}

const MAX_SHOWN_PORTS = 3;

function formatPorts(ports: Extract<FeedObject, { Kind: 'service' }>['Ports']): string {
  const shown = ports.slice(0, MAX_SHOWN_PORTS).map((port) => `${port.PublishedPort}:${port.TargetPort}`);
  if (ports.length > MAX_SHOWN_PORTS) shown.push('...');
  return shown.join(',');
}

function rowOf(state: ClusterState, object: FeedObject, now: number): Row {
  const usage = state.usage.get(object.ID);
  const row = (style: Style | undefined, ...cells: string[]) => ({
    object,
    style,
    cells: [nameOf(state, object.ID), ...cells],
  });
  if (object.Kind === 'service') {
    const { RunningTasks, DesiredTasks, CompletedTasks, Mode, Rollout, Ports, Image } = object;
    const isJob = Mode.endsWith('job');
    const jobResult = object.Skipped ? 'not rerun' : `${CompletedTasks} done`;
    const lacksTasks = !isJob && RunningTasks - (object.UnreadyTasks ?? 0) < DesiredTasks;
    return row(
      lacksTasks || Rollout?.State.endsWith('paused') ? 'yellow' : undefined,
      isJob ? `${RunningTasks} (${jobResult})` : `${RunningTasks}/${DesiredTasks}`,
      ...usageCells(usage),
      Rollout?.State.replace('_', ' ') ?? '',
      formatPorts(Ports),
      Image.replace(/@.*/, ''),
    );
  }
  if (object.Kind === 'node') {
    const { ID, State, Availability, Role, Addr } = object;
    return row(
      State === 'ready' ? undefined : 'red',
      Availability === 'active' ? State : `${State}, ${Availability}`,
      percent(usage?.NanoCPUs, usage?.TotalNanoCPUs),
      percent(usage?.MemoryBytes, usage?.TotalMemoryBytes),
      percent(usage?.DiskBytes, usage?.TotalDiskBytes),
      ID === state.leader ? 'leader' : Role,
      Addr,
    );
  }
  if (object.Kind !== 'task') return row(undefined);
  const isRunning = object.State === 'running';
  return row(
    object.Error === undefined ? (isRunning ? undefined : 'dim') : 'red',
    object.State,
    ...usageCells(isRunning ? usage : undefined),
    nameOf(state, object.NodeID),
    formatAge(Math.max(0, now - Date.parse(object.Since)) / 1000),
    object.Error ?? '',
  );
}

/** As in `docker stats`, one busy core is 100%. */
function usageCells(usage: Usage | undefined): string[] {
  if (usage === undefined) return ['-', '-'];
  const mebibytes = usage.MemoryBytes / 2 ** 20;
  return [
    percent(usage.NanoCPUs, 1e9),
    mebibytes < 1000 ? `${mebibytes.toFixed(1)} MiB` : `${(mebibytes / 1024).toFixed(1)} GiB`,
  ];
}

function percent(used = 0, total = 0): string {
  return total === 0 ? '-' : `${((100 * used) / total).toFixed(1)}%`;
}
