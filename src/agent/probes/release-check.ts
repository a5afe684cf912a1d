/** The probes with which a release is compared with the one before it. See docs/design/release-checks.md. */
import type { Instant } from '../../base/index.ts';
import {
  BRIEF_LISTENER_WAIT_MS,
  COMPARE_LABEL,
  describeClosedPort,
  describeRegression,
  isRegression,
  MAX_PROBE_MESSAGE,
  type ProbeStatus,
  type ReleaseCheck,
  type RouteRequest,
  type TaskExamination,
  type TaskId,
  type TaskQuery,
} from '../../model/index.ts';
import type { ProbeRequest, ProbeResult, Prober } from '../dependencies.ts';
import type { ContainerInfo } from '../task/container-info.ts';
import type { TaskPolicy } from '../task/events.ts';
import { BROKEN_CHECK_WAIT_MS, RESPONSE_TIMEOUT_MS } from './port-tracker.ts';
import { ProbeTracker } from './tracker.ts';

/** The longest pause between two rounds, in milliseconds. */
const MAX_INTERVAL_MS = 1_000;

/** A running task that can be probed. */
export interface ProbedTask {
  readonly taskId: TaskId;
  readonly container: ContainerInfo;
  readonly policy: TaskPolicy;
}

/** Returns the part of a release's check that applies to a container, if any. Its own health check replaces all of it. */
export function applicableCheck(check: ReleaseCheck | undefined, container: ContainerInfo): ReleaseCheck | undefined {
  if (check === undefined || container.health !== 'none') return undefined;
  const isExempt = check.Listener !== undefined && container.exposedPorts === undefined;
  return isExempt ? undefined : check;
}

/** Reports how a running task behaves now. Resolves with a reason if the node cannot find that out. It never rejects. */
export async function examineTask(
  prober: Prober,
  task: ProbedTask,
  { requests, publishedPorts, includesReadiness }: TaskQuery,
  timeoutMs: number,
): Promise<TaskExamination | string> {
  const { container } = task;
  const [listener, ...responses] = await Promise.all([
    prober.probe(listenerProbe(task)),
    ...requests.map((request) => prober.probe(routeProbe(task, request, timeoutMs))),
  ]);
  const broken = [listener, ...responses].find(({ outcome }) => outcome === 'error');
  if (broken !== undefined) return broken.message.slice(0, MAX_PROBE_MESSAGE);
  const readinessStatus = includesReadiness && (await probeReadiness(prober, task));
  const isOpen = (port: number) => listener.ports?.includes(port) === true;
  const singleAddressPorts = publishedPorts.filter((port) => listener.singleAddressPorts?.includes(port));
  return {
    hasHealthCheck: container.health !== 'none',
    isListening: [...(container.exposedPorts ?? []), ...publishedPorts].some(isOpen),
    ...(listener.outcome === 'failure' && { isSilent: true }),
    openPorts: publishedPorts.filter((port) => isOpen(port) && !singleAddressPorts.includes(port)),
    singleAddressPorts,
    responses: responses.map(({ status, message }) => status ?? message.slice(0, MAX_PROBE_MESSAGE)),
    ...(readinessStatus !== undefined && { readinessStatus }),
  };
}

/** Returns the HTTP status with which a task responds to its readiness probe, if it does. */
async function probeReadiness(prober: Prober, { taskId, container, policy }: ProbedTask): Promise<number | undefined> {
  const probe = policy.probes?.find(({ kind }) => kind === 'Readiness');
  if (probe === undefined) return undefined;
  const { target, timeoutMs } = probe;
  const origin = policy.portCheck?.origins.find(({ Port }) => Port === target.port);
  const { status } = await prober.probe({ taskId, sandbox: container.sandbox, target, origin, timeoutMs });
  return status;
}

/** Runs the check of one new task until it passes. */
export class ReleaseCheckRunner {
  readonly #prober: Prober;
  readonly #task: ProbedTask;
  readonly #check: ReleaseCheck;
  readonly #tracker: ProbeTracker;
  readonly #startedAt: Instant;
  /** Since when the node has been unable to run the probes. */
  #brokenSince: Instant | undefined;

