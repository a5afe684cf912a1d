/** The read-only socket of services with the label `ruche.api.role=viewer`. It serves only what service discovery needs. */
import { addAbortSignal } from 'node:stream';
import { messageOf, withTimeout } from '../../base/index.ts';
import {
  hasViewerSocket,
  isTerminal,
  type NodeId,
  type ServiceSpec,
  type Task,
  type TaskSpec,
} from '../../model/index.ts';
import { accessError, denied } from '../http/errors.ts';
import type { Exchange } from '../http/exchange.ts';
import { cancelWhenStopping } from '../http/pipeline.ts';
import type { ApiResponse } from '../http/response.ts';
import { send } from '../http/tunnel-request.ts';
import { tryCatchUp } from '../manager/manager-access.ts';
import type { ApiEvent, ApiPorts, TunnelsPort } from '../ports.ts';
import { applyFilter, type Filter, redact } from './filters.ts';
import { withoutFreeTextLabels } from './viewer-redaction.ts';

/** A worker tries the next manager if the response has not started after this time. */
const ATTEMPT_TIMEOUT_MS = 5_000;

const pick = (object: object, ...names: string[]) =>
  Object.fromEntries(Object.entries(object).filter(([name]) => names.includes(name)));

/** Commands, environment variables, health checks, mounts and log options can all contain passwords. */
const taskSpec = ({ ContainerSpec, ...spec }: TaskSpec = {}) => ({
  ...pick(spec, 'Networks', 'Placement', 'Resources', 'Runtime'),
  ...(ContainerSpec && { ContainerSpec: pick(ContainerSpec, 'Image', 'Labels', 'Hostname') }),
});
const service = ({ Spec, PreviousSpec: _, ...rest }: { Spec: ServiceSpec; PreviousSpec?: ServiceSpec }) => ({
  ...rest,
  Spec: { ...Spec, TaskTemplate: taskSpec(Spec.TaskTemplate) },
});
/** The messages of a task can quote its command and the output of its health check. */
const task = ({ Spec, Status, ...rest }: { Spec: TaskSpec; Status: Task['Status'] }) => ({
  ...rest,
  Spec: taskSpec(Spec),
  Status: pick(Status, 'Timestamp', 'State', 'ContainerStatus', 'PortStatus'),
});
const network = (document: { Scope: string }) => (document.Scope === 'swarm' ? document : undefined);
const info = (document: { Swarm: object }) => ({
  ...pick(document, 'ID', 'Name', 'ServerVersion', 'OSType', 'Architecture'),
  Swarm: pick(document.Swarm, 'NodeID', 'NodeAddr', 'LocalNodeState', 'ControlAvailable'),
});

/** The paths that the socket serves, with the filters of their responses. The events route filters its own stream. */
const served = new Map<string, Filter | undefined>([
  ['/_ping', undefined],
  ['/version', undefined],
  ['/info', info],
  ['/events', undefined],
  ['/nodes', undefined],
  ['/nodes/{id}', undefined],
  ['/services', service],
  ['/services/{id}', service],
  ['/tasks', task],
  ['/tasks/{id}', task],
  ['/networks', network],
  ['/networks/{id}', network],
]);

/** Reports whether the read-only socket sends an event. */
export function isDiscoveryEvent({ Type, scope }: ApiEvent): boolean {
  return scope === 'swarm' && (Type === 'service' || Type === 'node' || Type === 'network');
}

/** Authorizes and filters the requests of read-only sockets. On a worker, it passes them to a manager, which does so again. */
export class ViewerSocket {
  readonly #ports: ApiPorts;
  readonly #stopping: AbortSignal;
  /** The open requests of other nodes. */
  readonly #open = new Map<Exchange, NodeId>();
  /** The position of the manager that responded last. */
  #preferred: number | undefined;

  constructor(ports: ApiPorts, stopping: AbortSignal) {
    this.#ports = ports;
    this.#stopping = stopping;
  }

