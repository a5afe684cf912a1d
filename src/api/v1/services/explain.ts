import { messageOf, withTimeout } from '../../../base/index.ts';
import type { Explanation, Problem } from '../../../contract/index.ts';
import { findLastKill } from '../../../control/replicas/state/index.ts';
import { isLive, needsPrimary } from '../../../control/replicas/tasks/index.ts';
import { describeProbes, type Task, userNamespaceHint } from '../../../model/index.ts';
import {
  budgetProblems,
  describeImage,
  explainUserNamespace,
  imageProblems,
  primaryProblems,
  serviceProblems,
  summarizeService,
  summarizeTask,
  taskProblems,
} from '../../../status/index.ts';
import type { View } from '../../../store/index.ts';
import { json } from '../../http/response.ts';
import { findNewestTask } from '../../lookup/find-task.ts';
import { findObject } from '../../lookup/objects.ts';
import { consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

const MAX_PROBLEMS = 10;
const LOG_LINES = 10;
const MAX_LINE_BYTES = 1_000;
const LOG_TIMEOUT_MS = 3_000;

export function explainHandlers(ports: ApiPorts) {
  const now = () => requireManager(ports.swarm).storeNow();
  return {
    'GET /services/{id}/explanation': async (exchange) => {
      const view = await consistentView(ports.swarm, exchange.signal);
      const service = findObject(view, 'service', exchange.param('id'));
      const Service = summarizeService(view, service);
      const problems = [
        ...primaryProblems(view, service),
        ...budgetProblems(Service),
        ...serviceProblems(view, service, now()),
        ...imageProblems(view, service),
      ];
      const tasks = [...view.tasksOfService(service.ID)].filter(isLive);
      const UserNamespace = explainUserNamespace(view, service, tasks);
      const kill = findLastKill(view, service);
      return json({
        Service,
        ...(kill && { LastKill: kill.description }),
        ...(UserNamespace && { UserNamespace }),
        ...(needsPrimary(service) && { Members: describeMembers(view, tasks) }),
        ...(service.Internal.Image && { Image: describeImage(service, service.Internal.Image) }),
        ...probeResults(tasks.filter((task) => !isOnDownNode(view, task))),
        ...(await withLogs(ports, view, problems, exchange.signal)),
      });
    },
    'GET /tasks/{id}/explanation': async (exchange) => {
      const view = await consistentView(ports.swarm, exchange.signal);
      const task = findNewestTask(view, exchange.param('id'));
      const Task = summarizeTask(view, task);
      return json({
        Task,
        ...probeResults([task]),
        ...(await withLogs(ports, view, taskProblems(view, task, now()), exchange.signal)),
      });
    },
  } satisfies Handlers;
}

function describeMembers(view: View, tasks: readonly Task[]): NonNullable<Explanation['Members']> {
  return tasks
    .toSorted((a, b) => a.Slot - b.Slot)
    .map((task) => {
      const node = view.get('node', task.NodeID ?? '');
      const name = node?.Description?.Hostname ?? '';
      return { Task: summarizeTask(view, task), Node: name, IsNodeDown: isOnDownNode(view, task) };
    });
}

/** The last report of such a task may be out of date. */
function isOnDownNode(view: View, { NodeID }: Task): boolean {
  return view.get('node', NodeID ?? '')?.Status.State === 'down';
}

/** Counts the tasks by the last reported result of each probe. The most common results come first. */
function probeResults(tasks: readonly Task[]): Pick<Explanation, 'Probes'> {
  const results = tasks.flatMap(({ Status }) => describeProbes(Status));
  if (results.length === 0) return {};
  const counts = Array.from(
    Map.groupBy(results, (result) => result),
    ([Result, { length }]) => ({ Result, Count: length }),
  );
  return { Probes: counts.sort((a, b) => b.Count - a.Count).slice(0, MAX_PROBLEMS) };
}

async function withLogs(
  ports: ApiPorts,
  view: View,
  problems: readonly Problem[],
  signal: AbortSignal,
): Promise<Explanation> {
  const timeout = { what: 'reading the log', timeoutMs: LOG_TIMEOUT_MS, signal };
  const listed = problems.slice(0, MAX_PROBLEMS).map(async (problem): Promise<Problem> => {
    const task = view.get('task', problem.Task?.ID ?? '');
    if (task === undefined || !['crash', 'health', 'probe', 'exited'].includes(problem.Reason)) return problem;
    try {
      const Logs = await withTimeout(ports.clock, timeout, (inner) => lastLines(ports, task, inner));
      const container = view.template(task.ServiceID, task.Internal.SpecVersion)?.Spec.ContainerSpec;
      const Hint = container?.UserNamespace === 'private' && userNamespaceHint([problem.Message, ...Logs]);
      return { ...problem, Logs, ...(Hint && { Hint }) };
    } catch (error) {
      return { ...problem, LogsError: messageOf(error) };
    }
  });
  return { Problems: await Promise.all(listed), OmittedProblems: problems.length - listed.length };
}

async function lastLines({ logs }: ApiPorts, task: Task, signal: AbortSignal): Promise<string[]> {
  let lines: string[] = [];
  for await (const batch of logs.taskLogs(
    task,
    { stdout: true, stderr: true, follow: false, tail: LOG_LINES },
    signal,
  )) {
    const texts = batch.map(({ bytes }) => Buffer.from(bytes.subarray(0, MAX_LINE_BYTES)).toString().trimEnd());
    lines = [...lines, ...texts].slice(-LOG_LINES);
  }
  return lines;
}
