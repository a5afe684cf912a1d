/** Creates or updates one service for a deployment or a rollback. */
import { assert } from '../../../../base/index.ts';
import {
  haveSameContainers,
  isUploadPin,
  pinOf,
  type ReleaseCheck,
  type RevisionService,
  type Service,
  type ServiceId,
  withSkippedRun,
} from '../../../../model/index.ts';
import type { Change, View } from '../../../../store/index.ts';
import type { RouteOwners } from '../../../network/ingress/index.ts';
import { staysCompleted, withoutRepetition } from '../../../replicas/state/index.ts';
import { isFinished } from '../../../replicas/tasks/index.ts';
import type { Write, WriteContext } from '../../../runtime/write-context.ts';
import { admit } from '../../../services/admission/index.ts';
import { withRolledBackImage } from '../../../services/update/index.ts';
import { admittedCreation, admittedUpdate } from '../../../services/writes/index.ts';
import { hasPin, specFor } from '../revisions/compare.ts';
import { withReleaseCheck } from './release-checks.ts';

export interface ServiceWrite {
  /** The service as it runs now. It is undefined if the service is to be created. */
  readonly live: Service | undefined;
  readonly desired: RevisionService;
  /** Replaces the tasks even if the spec is unchanged. */
  readonly restarts: boolean;
  /** Whether the write is part of a rollback, which runs no jobs, has no canary, and does not resolve tags again. */
  readonly isRollback: boolean;
  readonly routeOwners?: RouteOwners | undefined;
  /** What the new tasks must do before they are ready. */
  readonly check?: ReleaseCheck | undefined;
}

/**
 * Decides the write that gives a service the spec of a revision.
 *
 * @throws {RucheError} If its name, a port or a route is taken, or if an object that it refers to is gone.
 */
export function writeService(
  view: View,
  { live, desired, restarts, isRollback, routeOwners, check }: ServiceWrite,
  context: WriteContext,
): Write & { readonly service: Service } {
  const request = {
    credentials: desired.Credentials,
    pin: desired.Pin,
    // The live service may run an image that a user has uploaded. A revision that pins no image must not inherit it,
    // because the revision may have more privileges than that image has ever had.
    discardsUpload: true,
    skipsCanary: isRollback,
    routeOwners,
  } as const;
  const isForced = restarts || (live !== undefined && leavesKeptCompletion(live, desired));
  const spec = live === undefined ? desired.Spec : specFor(live, desired, isForced ? 1 : 0);
  const admitted = admit({ view, origin: 'rollout', live, spec });
  const write =
    live === undefined
      ? admittedCreation(view, admitted, request, context)
      : admittedUpdate(view, live, admitted, request, context);
  const [put] = write.transaction.changes;
  assert(put?.kind === 'put' && put.table === 'service', 'the write of a service starts with the service');
  const written = isRollback ? asRollback(view, put.object, live, desired) : put.object;
  const service = withReleaseCheck(written, check);
  const changes: Change[] = [{ ...put, object: service }, ...write.transaction.changes.slice(1)];
  return { ...write, service, transaction: { ...write.transaction, changes } };
}

/**
 * Reports whether a one-shot service needs a forced update in order to run again. A rollback keeps the service as
 * completed and creates no task, so the last task of its slot is still that of the undone release. If that release were
 * deployed again as it is, its old result would count for the new attempt, and nothing would run.
 */
function leavesKeptCompletion(live: Service, desired: RevisionService): boolean {
  if (live.Internal.SkippedRun !== 'keeps-tasks') return false;
  return !haveSameContainers(live.Spec, specFor(live, desired)) || !hasPin(live, desired);
}

/** Reports whether the tasks of a removed service have stopped. Those on a node that is down are not waited for. */
export function hasStopped(view: View, id: ServiceId): boolean {
  for (const task of view.tasksOfService(id)) {
    const node = view.get('node', task.NodeID ?? '');
    if (!isFinished(task) && node !== undefined && node.Status.State !== 'down') return false;
  }
  return true;
}

/**
 * Adjusts an updated service for a rollback. A job does not run again, and `ruche.image.watch` does not redeploy the
 * image that was rolled back.
 */
function asRollback(view: View, service: Service, before: Service | undefined, desired: RevisionService): Service {
  const restored = before === undefined ? service : withRolledBackImage(withPreviousImage(service, before), before);
  return staysCompleted(view, before, desired) ? withoutRepetition(view, restored) : withoutRun(restored, before);
}

/**
 * Restores the previous image of a service whose revision pins none, because its tag could not be resolved then.
 * Resolving the tag now would replace the old tasks that have survived the failed deployment.
 */
function withPreviousImage(service: Service, before: Service): Service {
  const { Image, ...internal } = service.Internal;
  if (Image?.State !== 'resolving' || before.PreviousSpec === undefined) return service;
  if (!haveSameContainers(before.PreviousSpec, service.Spec)) return service;
  const { PreviousImage } = before.Internal;
  if (isUploadPin(pinOf(PreviousImage))) return service;
  return { ...service, Internal: { ...internal, ...(PreviousImage && { Image: PreviousImage }) } };
}

/**
 * Marks the new iteration of a job as skipped. It starts no tasks, but it still stops those of the previous iteration.
 */
function withoutRun(service: Service, before: Service | undefined): Service {
  if (service.JobStatus === undefined) return service;
  const { JobIteration } = service.JobStatus;
  const LastExecution = before?.JobStatus?.LastExecution;
  return withSkippedRun(
    { ...service, JobStatus: { JobIteration, ...(LastExecution && { LastExecution }) } },
    'iteration',
  );
}
