import { isOfRun } from '../../control/tasks/index.ts';
import { isDirty } from '../../control/update/index.ts';
import { type Task, taskStateOrder } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from '../http/exchange.ts';
import { allowKeys, anyValue, type Filters, labelsMatch, parseFilters } from '../http/filters.ts';
import { type ApiResponse, json, list } from '../http/response.ts';
import { type Route, route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { findObject, taskName } from './lookup.ts';
import { freshView, managerOf } from './manager-access.ts';
import { keptPorts, withKeptPorts } from './port-conflicts.ts';
import { showTask } from './representation.ts';

export function taskRoutes(ports: ApiPorts): readonly Route[] {
  return [
    route('GET /tasks', 'task', 'list', (exchange) => listTasks(ports, exchange)),
    route('GET /tasks/{id}', 'task', 'read', (exchange) => inspectTask(ports, exchange)),
  ];
}

async function listTasks(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const filters = parseFilters(exchange.query);
  const view = await freshView(ports.swarm, exchange.signal);
  const manager = managerOf(ports.swarm);
  const selection = select(view, filters);
  const kept = keptPorts(view);
  return list(selection.tasks, (task) => {
    // The view is taken anew: a long list may pause between two tasks.
    const now = manager.view();
    return selection.matches(now, task) ? showTask(now, withKeptPorts(now, task, kept), exchange.apiMinor) : undefined;
  });
}

async function inspectTask(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const view = await freshView(ports.swarm, exchange.signal);
  const task = findObject(view, 'task', exchange.param('id'));
  return json(showTask(view, withKeptPorts(view, task, keptPorts(view)), exchange.apiMinor));
}

interface Selection {
  readonly tasks: Iterable<Task>;
  readonly matches: (view: View, task: Task) => boolean;
}

const filterKeys = ['id', 'name', 'label', 'service', 'node', 'desired-state', 'runtime', '_up-to-date'];

/** Which tasks a list looks at, by the narrowest index that its filters allow, and which of them it shows. */
function select(view: View, filters: Filters): Selection {
  allowKeys(filters, ...filterKeys);
  const services = (filters.get('service') ?? []).map((id) => findObject(view, 'service', id).ID);
  const nodes = (filters.get('node') ?? []).map((id) => findObject(view, 'node', id).ID);
  const states = (filters.get('desired-state') ?? []).map(stateWord);
  const runtimes = filters.get('runtime') ?? [];
  const names = filters.get('name') ?? [];
  const wantsUpToDate = (filters.get('_up-to-date') ?? []).length > 0;
  return {
    tasks: candidates(view, services, nodes),
    matches: (now, task) =>
      (nodes.length === 0 || (task.NodeID !== undefined && nodes.includes(task.NodeID))) &&
      (states.length === 0 || states.includes(task.DesiredState)) &&
      anyValue(filters, 'id', (prefix) => task.ID.startsWith(prefix)) &&
      (names.length === 0 || startsWithAny(taskName(now, task), names)) &&
      templateMatches(now, task, filters, runtimes) &&
      (!wantsUpToDate || isUpToDate(now, task)),
  };
}

function candidates(view: View, services: readonly Task['ServiceID'][], nodes: readonly string[]): Iterable<Task> {
  if (services.length > 0) return new Set(services.flatMap((id) => [...view.tasksOfService(id)]));
  const [node, ...more] = nodes;
  if (node !== undefined && more.length === 0) return view.tasksOfNode(node as NonNullable<Task['NodeID']>); // from findObject
  return view.list('task');
}

/** Labels are the service's, as they were when the task was made. */
function templateMatches(view: View, task: Task, filters: Filters, runtimes: readonly string[]): boolean {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  const runtime = template?.Spec.Runtime ?? '';
  const word = task.Internal.Attachment !== undefined ? 'attachment' : runtime === '' ? 'container' : runtime;
  return (
    (runtimes.length === 0 ? ['container'] : runtimes).includes(word) &&
    labelsMatch(filters, 'label', template?.ServiceLabels)
  );
}

function startsWithAny(text: string, prefixes: readonly string[]): boolean {
  return prefixes.some((prefix) => text.startsWith(prefix));
}

function stateWord(value: string): string {
  const state = value.toLowerCase();
  if (!Object.hasOwn(taskStateOrder, state)) {
    throw apiError('invalid-filter-value', { key: 'desired-state', value });
  }
  return state;
}

/** Whether a task runs what its service asks for now, in a job's present run; what the CLI waits for when it says "converged". */
function isUpToDate(view: View, task: Task): boolean {
  const service = view.get('service', task.ServiceID);
  return service !== undefined && isOfRun(service, task) && !isDirty(view, service, task);
}
