/** Combines the results for the ports of a task's routes into one status. See docs/design/ingress.md. */
import type { Instant } from '../../base/index.ts';
import {
  type CheckedPort,
  type EndpointRecord,
  endpointRecordKey,
  equalCanonical,
  httpRoutes,
  isPassthrough,
  type PortCheckStatus,
  type Probe,
  type ProbeOrigin,
  type ProbeStatus,
  parseAddress,
  probesOf,
  type RouteRequest,
  routeRequestOf,
  type TaskTemplate,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import type { ProbeRequest, ProbeResult } from '../dependencies.ts';
import { ProbeTracker } from './tracker.ts';

/** The same as the proxy's timeout for a connection, in milliseconds. */
export const PORT_TIMEOUT_MS = 2_000;
/** How long a new task may take to respond, in milliseconds. Many applications fill their caches in the first request. */
export const RESPONSE_TIMEOUT_MS = 30_000;
const INTERVAL_MS = 2_000;
const FAILURE_THRESHOLD = 3;
/**
 * How long a task that is not of a new version waits for its other ports after the first one, and for the first response
 * of a port that accepts connections. In milliseconds.
 */
const OTHER_PORTS_WAIT_MS = 30_000;
/** How long a starting task waits if the node cannot check its ports, in milliseconds. It then starts unchecked. */
export const BROKEN_CHECK_WAIT_MS = 10_000;

export const UNCHECKED_PORTS: PortCheckStatus = { State: 'pending', Message: 'no result yet', Open: [], Closed: [] };

export interface PortCheck {
  /** The task's IPv4 address on the ingress network. */
  readonly address: string;
  readonly ports: readonly CheckedPort[];
  /** Whether the task may start only with all ports open. */
  readonly needsAll: boolean;
  /** False if the task has a readiness probe, which decides instead. */
  readonly decidesReadiness: boolean;
  /** What the task's HTTP probes send to these ports. */
  readonly origins: readonly ProbeOrigin[];
  /** The requests that must get a response before their ports count as open. Any status counts. */
  readonly firstRequests: readonly RouteRequest[];
}

/** Returns the check that a task's record on the ingress network requests, if any. */
export function portCheckOf(
  { ID, NetworksAttachments = [] }: AssignedTask,
  records: ReadonlyMap<string, EndpointRecord>,
  template: TaskTemplate | undefined,
): PortCheck | undefined {
  for (const { Network } of NetworksAttachments) {
    const record = records.get(endpointRecordKey({ Kind: 'task', Network, ID }));
    if (record?.Kind !== 'task' || record.Http === undefined) continue;
    const { Ports: ports, NeedsAllPorts: needsAll = false, ProbeOrigins: origins = [] } = record.Http;
    const address = record.Addresses.map((cidr) => cidr.split('/')[0] ?? '').find(
      (each) => parseAddress(each)?.family === 4,
    );
    if (address === undefined || ports.length === 0) return undefined;
    const readiness = probesOf(template?.Spec.ContainerSpec).find(({ kind }) => kind === 'Readiness');
    // A task that has passed an HTTP probe has responded already.
    const firstRequests = readiness?.target.protocol === 'http' ? [] : routeRequestsOf(template);
    return { address, ports, needsAll, origins, firstRequests, decidesReadiness: readiness === undefined };
  }
  return undefined;
}

/** Returns the requests of a task's routes, with the shortest path first. */
function routeRequestsOf(template: TaskTemplate | undefined): RouteRequest[] {
  const routes = httpRoutes(template?.ServiceLabels).toSorted((a, b) => a.Path.length - b.Path.length);
  // A server that orders its own certificate cannot respond over TLS before the CA has reached it.
  return routes.flatMap((route) => (isPassthrough(route) ? [] : (routeRequestOf(route, []) ?? [])));
}

interface PortState {
  readonly tracker: ProbeTracker;
  /** Undefined until the port has a result. */
  status: ProbeStatus | undefined;
  /** Since when the port has accepted connections without sending an HTTP response. */
  silentSince?: Instant | undefined;
}

export class PortTracker {
  readonly #check: PortCheck;
  readonly #startedAt: Instant;
  readonly #ports = new Map<CheckedPort, PortState>();
  #status: PortCheckStatus;
  #firstOpenAt: Instant | undefined;

  /** @param reported The last reported status, which may be about other ports. */
  constructor(check: PortCheck, now: Instant, reported: PortCheckStatus) {
    this.#check = check;
    this.#startedAt = now;
    this.#status = reported;
    for (const port of check.ports) {
      const status = reported.Open.includes(port) ? ({ State: 'passing', Message: '' } as const) : undefined;
      this.#ports.set(port, { status, tracker: new ProbeTracker(scheduleOf(port), now, status) });
    }
  }

  /** Returns the time until the next round of connections, in milliseconds. */
  delayMs(now: Instant): number {
    return Math.min(...Array.from(this.#ports.values(), ({ tracker }) => tracker.delayMs(now)));
  }

  /**
   * Returns the next probe of a port. A server such as Gunicorn listens before it loads its application, so only a response
   * confirms a port. From then on, a connection is enough, because a server that is slow to respond must keep its requests.
   */
  probeOf(port: CheckedPort): Pick<ProbeRequest, 'target' | 'origin' | 'timeoutMs'> {
    const request = this.#awaitedRequest(port);
    if (request !== undefined) {
      const target = { protocol: 'http', port: request.Port, path: request.Path } as const;
      return { target, origin: request, timeoutMs: RESPONSE_TIMEOUT_MS };
    }
    const needsHandshake = typeof port === 'string' && !this.#status.Open.includes(port);
    return { target: { protocol: needsHandshake ? 'h2c' : 'tcp', port: numberOf(port) }, timeoutMs: PORT_TIMEOUT_MS };
  }

  #awaitedRequest(port: CheckedPort): RouteRequest | undefined {
    if (this.#status.State !== 'pending' || this.#status.Open.includes(port)) return undefined;
    return this.#check.firstRequests.find(({ Port }) => Port === port);
  }

  /** Counts any response as a success. A restart or a rollback must also bring back a server that ignores the request. */
  #judge(state: PortState, result: ProbeResult, now: Instant): ProbeResult {
    state.silentSince = result.isSilent ? (state.silentSince ?? now) : undefined;
    const hasWaited = state.silentSince !== undefined && now >= state.silentSince + OTHER_PORTS_WAIT_MS;
    const isOpen = result.status !== undefined || (hasWaited && !this.#check.needsAll);
    return isOpen ? { outcome: 'success', message: '' } : result;
  }

  /** Records the results of some ports, and returns the new status if it must be reported. */
  record(results: ReadonlyMap<CheckedPort, ProbeResult>, now: Instant): PortCheckStatus | undefined {
    const Open: CheckedPort[] = [];
    const Closed: CheckedPort[] = [];
    let problem: ProbeStatus | undefined;
    for (const [port, state] of this.#ports) {
      const result = results.get(port);
      state.status = (result && state.tracker.record(this.#judge(state, result, now), now)) ?? state.status;
      if (state.status === undefined) continue;
      const { State, CannotRun } = state.status;
      if (State === 'passing') Open.push(port);
      else if (State === 'failing' || !CannotRun) Closed.push(port);
      if (State !== 'passing' || CannotRun) problem ??= state.status;
    }
    if (problem === undefined && Open.length < this.#ports.size) return undefined;
    if (Open.length > 0) this.#firstOpenAt ??= now;
    const findings = {
      Message: problem?.Message ?? `the task accepts connections on port ${Open.join(', ')}`,
      ...(problem?.CannotRun && { CannotRun: problem.CannotRun }),
      Open,
      Closed,
    };
    const next = { State: this.#stateAfter(findings, now), ...findings };
    if (equalCanonical(next, this.#status)) return undefined;
    this.#status = next;
    return next;
  }

  /** Only a check that has passed can fail. An upgrade therefore never takes the readiness of a running task. */
  #stateAfter({ Open, Closed, CannotRun }: Omit<PortCheckStatus, 'State'>, now: Instant): PortCheckStatus['State'] {
    const { ports, needsAll, decidesReadiness } = this.#check;
    // One broken route must not take the task away from its other routes.
    if (this.#status.State !== 'pending')
      return decidesReadiness && Closed.length === ports.length ? 'failing' : 'passing';
    if (Open.length === ports.length) return 'passing';
    if (CannotRun) return now >= this.#startedAt + BROKEN_CHECK_WAIT_MS ? 'passing' : 'pending';
    const hasWaited = Open.length > 0 && now >= (this.#firstOpenAt ?? now) + OTHER_PORTS_WAIT_MS;
    return hasWaited && !needsAll ? 'passing' : 'pending';
  }
}

function numberOf(port: CheckedPort): number {
  return Number.parseInt(String(port), 10);
}

/** Stands for the result of a request that is still waiting for its response. */
export function pendingResponse(port: CheckedPort): ProbeResult {
  return { outcome: 'failure', message: `no HTTP response from port ${port} yet`, isSilent: true };
}

function scheduleOf(port: CheckedPort): Probe {
  return {
    kind: 'Readiness',
    target: { protocol: 'tcp', port: numberOf(port) },
    intervalMs: INTERVAL_MS,
    timeoutMs: PORT_TIMEOUT_MS,
    failureThreshold: FAILURE_THRESHOLD,
    successThreshold: 1,
    startPeriodMs: 0,
  };
}