  /** @param from The node that has passed the request on, unless it comes from this node's socket. */
  async serve(exchange: Exchange, from: NodeId | undefined, next: () => Promise<ApiResponse>): Promise<ApiResponse> {
    const { method, path, resource } = exchange.route;
    const { swarm, tunnels } = this.#ports;
    if ((method !== 'GET' && method !== 'HEAD') || !served.has(path))
      throw denied('this socket is read-only, and it serves only services, tasks, nodes, networks and their events');
    if (from !== undefined) await this.#admit(exchange, from);
    else if (tunnels !== undefined && resource !== 'system' && swarm.manager() === undefined)
      return this.#forward(tunnels, exchange);
    const filter = served.get(path);
    return filter === undefined
      ? next()
      : applyFilter(await next(), (document) => withoutFreeTextLabels(redact(filter(document))), exchange);
  }

  /** Disconnects the nodes that no longer have a task with the socket. */
  sweep(): void {
    for (const [exchange, nodeId] of this.#open) if (!this.#hasViewerTask(nodeId)) exchange.socket.destroy();
  }

  /** Workers are not trusted, so a node's certificate alone does not let it read the cluster's state. */
  async #admit(exchange: Exchange, nodeId: NodeId): Promise<void> {
    if (!this.#hasViewerTask(nodeId)) {
      if (!(await tryCatchUp(this.#ports.swarm, exchange.signal)))
        throw accessError('viewer-no-manager', { reason: 'there is no leader' });
      if (!this.#hasViewerTask(nodeId)) throw denied('the node has no task of a service with ruche.api.role=viewer');
    }
    if (exchange.isClosed) return;
    this.#open.set(exchange, nodeId);
    exchange.once('close', () => this.#open.delete(exchange));
  }

  #hasViewerTask(nodeId: NodeId): boolean {
    const view = this.#ports.swarm.manager()?.view();
    for (const { ServiceID, Status, DesiredState, Internal } of view?.tasksOfNode(nodeId) ?? []) {
      // The node reports the observed state itself, so the desired state counts too.
      if (isTerminal(Status.State) || (isTerminal(DesiredState) && DesiredState !== 'complete')) continue;
      if (hasViewerSocket(view?.template(ServiceID, Internal.SpecVersion)?.ServiceLabels)) return true;
    }
    return false;
  }

  async #forward(tunnels: TunnelsPort, exchange: Exchange): Promise<ApiResponse> {
    const { swarm, clock, random } = this.#ports;
    const membership = swarm.membership();
    const managers = membership.kind === 'active' ? [...membership.remoteManagers.entries()] : [];
    const first = this.#preferred ?? random.below(Math.max(1, managers.length));
    cancelWhenStopping(exchange, this.#stopping);
    const timeout = { what: 'the request', timeoutMs: ATTEMPT_TIMEOUT_MS, signal: exchange.signal };
    let reason = 'the node is not connected to a swarm';
    for (const [position, { NodeID }] of [...managers.slice(first), ...managers.slice(0, first)]) {
      // If the client gives up on this manager, its next request starts with another one.
      this.#preferred = position + 1;
      try {
        const chunks = await withTimeout(clock, timeout, async (signal) => {
          const tunnel = await tunnels.openViewerTunnel(NodeID, signal);
          // The signal of the exchange is also aborted when the response is complete, which closes the tunnel.
          return send(addAbortSignal(exchange.signal, addAbortSignal(signal, tunnel)), exchange, undefined);
        });
        const { statusCode: status = 500 } = chunks;
        if (status !== 503) {
          this.#preferred = position;
          return { kind: 'stream', status, contentType: 'application/json', chunks };
        }
        reason = 'the managers have no leader or are starting';
      } catch (error) {
        reason = messageOf(error);
      }
    }
    throw accessError('viewer-no-manager', { reason });
  }
}