  constructor(prober: Prober, task: ProbedTask, check: ReleaseCheck, now: Instant) {
    this.#prober = prober;
    this.#task = task;
    this.#check = check;
    this.#startedAt = now;
    const thresholds = { failureThreshold: 1, successThreshold: 1 };
    this.#tracker = new ProbeTracker(
      { kind: 'Readiness', intervalMs: MAX_INTERVAL_MS, startPeriodMs: 0, ...thresholds },
      now,
    );
  }

  /** Returns the time until the next round, in milliseconds. */
  delayMs(now: Instant): number {
    return this.#tracker.delayMs(now);
  }

  /** Runs one round of probes, and returns the first result that is not a success. It never rejects. */
  async probe(): Promise<ProbeResult> {
    const { Listener, Ports, Requests = [] } = this.#check;
    const results = await Promise.all([
      ...(Listener === undefined && Ports === undefined ? [] : [this.#probeListener()]),
      ...Requests.map((request) => this.#probeRoute(request)),
    ]);
    return results.find(({ outcome }) => outcome !== 'success') ?? { outcome: 'success', message: 'passed' };
  }

  /** Records the result of a round, and returns the new status if it must be reported. */
  record(result: ProbeResult, now: Instant): ProbeStatus | undefined {
    if (this.#check.Listener === 'briefly' && now >= this.#startedAt + BRIEF_LISTENER_WAIT_MS)
      return { State: 'passing', Message: 'the task need not listen' };
    this.#brokenSince = result.outcome === 'error' ? (this.#brokenSince ?? now) : undefined;
    // A fault of the node must not fail a release, so the task then starts unchecked.
    const isAbandoned = this.#brokenSince !== undefined && now >= this.#brokenSince + BROKEN_CHECK_WAIT_MS;
    return isAbandoned
      ? { State: 'passing', Message: result.message, CannotRun: true }
      : this.#tracker.record(result, now);
  }

  async #probeListener(): Promise<ProbeResult> {
    const result = await this.#prober.probe(listenerProbe(this.#task));
    if (result.outcome === 'error') return result;
    const closed = this.#check.Ports?.find((port) => !result.ports?.includes(port));
    if (closed !== undefined) return { outcome: 'failure', message: describeClosedPort(closed) };
    if (result.outcome === 'success') return result;
    if (this.#check.Listener === 'briefly') return result;
    const advice = `if that is intended, set the service label ${COMPARE_LABEL}=false`;
    return { ...result, message: `${result.message}, unlike the previous release; ${advice}` };
  }

  async #probeRoute(request: RouteRequest & { readonly Status: number }): Promise<ProbeResult> {
    const result = await this.#prober.probe(routeProbe(this.#task, request, RESPONSE_TIMEOUT_MS));
    if (result.outcome === 'error') return result;
    // The task may need the traffic of a CA to get its certificate, so the verdict decides.
    if (result.isHandshakeRefused) return { ...result, outcome: 'success' };
    const response = result.status ?? result.message;
    if (!isRegression(request.Status, response, this.#check.AcceptedStatus)) return { ...result, outcome: 'success' };
    return { outcome: 'failure', message: describeRegression(request, response) };
  }
}

function listenerProbe({ taskId, container }: ProbedTask): ProbeRequest {
  return { taskId, sandbox: container.sandbox, target: { protocol: 'listener' }, timeoutMs: MAX_INTERVAL_MS };
}

/** The request goes to the address that the proxy uses, which is the task's address on the ingress network. */
function routeProbe({ taskId, container, policy }: ProbedTask, request: RouteRequest, timeoutMs: number): ProbeRequest {
  const { sandbox } = container;
  return {
    taskId,
    sandbox: sandbox && { ...sandbox, address: policy.portCheck?.address ?? sandbox.address },
    target: { protocol: 'site', request },
    timeoutMs,
  };
}
