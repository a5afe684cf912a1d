import { wallTime } from '../../../../base/index.ts';
import { compareStates, compareTimestamps, type Task, type TaskTemplate } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { apiError } from '../../../errors.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { streamContentType } from '../../../http/raw-stream.ts';
import type { ApiResponse } from '../../../http/response.ts';
import { type Route, unboundedRoute } from '../../../http/route.ts';
import { findObject } from '../../../lookup/objects.ts';
import { requireManager } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import { logFrames } from './log-frames.ts';
import { type LogRequest, parseLogRequest } from './log-options.ts';
import { mergeByTime } from './merge.ts';
import { type OpenTaskLog, type TaskLogItem, TaskStreams } from './task-streams.ts';

/** Routes for service and task logs, which use Docker's stream framing. */
export function logRoutes(ports: ApiPorts): readonly Route[] {
  return [
    unboundedRoute('GET /services/{id}/logs', 'service', 'logs', (exchange) => serviceLogs(ports, exchange)),
    unboundedRoute('GET /tasks/{id}/logs', 'task', 'logs', (exchange) => taskLogs(ports, exchange)),
  ];
}

function serviceLogs(ports: ApiPorts, exchange: Exchange): ApiResponse {
  const request = parseLogRequest(exchange.query);
  const view = requireManager(ports.swarm).view();
  const service = findObject(view, 'service', exchange.param('id'));
  const tasks = [...view.tasksOfService(service.ID)].sort((a, b) => compareTimestamps(a.CreatedAt, b.CreatedAt));
  const isRaw = hasTerminal(view, tasks, service.Spec.TaskTemplate?.ContainerSpec?.TTY === true);
  const items = request.options.follow
    ? followService(ports, service.ID, request, exchange.signal)
    : pastLogs(ports, view, tasks.filter(hasOutput), taskLogOpener(ports, request, exchange.signal));
  return logResponse(ports, items, { request, isRaw }, exchange);
}

/**
 * Merges the logs of a service's tasks. The history outlives its nodes, so they must not fail the request: the tasks of
 * a removed node are skipped, and each down node produces one warning line.
 */
async function* pastLogs(
  ports: ApiPorts,
  view: View,
  tasks: readonly Task[],
  open: OpenTaskLog,
): AsyncGenerator<readonly TaskLogItem[]> {
  const reachable: Task[] = [];
  const warnings = new Map<string, TaskLogItem>();
  for (const task of tasks) {
    const node = view.get('node', task.NodeID ?? '');
    if (node?.Status.State === 'down')
      warnings.set(node.ID, { task, failure: `node ${node.Description?.Hostname ?? node.ID} is down` });
    else if (node !== undefined) reachable.push(task);
  }
  if (warnings.size > 0) yield [...warnings.values()];
  yield* mergeByTime(reachable, open, ports.clock);
}

function taskLogs(ports: ApiPorts, exchange: Exchange): ApiResponse {
  const request = parseLogRequest(exchange.query);
  const view = requireManager(ports.swarm).view();
  const task = findObject(view, 'task', exchange.param('id'));
  const isRaw = hasTerminal(view, [task], false);
  const items = mergeByTime([task], taskLogOpener(ports, request, exchange.signal), ports.clock);
  const mustWait = request.options.follow && !isReportedByNode(task);
  return logResponse(
    ports,
    mustWait ? afterReportedByNode(ports, task, items, exchange.signal) : items,
    { request, isRaw },
    exchange,
  );
}

function taskLogOpener({ logs }: ApiPorts, { options }: LogRequest, signal: AbortSignal): OpenTaskLog {
  return (task) => logs.taskLogs(task, options, signal);
}

function logResponse(
  { clock }: ApiPorts,
  items: AsyncIterable<readonly TaskLogItem[]>,
  { request, isRaw }: { readonly request: LogRequest; readonly isRaw: boolean },
  exchange: Exchange,
): ApiResponse {
  return {
    kind: 'stream',
    status: 200,
    contentType: streamContentType(isRaw, exchange.apiMinor),
    chunks: logFrames(items, { request, isRaw, now: () => wallTime(clock) }),
  };
}

/** Follows a service's current and future tasks, until the service is removed and all task streams have closed. */
async function* followService(
  ports: ApiPorts,
  serviceId: Task['ServiceID'],
  request: LogRequest,
  signal: AbortSignal,
): AsyncGenerator<readonly TaskLogItem[]> {
  const streams = new TaskStreams(taskLogOpener(ports, request, signal), signal);
  const followed = new Set<string>();
  const follow = (task: Task) => {
    if (!isReportedByNode(task) || followed.has(task.ID)) return;
    // The logs of a removed node are permanently lost.
    if (
      ports.swarm
        .manager()
        ?.view()
        .get('node', task.NodeID ?? '') === undefined
    )
      return;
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
    // List the tasks in the same tick that starts the watch, so that none is missed.
    for (const task of requireManager(ports.swarm).view().tasksOfService(serviceId)) follow(task);
    yield* streams.items();
  } finally {
    cancel();
  }
}

/** Reports whether the task's node has sent a status for it. Before that, the node would reject a log request. */
function isReportedByNode({ NodeID, Status }: Task): boolean {
  return NodeID !== undefined && compareStates(Status.State, 'assigned') > 0;
}

async function* afterReportedByNode(
  { swarm }: ApiPorts,
  { ID }: Task,
  items: AsyncIterable<readonly TaskLogItem[]>,
  signal: AbortSignal,
): AsyncGenerator<readonly TaskLogItem[]> {
  const { promise, resolve } = Promise.withResolvers<void>();
  // Also stop waiting if the task has been deleted.
  const check = (): void => {
    const task = swarm.manager()?.view().get('task', ID);
    if (signal.aborted || task === undefined || isReportedByNode(task)) resolve();
  };
  const cancel = swarm.watchCommits(check);
  signal.addEventListener('abort', check, { once: true });
  // The node may have reported the task since the request arrived.
  check();
  await promise;
  cancel();
  yield* items;
}

/** Without `follow`, Swarm requests logs only for tasks that have run. The log of a probed task tells why it is not ready. */
function hasOutput({ NodeID, Status }: Task): boolean {
  return NodeID !== undefined && (compareStates(Status.State, 'running') >= 0 || Status.Probes !== undefined);
}

/** Reports whether the tasks use a TTY. Throws if only some do, because a response cannot mix raw and framed output. */
function hasTerminal(view: View, tasks: readonly Task[], fallback: boolean): boolean {
  const kinds = new Set(tasks.map((task) => usesTerminal(view.template(task.ServiceID, task.Internal.SpecVersion))));
  if (kinds.size > 1) throw apiError('logs-mixed-terminal');
  return kinds.values().next().value ?? fallback;
}

function usesTerminal(template: TaskTemplate | undefined): boolean {
  return template?.Spec.ContainerSpec?.TTY === true;
}
