import { hasHiddenContainers, visibleView } from '../../control/index.ts';
import { type NodeId, TASK_ID_LABEL, type Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { apiError } from '../errors.ts';
import type { Exchange } from '../http/exchange.ts';
import type { RouteInfo } from '../http/route-info.ts';
import type { ApiPorts } from '../ports.ts';
import { findByAlias } from './container-alias.ts';
import { type ExecPorts, ExecRegistry } from './execs.ts';
import type { ContainerLocation } from './location.ts';
import { taskName } from './objects.ts';
import { findTask } from './task-names.ts';

/** An ID prefix that is shorter than those that `docker ps` prints. */
const SHORT_ID = /^[0-9a-f]{1,11}$/;

/** Returns what the `id` parameter of a route names, or `undefined` if the route is not about one container. */
export function subjectOf({ path }: RouteInfo): 'container' | 'exec' | undefined {
  if (path.startsWith('/exec/{id}')) return 'exec';
  return path.includes('/containers/{id}') ? 'container' : undefined;
}

/** Finds the container, task and node of requests for a container or an exec instance on a manager. */
export class ContainerLocator {
  readonly execs: ExecRegistry;
  readonly #ports: Pick<ApiPorts, 'swarm' | 'containers'>;
  readonly #located = new WeakMap<Exchange, Promise<ContainerLocation | undefined>>();

  constructor(ports: ExecPorts & Pick<ApiPorts, 'containers'>) {
    this.execs = new ExecRegistry(ports);
    this.#ports = ports;
  }

  /**
   * Locates the container of a request. Only an unknown exec instance needs other nodes. The result is cached for the
   * request, so middleware that calls this sees the task that the handler then acts on.
   *
   * Resolves with `undefined` if the container or exec instance is unknown, if this node is not a manager, or if another
   * node has forwarded the request. The local engine handles such a request as it is. A worker locates only a `container_name`.
   *
   * @throws {RucheError} The errors of `findTask`, or the engine's error if it cannot look for a local container.
   */
  locate(exchange: Exchange): Promise<ContainerLocation | undefined> {
    const location =
      this.#located.get(exchange) ??
      this.#find(exchange).then((found) => {
        exchange.subject = found?.subject;
        return found;
      });
    this.#located.set(exchange, location);
    return location;
  }

  async #find(exchange: Exchange): Promise<ContainerLocation | undefined> {
    const { swarm, containers } = this.#ports;
    const kind = subjectOf(exchange.route);
    const requested = exchange.param('id');
    if (kind === undefined || containers === undefined || exchange.caller.kind === 'node') return undefined;
    if (kind === 'exec') return this.execs.locate(requested, exchange.signal);
    // The name is meant for programs on this node's socket. A user could not tell which node's containers it refers to.
    const aliased =
      exchange.identity === undefined ? await findByAlias(containers, requested, exchange.signal) : undefined;
    const reference = aliased?.id ?? requested;
    const manager = swarm.manager();
    const membership = swarm.membership();
    if (manager === undefined || membership.kind !== 'active')
      return aliased && { container: aliased.id, subject: aliased, remoteNode: undefined, task: undefined };

    const permissions = exchange.identity?.permissions;
    const isLimited = hasHiddenContainers(permissions);
    const currentView = () => (isLimited ? visibleView(manager.view(), permissions) : manager.view());
    // The engine would match a short ID prefix against hidden containers too.
    const isShortId = isLimited && SHORT_ID.test(reference);
    const localReference = isShortId ? completeId(currentView(), membership.nodeId, reference) : reference;
    const local = localReference === undefined ? undefined : await containers.inspect(localReference, exchange.signal);
    // There is no read barrier, because tasks must stay reachable while the cluster has no leader.
    const view = currentView();
    if (local !== undefined) {
      // Any container can have the label, for example from its image, but only one can have the task's name.
      const labeled = view.get('task', local.Config.Labels?.[TASK_ID_LABEL] ?? '');
      const isTask = labeled?.NodeID === membership.nodeId && local.Name === `/${taskName(view, labeled)}`;
      // A user's request must reach the container that was authorized, even if the name is reused in the meantime.
      const container = exchange.identity === undefined ? reference : local.Id;
      const subject = { id: local.Id, name: local.Name.slice(1) };
      if (isTask || !isLimited)
        return { container, subject, remoteNode: undefined, task: isTask ? identify(labeled) : undefined };
    }
    return locateTask(view, reference, membership.nodeId);
  }
}

function locateTask(view: View, reference: string, ownId: NodeId): ContainerLocation | undefined {
  const task = findTask(view, reference);
  if (task === undefined) return undefined;
  return {
    container: task.Status.ContainerStatus?.ContainerID || taskName(view, task),
    subject: { id: task.Status.ContainerStatus?.ContainerID || undefined, name: taskName(view, task) },
    remoteNode: task.NodeID === ownId ? undefined : task.NodeID,
    task: identify(task),
  };
}

/** Returns the container ID of the only task on a node whose ID starts with `prefix`. */
function completeId(view: View, nodeId: NodeId, prefix: string): string | undefined {
  const ids = Array.from(view.tasksOfNode(nodeId), ({ Status }) => Status.ContainerStatus?.ContainerID ?? '');
  const [id, ...others] = ids.filter((candidate) => candidate.startsWith(prefix));
  if (others.length === 0) return id;
  throw apiError('not-a-container', { reference: prefix, hint: 'several tasks match this ID; use a task name' });
}

const identify = ({ ID, ServiceID }: Task) => ({ id: ID, serviceId: ServiceID });
