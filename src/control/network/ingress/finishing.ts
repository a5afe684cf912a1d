/** Decides how long a task that gets no new requests may keep running for those that it has. */
import {
  configReferences,
  effectiveTaskSpec,
  isTerminal,
  type PayloadKind,
  REQUEST_FINISH_MS,
  STACK_LABEL,
  secretReferences,
  stackId,
  stopGraceMs,
  type Task,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isKnownReady, isLive, slotKeyOf, slotRefOf, tasksInSlot } from '../../replicas/tasks/index.ts';
import { hasSubstitute } from './substitute.ts';

/** Returns a text that changes when the next operation on a task's service or stack begins. */
export function currentOperationOf(view: View, { ServiceID }: Task): string {
  const service = view.get('service', ServiceID);
  const stack = view.get('stack', stackId(service?.Spec.Labels?.[STACK_LABEL] ?? ''));
  return `${service?.Internal.SpecVersion} ${stack?.History.at(-1)?.Number}`;
}

export interface FinishLimits {
  /** For ordinary requests, in milliseconds from the start of the drain. */
  readonly requestsMs: number;
  /** For responses that may never end, such as event streams. */
  readonly streamsMs: number;
  /** Whether the task may also stay to serve the assets of its version. */
  readonly mayServeAssets: boolean;
}

/**
 * Returns `undefined` if the task must stop now. Without another task for the route, a wait would prolong an outage for
 * the sake of a few requests.
 *
 * @param operation The result of `currentOperationOf` when the drain began.
 */
export function finishLimits(view: View, task: Task, operation: string): FinishLimits | undefined {
  const template = view.template(task.ServiceID, task.Internal.SpecVersion);
  if (template === undefined || isTerminal(task.Status.State) || !hasSubstitute(view, task)) return undefined;
  const graceMs = stopGraceMs(effectiveTaskSpec(template).ContainerSpec ?? {});
  const isUrgent =
    operation !== currentOperationOf(view, task) || mustLeave(view, task) || usesRotatedPayload(view, task);
  const slot = tasksInSlot(view, task.ServiceID, slotRefOf(task));
  const isAwaited = slot.some((other) => isLive(other) && !isKnownReady(view, other));
  const requestsMs = isUrgent || isAwaited ? graceMs : Math.max(graceMs, REQUEST_FINISH_MS);
  return { requestsMs, streamsMs: graceMs, mayServeAssets: !isUrgent };
}

/** Reports whether a shutdown of its host, or an operation on its data, waits for a task. */
function mustLeave(view: View, task: Task): boolean {
  if (view.get('node', task.NodeID ?? '')?.Description?.Internal?.IsShuttingDown) return true;
  return [...view.find('volumeHold', 'slot', slotKeyOf(task))].length > 0;
}

/** The old value of a secret may have leaked, or may be about to be revoked. */
function usesRotatedPayload(view: View, { ServiceID, Internal }: Task): boolean {
  const container = view.template(ServiceID, Internal.SpecVersion)?.Spec.ContainerSpec ?? {};
  return (
    secretReferences(container).some(({ id }) => isRotated(view, 'secret', id)) ||
    configReferences(container).some(({ id }) => isRotated(view, 'config', id))
  );
}

/** A successor names the versions that it replaces only when its rotation has ended. Until then, the operation does. */
function isRotated(view: View, kind: PayloadKind, id: string): boolean {
  if ([...view.find(kind, 'replaces', id)].length > 0) return true;
  return [...view.list('operation')].some(
    ({ Operation, Deployment }) =>
      Operation.Kind === 'rotation' && Deployment.Phase !== 'ended' && Operation.Replaced.some(({ ID }) => ID === id),
  );
}

/** Reports whether another version of a stopping task's service serves, and its own version no longer does. */
export function isLastOfVersion(view: View, { ServiceID, Internal }: Task): boolean {
  let hasOtherVersion = false;
  for (const other of view.tasksOfService(ServiceID)) {
    if (!isLive(other) || !isKnownReady(view, other)) continue;
    if (other.Internal.SpecVersion === Internal.SpecVersion) return false;
    hasOtherVersion = true;
  }
  return hasOtherVersion;
}
