import { compareStates, compareTimestamps, type Task, type TaskTemplate } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { streamContentType } from '../../http/raw-stream.ts';
import type { ApiResponse } from '../../http/response.ts';
import { type Route, unboundedRoute } from '../../http/route.ts';
import type { ApiPorts } from '../../ports.ts';
import { findObject } from '../lookup.ts';
import { managerOf } from '../manager-access.ts';
import { logFrames } from './log-frames.ts';
import { type LogRequest, parseLogRequest } from './log-options.ts';
import { mergedByTime } from './merge.ts';
import { type OpenTaskLog, type TaskLogItem, TaskStreams } from './task-streams.ts';

/** Logs of a service's tasks and of one task, framed as Docker frames them. */
export function logRoutes(ports: ApiPorts): readonly Route[] {
  return [
    unboundedRoute('GET /services/{id}/logs', 'service', 'logs', (exchange) => serviceLogs(ports, exchange)),
    unboundedRoute('GET /tasks/{id}/logs', 'task', 'logs', (exchange) => taskLogs(ports, exchange)),
  ];
}

function serviceLogs(ports: ApiPorts, exchange: Exchange): ApiResponse {
  const request = parseLogRequest(exchange.query);
  const view = managerOf(ports.swarm).view();
  const service = findObject(view, 'service', exchange.param('id'));
  const tasks = [...view.tasksOfService(service.ID)].sort(byAge);
  const isRaw = hasTerminal(view, tasks, service.Spec.TaskTemplate?.ContainerSpec?.TTY === true);
  const items = request.options.follow
    ? followService(ports, service.ID, request, exchange.signal)
    : mergedByTime(tasks.filter(hasOutput), opened(ports, request, exchange.signal), ports.clock);
  return answer(ports, items, { request, isRaw }, exchange);
}

function taskLogs(ports: ApiPorts, exchange: Exchange): ApiResponse {
  const request = parseLogRequest(exchange.query);
  const view = managerOf(ports.swarm).view();
  const task = findObject(view, 'task', exchange.param('id'));
  const isRaw = hasTerminal(view, [task], false);
  const items = mergedByTime([task], opened(ports, request, exchange.signal), ports.clock);
  const isEarly = request.options.follow && !isHeardOf(task);
  return answer(
    ports,
    isEarly ? onceHeardOf(ports, task, items, exchange.signal) : items,
    { request, isRaw },
    exchange,
  );
}

function opened({ logs }: ApiPorts, { options }: LogRequest, signal: AbortSignal): OpenTaskLog {
  return (task) => logs.taskLogs(task, options, signal);
}

function answer(
  { clock }: ApiPorts,
  items: AsyncIterable<TaskLogItem>,
  { request, isRaw }: { readonly request: LogRequest; readonly isRaw: boolean },
  exchange: Exchange,
): ApiResponse {
  return {
    kind: 'stream',
    status: 200,
    contentType: streamContentType(isRaw, exchange.apiMinor),
    chunks: logFrames(items, { request, isRaw, now: () => clock.now() }),
  };
}

/** The tasks that there are and those that come; ends when the service is gone and its last task has said its last word. */
async function* followService(
  ports: ApiPorts,
  serviceId: Task['ServiceID'],
  request: LogRequest,
  signal: AbortSignal,
): AsyncGenerator<TaskLogItem> {
  const streams = new TaskStreams(opened(ports, request, signal), signal);
  const followed = new Set<string>();
  const follow = (task: Task) => {
    if (!isHeardOf(task) || followed.has(task.ID)) return;
    followed.add(task.ID);
    streams.add(task);
  };
  const cancel = ports.swarm.watchCommits((commit) => {
    for (const change of commit.changes) {
      if (change.table === 'task' && change.after?.ServiceID === serviceId) follow(change.after);
      else if (change.table === 'task' && change.after === undefined) followed.delete(change.id);
      else if (change.table === 'service' && change.id === serviceId && change.after === undefined) streams.complete();
    }
  });
  try {
    // Listed in the turn that began to watch: no task falls between.
    for (const task of managerOf(ports.swarm).view().tasksOfService(serviceId)) follow(task);
    yield* streams.items();
  } finally {
    cancel();
  }
}

/** Whether the node of a task has told of it. Asked for output before, it would know no such task, and that would be the end of it. */
function isHeardOf({ NodeID, Status }: Task): boolean {
  return NodeID !== undefined && compareStates(Status.State, 'assigned') > 0;
}

async function* onceHeardOf(
  { swarm }: ApiPorts,
  { ID }: Task,
  items: AsyncIterable<TaskLogItem>,
  signal: AbortSignal,
): AsyncGenerator<TaskLogItem> {
  const { promise, resolve } = Promise.withResolvers<void>();
  // One that is gone is awaited no more.
  const look = (): void => {
    const task = swarm.manager()?.view().get('task', ID);
    if (signal.aborted || task === undefined || isHeardOf(task)) resolve();
  };
  const cancel = swarm.watchCommits(look);
  signal.addEventListener('abort', look, { once: true });
  // It may have come so far since the request was taken.
  look();
  await promise;
  cancel();
  yield* items;
}

/** Without follow Swarm asks only for tasks that have run. */
function hasOutput(task: Task): boolean {
  return task.NodeID !== undefined && compareStates(task.Status.State, 'running') >= 0;
}

function byAge(a: Task, b: Task): number {
  return compareTimestamps(a.CreatedAt, b.CreatedAt);
}

/** Whether the tasks write to a terminal, whose output has no frames. Some with and some without can't share one answer. */
function hasTerminal(view: View, tasks: readonly Task[], fallback: boolean): boolean {
  const kinds = new Set(tasks.map((task) => terminalOf(view.template(task.ServiceID, task.Internal.SpecVersion))));
  if (kinds.size > 1) throw apiError('logs-mixed-terminal');
  return kinds.values().next().value ?? fallback;
}

function terminalOf(template: TaskTemplate | undefined): boolean {
  return template?.Spec.ContainerSpec?.TTY === true;
}
