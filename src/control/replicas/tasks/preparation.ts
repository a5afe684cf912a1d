/**
 * Keeps a running task from being stopped for a replacement whose node still has to download something.
 *
 * A loop that wants to stop a task asks `prepareReplacement`, which stores a request on that task. The scheduler then
 * chooses the replacement's node, a leader job has that node fetch the image and the files, and the loop asks again.
 */
import { formatMs, type Instant, unreachable } from '../../../base/index.ts';
import {
  equalCanonical,
  hasHttpRoutes,
  hasOneReplica,
  isAwaitedReplacement,
  isJob,
  isSameImage,
  isSoleDatabase,
  type NodeId,
  overlapsOnlyIfListening,
  type Preparation,
  pinOf,
  projectDirectories,
  type Service,
  type ServiceSpec,
  STACK_LABEL,
  specVersionOfSlot,
  stackId,
  type Task,
  volumeAffinityOf,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { isDirty } from './dirty.ts';
import { isKnownToRun, isLive, newestOf, parseSlotKey, type SlotKey, slotRefOf } from './slot.ts';
import { replaceTask, withObservedStatus } from './write.ts';

export interface PreparationFailure {
  readonly nodeId: NodeId | undefined;
  readonly error: string;
}

export type PreparationStatus =
  /** The task may stop. `nodeId` has what the replacement needs. */
  | { readonly state: 'done'; readonly nodeId?: NodeId | undefined }
  | { readonly state: 'waiting'; readonly writes: readonly Transaction[] }
  | ({ readonly state: 'failed' } & PreparationFailure);

/**
 * Reports whether the replacement of a task is prepared, and requests that if necessary.
 *
 * @param timeoutMs How long the preparation may take before it counts as failed.
 */
export function prepareReplacement(
  view: View,
  service: Service,
  task: Task | undefined,
  now: Instant,
  timeoutMs = Number.POSITIVE_INFINITY,
): PreparationStatus {
  if (task === undefined || !needsPreparation(view, service, task)) return { state: 'done' };
  const preparation = currentPreparation(view, task);
  if (preparation === undefined) {
    const request = { State: 'requested', SpecVersion: specVersionOfSlot(service, task.Slot), Since: now } as const;
    return { state: 'waiting', writes: [replaceTask(task, withPreparation(task, request))] };
  }
  switch (preparation.State) {
    case 'done':
      return { state: 'done', nodeId: preparation.NodeID };
    case 'failed':
      return { state: 'failed', nodeId: preparation.NodeID, error: preparation.Err };
    case 'requested':
    case 'fetching': {
      if (now < preparation.Since + timeoutMs || preparation.State === 'requested')
        return { state: 'waiting', writes: [] };
      const cause = preparation.Err === undefined ? '' : `: ${preparation.Err}`;
      const error = `the image and the files did not arrive within ${formatMs(timeoutMs)}${cause}`;
      return { state: 'failed', nodeId: preparation.NodeID, error };
    }
    default:
      return unreachable(preparation);
  }
}

function needsPreparation(view: View, service: Service, task: Task): boolean {
  if (isJob(service.Spec) || !isLive(task) || !isKnownToRun(view, task)) return false;
  if (needsExamination(view, service)) return true;
  return !staysOnItsNode(view, task) || lacksDownloads(view, task, specVersionOfSlot(service, task.Slot));
}

/** Reports whether it matters if the running task listens on a port. A database can serve its clients through a Unix socket. */
export function needsExamination(view: View, service: Service | undefined): boolean {
  if (service === undefined) return false;
  return overlapsOnlyIfListening(service.Spec) || (isBehindRoutes(view, service) && !isSoleDatabase(service.Spec));
}

/** Reports whether the replacement of a task belongs on the same node, because it is global or has its data there. */
export function staysOnItsNode(view: View, task: Task): boolean {
  if (slotRefOf(task).kind === 'node') return true;
  if (task.Internal.Volumes === undefined || isDrained(view, task)) return false;
  return volumeAffinityOf(view.get('service', task.ServiceID)?.Spec ?? {}) !== 'none';
}

/** Reports whether the node of a running task may lack the image or the files of a version. */
export function lacksDownloads(view: View, { ServiceID, Internal }: Task, specVersion: number): boolean {
  const [current, next] = [Internal.SpecVersion, specVersion].map((version) => view.template(ServiceID, version));
  // A tag without a pin can have moved.
  if (pinOf(next?.Image) === undefined || !isSameImage(current?.Image, next?.Image)) return true;
  return !equalCanonical(projectDirectories(current?.Spec), projectDirectories(next?.Spec));
}

/** Returns the preparation of a task, unless the update or the drain that has requested it no longer applies. */
export function currentPreparation(view: View, task: Task): Preparation | undefined {
  const { Preparation } = task.Internal;
  const service = Preparation && view.get('service', task.ServiceID);
  if (service === undefined || !isLive(task)) return undefined;
  const isNeeded = isDrained(view, task) || isDirty(view, service, task);
  return isNeeded && Preparation?.SpecVersion === specVersionOfSlot(service, task.Slot) ? Preparation : undefined;
}

/** Reports whether the preparation of a task has found that nothing can call it. It then stops first. */
export function isKnownSilent(view: View, task: Task | undefined): boolean {
  const preparation = task && currentPreparation(view, task);
  return preparation?.State === 'done' && preparation.IsSilent === true;
}

function isDrained(view: View, { NodeID }: Task): boolean {
  return view.get('node', NodeID ?? '')?.Spec.Availability === 'drain';
}

export function withPreparation(task: Task, Preparation: Preparation | undefined): Task {
  const { Preparation: _earlier, ...others } = task.Internal;
  return { ...task, Internal: Preparation === undefined ? others : { ...others, Preparation } };
}

/** Returns a replacement that has failed before its node got it, so that the update and the user see the error. */
export function asUnprepared(replacement: Task, { nodeId, error }: PreparationFailure, context: LoopContext): Task {
  const rejected = withObservedStatus(replacement, { State: 'rejected', Message: 'preparing', Err: error }, context);
  return {
    ...rejected,
    ...(nodeId !== undefined && { NodeID: nodeId }),
    Status: { ...rejected.Status, ErrReason: 'image-unavailable' },
  };
}

/**
 * Reports whether the proxies should let requests wait for a replacement that a planned change creates.
 *
 * @param replaced The tasks that stop for it. A service without a route is awaited only if one of them can have clients.
 */
export function letsRequestsWait(view: View, service: Service, replaced: readonly Task[] = []): boolean {
  if (isJob(service.Spec)) return false;
  if (hasHttpRoutes(service.Spec.Labels)) return true;
  return isBehindRoutes(view, service) && mayHaveClients(view, service, replaced);
}

function mayHaveClients(view: View, service: Service, replaced: readonly Task[]): boolean {
  if (isSoleDatabase(service.Spec) || replaced.some(isAwaitedReplacement)) return true;
  const running = replaced.filter(({ Status }) => Status.State === 'running');
  if (running.length > 0) return running.some((task) => !isKnownSilent(view, task));
  // A rollback replaces a task that has crashed, which cannot be examined. The task before that one was.
  const examined = [...view.tasksOfService(service.ID)].filter(
    ({ Internal }) => Internal.Preparation?.State === 'done',
  );
  const preparation = newestOf(examined)?.Internal.Preparation;
  return preparation?.State === 'done' && preparation.IsSilent !== true;
}

/**
 * Reports whether requests that wait for a task go on to wait for its replacement. They do during a release, which ends with
 * a working task or with a rollback. Afterward, a task that keeps failing is an outage.
 */
export function passesOnWait(view: View, service: Service, task: Task): boolean {
  if (!isAwaitedReplacement(task)) return false;
  const stack = view.get('stack', stackId(service.Spec.Labels?.[STACK_LABEL] ?? ''));
  const update = service.UpdateStatus?.State;
  return stack?.Deployment.Phase === 'rollout' || update === 'updating' || update === 'rollback_started';
}

/** Reports whether a replicated service has no other replica to stand in while its task is replaced. */
export function isSoleReplica(spec: ServiceSpec): boolean {
  return spec.Mode?.Replicated !== undefined && hasOneReplica(spec);
}

/** Reports whether a service has no route and no second replica, and another service of its stack has a route. */
function isBehindRoutes(view: View, { Spec }: Service): boolean {
  const stack = Spec.Labels?.[STACK_LABEL];
  if (stack === undefined || hasHttpRoutes(Spec.Labels) || !isSoleReplica(Spec)) return false;
  return [...view.find('service', 'stack', stack)].some((other) => hasHttpRoutes(other.Spec.Labels));
}

/** Reports whether a move, or another operation that is no failover, is stopping tasks of a service or of its stack. */
export function isBesideMove(view: View, { ID, Spec }: Service): boolean {
  const stack = Spec.Labels?.[STACK_LABEL];
  const isRelated = (key: string) => {
    // `holdCreation` takes only the keys of slots.
    const { serviceId } = parseSlotKey(key as SlotKey);
    return (
      serviceId === ID || (stack !== undefined && view.get('service', serviceId)?.Spec.Labels?.[STACK_LABEL] === stack)
    );
  };
  return [...view.list('volumeHold')].some((hold) => hold.Spec.StopsInOrder && hold.Spec.Slots.some(isRelated));
}
