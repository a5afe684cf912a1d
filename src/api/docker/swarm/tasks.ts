import { visibleView } from '../../../control/index.ts';
import { isInCurrentIteration, isLive, isOutdated, mayRunGlobal } from '../../../control/replicas/tasks/index.ts';
import { type NodeId, type ServiceId, serviceModeKind, type Task, taskStateOrder } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { allowKeys, anyValue, type Filters, labelsMatch, parseFilters } from '../../http/filters.ts';
import { type ApiResponse, json, list } from '../../http/response.ts';
import { type Route, route } from '../../http/route.ts';
import { findObject, taskName } from '../../lookup/objects.ts';
import { consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { findPortConflicts, withPortConflicts } from './port-conflicts.ts';
import { toApiTask } from './representation.ts';

export function taskRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /tasks', 'task', 'list', (exchange) => listTasks(ports, exchange)),
    route('GET /tasks/{id}', 'task', 'read', (exchange) => inspectTask(ports, exchange)),
  ];
}

async function listTasks(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const filters = parseFilters(exchange.query);
  const view = await consistentView(ports.swarm, exchange.signal);
  const manager = requireManager(ports.swarm);
  const selection = selectTasks(visibleView(view, exchange.identity?.permissions), filters);
  const conflicts = findPortConflicts(view);
  return list(selection.tasks, (task) => {
    // Get a new view for each task, because a long list may yield to other work between items.
    const currentView = manager.view();
    return selection.matches(currentView, task)
      ? toApiTask(currentView, withPortConflicts(currentView, task, conflicts), exchange.apiMinor)
      : undefined;
  });
}

async function inspectTask(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const view = await consistentView(ports.swarm, exchange.signal);
  const task = findObject(view, 'task', exchange.param('id'));
  return json(toApiTask(view, withPortConflicts(view, task, findPortConflicts(view)), exchange.apiMinor));
}

interface Selection {
  readonly tasks: Iterable<Task>;
  readonly matches: (view: View, task: Task) => boolean;
}

const filterKeys = ['id', 'name', 'label', 'service', 'node', 'desired-state', 'runtime', '_up-to-date'];

/** Returns the candidate tasks from the narrowest applicable index, and a predicate for the remaining filters. */
export function selectTasks(view: View, filters: Filters): Selection {
  allowKeys(filters, ...filterKeys);
  const services = new Set((filters.get('service') ?? []).map((id) => findObject(view, 'service', id).ID));
  const nodes = new Set((filters.get('node') ?? []).map((id) => findObject(view, 'node', id).ID));
  const states = (filters.get('desired-state') ?? []).map(parseTaskState);
  const runtimes = filters.get('runtime') ?? [];
  const wantsUpToDate = (filters.get('_up-to-date') ?? []).length > 0;
  return {
    tasks: candidates(view, filters, services, nodes),
    matches: (currentView, task) =>
      (services.size === 0 || services.has(task.ServiceID)) &&
      (states.length === 0 || states.includes(task.DesiredState)) &&
      anyValue(filters, 'id', (prefix) => task.ID.startsWith(prefix)) &&
      (!filters.has('name') || hasNamePrefix(filters, taskName(currentView, task))) &&
      templateMatches(currentView, task, filters, runtimes) &&
      (!wantsUpToDate || countsTowardConvergence(currentView, task)),
  };
}

/** The result satisfies the node filter. */
function* candidates(
  view: View,
  filters: Filters,
  services: ReadonlySet<ServiceId>,
  nodes: ReadonlySet<NodeId>,
): Iterable<Task> {
  const prefixes = filters.get('id') ?? [];
  if (nodes.size > 0) for (const id of nodes) yield* view.tasksOfNode(id);
  else if (services.size > 0) for (const id of services) yield* view.tasksOfService(id);
  else if (prefixes.length > 0) yield* new Set(prefixes.flatMap((prefix) => view.byIdPrefix('task', prefix)));
  else if ((filters.get('label') ?? []).length > 0)
    for (const id of servicesWithLabels(view, filters)) yield* view.tasksOfService(id);
  else yield* view.list('task');
}

/** Returns the services that have had the labels at some version. `docker stack ps` selects tasks by label. */
function servicesWithLabels(view: View, filters: Filters): ReadonlySet<ServiceId> {
  const ids = new Set<ServiceId>();
  for (const { ServiceID, ServiceLabels } of view.list('template'))
    if (ServiceLabels !== undefined && labelsMatch(filters, 'label', ServiceLabels)) ids.add(ServiceID);
  return ids;
}

/** Applies the runtime and label filters. The labels are those that the service had when the task was created. */
function templateMatches(view: View, task: Task, filters: Filters, runtimes: readonly string[]): boolean {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  const runtime = template?.Spec.Runtime ?? '';
  const runtimeName = task.Internal.Attachment !== undefined ? 'attachment' : runtime === '' ? 'container' : runtime;
  return (
    (runtimes.length === 0 ? ['container'] : runtimes).includes(runtimeName) &&
    labelsMatch(filters, 'label', template?.ServiceLabels)
  );
}

function parseTaskState(value: string): string {
  const state = value.toLowerCase();
  if (!Object.hasOwn(taskStateOrder, state)) {
    throw apiError('invalid-filter-value', { key: 'desired-state', value });
  }
  return state;
}

/**
 * Implements the `_up-to-date` filter, which the Docker CLI uses to decide that a service has converged. It selects the
 * tasks that match their service's current spec and, for a job, the current iteration.
 *
 * For a global service, the CLI waits for a running task on every node that appears in the result. The filter therefore
 * omits stopped tasks that will not be replaced because of their node. In Swarm, the CLI waits for them indefinitely.
 */
export function countsTowardConvergence(view: View, task: Task): boolean {
  const service = view.get('service', task.ServiceID);
  if (service === undefined || !isInCurrentIteration(service, task) || isOutdated(view, service, task)) return false;
  if (serviceModeKind(service.Spec) !== 'global' || isLive(task)) return true;
  return mayRunGlobal(service, view.get('node', task.NodeID ?? ''));
}

function hasNamePrefix(filters: Filters, name: string): boolean {
  return anyValue(filters, 'name', (prefix) => name.startsWith(prefix));
}
