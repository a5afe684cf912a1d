/** Combines the results for the ports of a task's routes into one status. See docs/design/ingress.md. */
import type { Instant } from '../../base/index.ts';
import {
  type CheckedPort,
  type EndpointRecord,
  endpointRecordKey,
  equalCanonical,
  type PortCheckStatus,
  type Probe,
  type ProbeOrigin,
  type ProbeStatus,
  parseAddress,
} from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import type { ProbeRequest, ProbeResult } from '../dependencies.ts';
import { ProbeTracker } from './tracker.ts';

/** The same as the proxy's timeout for a connection, in milliseconds. */
export const PORT_TIMEOUT_MS = 2_000;
const INTERVAL_MS = 2_000;
const FAILURE_THRESHOLD = 3;
/** How long a task that need not open all its ports waits for the others after the first one, in milliseconds. */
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
}

/** Returns the check that a task's record on the ingress network requests, if any. */
export function portCheckOf(
  { ID, NetworksAttachments = [] }: AssignedTask,
  records: ReadonlyMap<string, EndpointRecord>,
  probes: readonly Probe[] = [],
): PortCheck | undefined {
  for (const { Network } of NetworksAttachments) {
    const record = records.get(endpointRecordKey({ Kind: 'task', Network, ID }));
    if (record?.Kind !== 'task' || record.Http === undefined) continue;
    const { Ports: ports, NeedsAllPorts: needsAll = false, ProbeOrigins: origins = [] } = record.Http;
    const address = record.Addresses.map((cidr) => cidr.split('/')[0] ?? '').find(
      (each) => parseAddress(each)?.family === 4,
    );
    if (address === undefined || ports.length === 0) return undefined;
    return { address, ports, needsAll, origins, decidesReadiness: probes.every(({ kind }) => kind !== 'Readiness') };
  }
  return undefined;
}

interface PortState {
  readonly tracker: ProbeTracker;
  /** Undefined until the port has a result. */
  status: ProbeStatus | undefined;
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
      this.#ports.set(port, { status, tracker: new ProbeTracker(probeOf(port), now, status) });
    }
  }

  /** Returns the time until the next round of connections, in milliseconds. */
  delayMs(now: Instant): number {
    return Math.min(...Array.from(this.#ports.values(), ({ tracker }) => tracker.delayMs(now)));
  }

  /** The protocol is checked only until it is confirmed, because a server that is slow to respond must keep its requests. */
  targetOf(port: CheckedPort): ProbeRequest['target'] {
    const needsHandshake = typeof port === 'string' && !this.#status.Open.includes(port);
    return { protocol: needsHandshake ? 'h2c' : 'tcp', port: numberOf(port) };
  }

  /** Records one result for each port, and returns the new status if it must be reported. */
  record(results: ReadonlyMap<CheckedPort, ProbeResult>, now: Instant): PortCheckStatus | undefined {
    const Open: CheckedPort[] = [];
    const Closed: CheckedPort[] = [];
    let problem: ProbeStatus | undefined;
    for (const [port, state] of this.#ports) {
      const result = results.get(port);
      state.status = (result && state.tracker.record(result, now)) ?? state.status;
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

function probeOf(port: CheckedPort): Probe {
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
