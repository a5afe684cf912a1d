import type { Instant } from '../../base/index.ts';
import { containerLabelValue } from '../labels/container.ts';
import type { ProbeTarget } from '../labels/probe-labels.ts';
import type { ContainerSpec } from '../spec/container-spec.ts';
import { isTerminal } from './states.ts';
import { observedAt, type ProbeKind, type ProbeStatus, type Task, type TaskInternal, type TaskStatus } from './task.ts';

const probeKinds: readonly ProbeKind[] = ['Readiness', 'Liveness', 'Primary'];
const labelOfKind = {
  Readiness: 'ruche.probe.readiness',
  Liveness: 'ruche.probe.liveness',
  Primary: 'ruche.probe.primary',
} as const;

/** The limit on `ProbeStatus.Message`, in characters. */
export const MAX_PROBE_MESSAGE = 300;

/** The settings of one probe. Durations are in milliseconds. */
export interface Probe {
  readonly kind: ProbeKind;
  readonly target: ProbeTarget;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  readonly failureThreshold: number;
  readonly successThreshold: number;
  readonly startPeriodMs: number;
}

/** Returns the probes that the labels of a container define. */
export function probesOf(container: ContainerSpec | undefined): readonly Probe[] {
  if (container?.EnabledLabels === undefined) return [];
  return probeKinds.flatMap((kind) => {
    const label = labelOfKind[kind];
    const target = containerLabelValue(container, label);
    if (target === undefined) return [];
    return {
      kind,
      target,
      intervalMs: containerLabelValue(container, `${label}.interval`),
      timeoutMs: containerLabelValue(container, `${label}.timeout`),
      failureThreshold: containerLabelValue(container, `${label}.failure-threshold`),
      successThreshold:
        kind === 'Readiness' ? containerLabelValue(container, 'ruche.probe.readiness.success-threshold') : 1,
      startPeriodMs: label === 'ruche.probe.primary' ? 0 : containerLabelValue(container, `${label}.start-period`),
    };
  });
}

export function hasPrimaryProbe(container: ContainerSpec | undefined): boolean {
  return container?.EnabledLabels?.includes(labelOfKind.Primary) === true;
}

/** Reports whether the task has a readiness probe that does not pass, or has closed the ports of all its routes. */
export function failsReadiness({ Probes }: Pick<TaskStatus, 'Probes'>): boolean {
  if (Probes?.Ports?.State === 'failing') return true;
  return Probes?.Readiness !== undefined && Probes.Readiness.State !== 'passing';
}

/**
 * Reports whether a task runs and can accept new connections. Everything that needs a healthy task asks this function.
 * A task becomes `running` only when it is first ready, but it can lose and regain its readiness afterward.
 */
export function isReady(status: TaskStatus): boolean {
  return status.State === 'running' && status.IsFailing !== true && !failsReadiness(status);
}

/** Returns the store time since which a task has been ready without a break, or `undefined` if it is not ready. */
export function readySince({ Status, Internal }: Task): Instant | undefined {
  return isReady(Status) ? (Internal.ReadyAgainAt ?? Internal.AppliedAt) : undefined;
}

/**
 * Returns the task's internal fields after its agent reports `status` at store time `now`.
 *
 * @param hasBudget Whether the task's service has an availability budget.
 */
export function reportedAt(task: Task, status: TaskStatus, now: Instant, hasBudget = false): TaskInternal {
  const internal = observedAt(task, status.State, now);
  if (status.State !== 'running') return internal;
  if (failsReadiness(status)) {
    const loss = hasBudget && isReady(task.Status) && { LastUnreadyAt: now };
    return { ...internal, FirstUnreadyAt: internal.FirstUnreadyAt ?? now, ...loss };
  }
  // The time in which a probe could not run does not count as time in which the task was ready.
  const isReadyAgain = task.Status.State === 'running' && probeProblem(task.Status) !== undefined;
  return isReadyAgain ? { ...internal, ReadyAgainAt: now } : internal;
}

/** Describes the last reported result of a probe, as in `readiness probe failing: HTTP status 503`. */
function describeProbe(kind: ProbeKind, { State, Message, CannotRun }: ProbeStatus): string {
  if (kind === 'Primary' && State === 'failing' && !CannotRun) return `primary probe reports a standby: ${Message}`;
  return `${kind.toLowerCase()} probe ${CannotRun ? 'cannot run' : State}: ${Message}`;
}

/** Describes all probes of a task. */
export function describeProbes({ Probes }: TaskStatus): string[] {
  const probes = probeKinds.flatMap((kind) => (Probes?.[kind] === undefined ? [] : describeProbe(kind, Probes[kind])));
  if (Probes?.Ports !== undefined) probes.push(describePortCheck(Probes.Ports));
  if (Probes?.Release !== undefined) probes.push(`release check: ${Probes.Release.Message}`);
  return probes;
}

function describePortCheck({ Message, CannotRun }: ProbeStatus): string {
  return `port check${CannotRun ? ' cannot run' : ''}: ${Message}`;
}

/** Describes a port of the task's routes that accepts no connections, if there is one. */
export function closedPortProblem({ Probes }: TaskStatus): string | undefined {
  const check = Probes?.Ports;
  return check === undefined || check.Closed.length === 0 ? undefined : `the proxy cannot connect: ${check.Message}`;
}

/**
 * Returns what is wrong according to a task's probes, if anything. A task that was shut down keeps its problem, which
 * explains a rollback. A task that ended on its own has a more important error.
 */
export function probeProblem(status: TaskStatus): string | undefined {
  const { State, Probes } = status;
  if (Probes === undefined || (isTerminal(State) && State !== 'shutdown')) return undefined;
  for (const kind of probeKinds) {
    const probe = Probes[kind];
    if (probe?.CannotRun) return describeProbe(kind, probe);
  }
  const { Readiness, Ports, Release } = Probes;
  if (Readiness !== undefined && Readiness.State !== 'passing') return `not ready: ${Readiness.Message}`;
  const portProblem = Ports?.CannotRun ? describePortCheck(Ports) : closedPortProblem(status);
  return portProblem ?? (Release && `not ready: ${Release.Message}`);
}
