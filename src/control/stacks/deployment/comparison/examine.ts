/** Finds out from the nodes how some services behave now. The same code examines a release before and after a deployment. */
import { messageOf } from '../../../../base/index.ts';
import {
  databaseOf,
  type EntryPoint,
  isIngressNode,
  type NodeExamination,
  type NodeId,
  type NodeQuery,
  nameOf,
  type RequestHistory,
  type Service,
  type ServiceId,
  type ServiceSpec,
  type SiteResponse,
  type Task,
  type TaskExamination,
  type TaskId,
  type TaskQuery,
  usesHostNetwork,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { isKnownReady, isLive, newestOf, roleOf } from '../../../replicas/tasks/index.ts';
import { nameOfSpec } from '../revisions/lookup.ts';

/** At most this many proxies are asked for their requests. They are a large enough sample of the visitors. */
const MAX_PROXIES = 32;

const POSTGRESQL_PORT = 5432;
const MYSQL_PORT = 3306;

/** Sends a query to a node. It rejects within a bounded time if the node does not respond. */
export type ExamineNode = (nodeId: NodeId, query: NodeQuery, signal: AbortSignal) => Promise<NodeExamination>;

/** A service to examine. */
export interface Subject {
  readonly service: Service;
  readonly entryPoints: readonly EntryPoint[];
  /** The task that stands for all. The default is the newest ready one. */
  readonly task?: Task;
  readonly includesReadiness?: true;
}

/** What to ask the nodes. It is plain data, so that a leader job can notice when it changes. */
export interface ExaminationPlan {
  readonly services: ReadonlyArray<{
    readonly name: string;
    readonly id: ServiceId;
    readonly entryPoints: readonly EntryPoint[];
    /** One task, which stands for all. It is absent if the service has none. */
    readonly task: { readonly nodeId: NodeId; readonly query: TaskQuery } | undefined;
  }>;
  readonly proxies: ReadonlyArray<{ readonly id: NodeId; readonly name: string }>;
  /** How long a task may take to respond to a request, in milliseconds. */
  readonly timeoutMs: number;
}

export interface EntryPointExamination {
  readonly entryPoint: EntryPoint;
  /** The response to the entry point's request. It is absent if none was sent. */
  readonly response: SiteResponse | undefined;
  /** Whether the task listens on the target of a published port. It is absent for a route, and without a task. */
  readonly isListening: boolean | undefined;
  /** Whether it listens there only on a single address, which the published port does not lead to. */
  readonly isOnOneAddress: boolean;
  /** The visitors' requests for a route at all proxies. */
  readonly requests: readonly RequestHistory[];
}

export interface ServiceExamination {
  /** It is absent if the service has no ready task, or if that task could not be examined. */
  readonly task:
    | (Pick<TaskExamination, 'hasHealthCheck' | 'isListening' | 'openPorts' | 'readinessStatus'> & {
        readonly id: TaskId;
      })
    | undefined;
  readonly entryPoints: readonly EntryPointExamination[];
  /** What could not be examined, and why. */
  readonly gaps: readonly string[];
}

/** The examined services, by name. */
export type Examinations = ReadonlyMap<string, ServiceExamination>;

/** Returns the usual port of a recognized database. Its health check runs inside the container, and cannot show that others reach it. */
export function databasePortOf(spec: ServiceSpec): number | undefined {
  const database = databaseOf(spec);
  if (database === undefined || usesHostNetwork(spec)) return undefined;
  return database.name === 'PostgreSQL' ? POSTGRESQL_PORT : MYSQL_PORT;
}

/** Returns the tasks of any version that get a service's traffic. */
export function servingTasks(view: View, service: Service): Task[] {
  return [...view.tasksOfService(service.ID)].filter(
    (task) => isLive(task) && isKnownReady(view, task) && roleOf(view, task) !== 'standby',
  );
}

export function planExamination(view: View, subjects: readonly Subject[], timeoutMs: number): ExaminationPlan {
  const services = subjects.map(({ service, entryPoints, task: chosen, includesReadiness }) => {
    const { ID: taskId, NodeID: nodeId } = chosen ?? newestOf(servingTasks(view, service)) ?? {};
    const requests = entryPoints.flatMap(({ request }) => request ?? []);
    const targets = entryPoints.filter(({ route }) => route === undefined).map(({ port }) => port);
    const publishedPorts = [...new Set([...targets, databasePortOf(service.Spec)])].filter(
      (port) => port !== undefined,
    );
    const query = { requests, publishedPorts, ...(includesReadiness && { includesReadiness }) };
    const task = taskId && nodeId ? { nodeId, query: { taskId, ...query } } : undefined;
    return { name: nameOfSpec(service.Spec), id: service.ID, entryPoints, task };
  });
  return { services, proxies: subjects.some(hasRoutes) ? runningProxies(view) : [], timeoutMs };
}

function hasRoutes({ entryPoints }: Pick<Subject, 'entryPoints'>): boolean {
  return entryPoints.some(({ route }) => route !== undefined);
}

function runningProxies(view: View): ExaminationPlan['proxies'] {
  const settings = view.cluster()?.Spec;
  const nodes = [...view.list('node')].filter(
    (node) =>
      node.Status.State === 'ready' && node.Description?.Internal?.Proxy !== undefined && isIngressNode(settings, node),
  );
  return nodes.slice(0, MAX_PROXIES).map((node) => ({ id: node.ID, name: nameOf('node', node) }));
}

/** Returns the one query that each node gets. */
export function queriesOf({ services, proxies, timeoutMs }: ExaminationPlan): ReadonlyMap<NodeId, NodeQuery> {
  const tasksByNode = Map.groupBy(
    services.flatMap(({ task }) => task ?? []),
    ({ nodeId }) => nodeId,
  );
  const proxyIds = new Set(proxies.map(({ id }) => id));
  const routed = services.filter(hasRoutes).map(({ id }) => id);
  const queryOf = (nodeId: NodeId): NodeQuery => ({
    tasks: (tasksByNode.get(nodeId) ?? []).map(({ query }) => query),
    timeoutMs,
    trafficOf: proxyIds.has(nodeId) ? routed : [],
  });
  return new Map([...new Set([...tasksByNode.keys(), ...proxyIds])].map((nodeId) => [nodeId, queryOf(nodeId)]));
}

/** Queries all nodes of a plan at the same time. A node that does not respond is a gap in the result, and no error. */
export async function examineServices(
  plan: ExaminationPlan,
  examineNode: ExamineNode,
  signal: AbortSignal,
): Promise<Examinations> {
  const calls = Array.from(queriesOf(plan), async ([nodeId, query]) => {
    const response = await examineNode(nodeId, query, signal).catch(messageOf);
    return [nodeId, response] as const;
  });
  const responses = new Map(await Promise.all(calls));
  signal.throwIfAborted();
  return combineResponses(plan, responses);
}

/**
 * Sorts the responses of the nodes by service.
 *
 * @param responses The response to each query of `queriesOf`, or the reason why there is none.
 */
export function combineResponses(
  plan: ExaminationPlan,
  responses: ReadonlyMap<NodeId, NodeExamination | string>,
): Examinations {
  const tasks = new Map<TaskId, TaskExamination | string | undefined>();
  for (const [nodeId, query] of queriesOf(plan)) {
    const response = responses.get(nodeId);
    for (const [index, { taskId }] of query.tasks.entries())
      tasks.set(taskId, typeof response === 'object' ? response.tasks[index] : response);
  }
  const ofProxies = plan.proxies.map(({ id, name }) => ({ name, response: responses.get(id) }));
  const traffic = ofProxies.flatMap(({ response }) => (typeof response === 'object' ? response.traffic : []));
  const proxyGaps = ofProxies.flatMap(({ name, response }) =>
    typeof response === 'string' ? `cannot read the requests of the proxy on ${name}: ${response}` : [],
  );

  const examine = ({ id, entryPoints, task }: ExaminationPlan['services'][number]): ServiceExamination => {
    const result = task && tasks.get(task.query.taskId);
    const examined = typeof result === 'object' ? result : undefined;
    const requested = entryPoints.filter(({ request }) => request !== undefined);
    const examineEntryPoint = (entryPoint: EntryPoint): EntryPointExamination => {
      const { route, port } = entryPoint;
      const ofRoute = traffic.filter((each) => each.serviceId === id && each.route === route?.Name);
      return {
        entryPoint,
        response: examined?.responses[requested.indexOf(entryPoint)],
        isListening: route === undefined ? examined?.openPorts.includes(port) : undefined,
        isOnOneAddress: route === undefined && examined?.singleAddressPorts.includes(port) === true,
        requests: mergeHistories(ofRoute.flatMap(({ requests }) => requests)),
      };
    };
    const taskGaps = typeof result === 'string' ? [`cannot examine its task: ${result}`] : [];
    return {
      task: task && examined && { ...examined, id: task.query.taskId },
      entryPoints: entryPoints.map(examineEntryPoint),
      gaps: [...taskGaps, ...(hasRoutes({ entryPoints }) ? proxyGaps : [])],
    };
  };
  return new Map(plan.services.map((service) => [service.name, examine(service)]));
}

/** Combines the histories that several proxies have for the same request. */
function mergeHistories(histories: readonly RequestHistory[]): RequestHistory[] {
  return Array.from(
    Map.groupBy(histories, ({ key }) => key),
    ([key, same]) => ({
      key,
      successAgesMs: same.flatMap(({ successAgesMs }) => successAgesMs),
      errorAgesMs: same.flatMap(({ errorAgesMs }) => errorAgesMs),
      missAgesMs: same.flatMap(({ missAgesMs }) => missAgesMs),
      isUnavailable: same.some(({ isUnavailable }) => isUnavailable),
    }),
  );
}
