import type { Instant } from '../../../base/index.ts';
import {
  clockOffsetMs,
  desiredReplicas,
  equalCanonical,
  haveSameContainers,
  imageReferenceOf,
  isEquivalentSpec,
  isJob,
  isSameImage,
  type PullCredentials,
  parseInstant,
  readySince,
  type Service,
  type ServiceImage,
  type ServiceSpec,
  type Timestamp,
  updatePolicy,
  withAutoscaledReplicas,
  withNextJobIteration,
  withScalingRecord,
} from '../../../model/index.ts';
import type { Change, View } from '../../../store/index.ts';
import { isDirty, isLive, isPaused, isRolling } from '../../replicas/tasks/index.ts';
import { keepImplicitVolumes } from '../../volumes/records/implicit-mounts.ts';
import { keepRotations } from '../rotated/index.ts';
import { chooseCanary } from './canary.ts';
import { withRolledBackImage } from './rolled-back-images.ts';
import { isSpecProcessed } from './status.ts';

type ServiceChange = Extract<Change, { kind: 'put'; table: 'service' }>;

/** A spec that a client sent, with the registry credentials for its image. */
export interface SpecUpdate {
  readonly spec: ServiceSpec;
  readonly credentials?: PullCredentials | undefined;
  /** The image that the spec runs. By default, a spec with the same reference keeps the service's image. */
  readonly image?: ServiceImage | undefined;
  readonly skipsCanary?: boolean | undefined;
  /** The replica count, if the spec is autoscaled. By default, the service keeps its count. */
  readonly replicas?: number | undefined;
}

/**
 * Returns the change that gives a service a new spec.
 *
 * Docker Swarm always saves the replaced spec as `PreviousSpec`. Here, a rollback must return to a spec that worked, so
 * the existing `PreviousSpec` stays if the replaced spec's rollout failed or is unfinished, or if nothing changed.
 */
export function updateSpec(view: View, service: Service, requested: SpecUpdate, now: Timestamp): ServiceChange {
  const replicas = requested.replicas ?? desiredReplicas(service.Spec);
  const update = { ...requested, spec: withAutoscaledReplicas(requested.spec, replicas) };
  const { Credentials, PreviousCredentials, Image, PreviousImage, PreviousSpecUnfinished } = service.Internal;
  const hasSameReference = imageReferenceOf(service.Spec) === imageReferenceOf(update.spec);
  const image = update.image ?? (hasSameReference ? Image : undefined);
  const isUnchanged = isEquivalentSpec(service.Spec, update.spec) && isSameImage(Image, image);
  // A new version would start a new rollout, which would not monitor the tasks that this one has already created.
  if (isUnchanged && isRolling(service) && equalCanonical(Credentials, update.credentials))
    return { kind: 'put', table: 'service', object: service };
  // A rollback keeps the count of an autoscaled service, so a spec that differs only in that count would be a useless target.
  const unscaled = withAutoscaledReplicas(update.spec, desiredReplicas(service.Spec));
  const isOnlyScaled =
    unscaled !== update.spec && isEquivalentSpec(service.Spec, unscaled) && isSameImage(Image, image);
  const isSameRelease = isUnchanged || isOnlyScaled;
  const savesCurrent = !isSameRelease && (service.PreviousSpec === undefined || isRollbackTarget(view, service, now));
  const previous = savesCurrent
    ? { spec: service.Spec, credentials: Credentials, image: Image }
    : service.PreviousSpec && { spec: service.PreviousSpec, credentials: PreviousCredentials, image: PreviousImage };
  const stableVersion = savesCurrent ? service.Internal.SpecVersion : service.Internal.PreviousSpecVersion;
  const Canary = update.skipsCanary
    ? undefined
    : chooseCanary(view, service, { spec: update.spec, image }, stableVersion);
  const updated = withSpecs(service, { ...update, image }, previous, {
    ...(Canary && { Canary }),
    ...(isSameRelease && !isRolloutFinished(view, service) && { SpecUnfinished: true }),
    ...(!savesCurrent && PreviousSpecUnfinished && { PreviousSpecUnfinished }),
  });
  return newVersion(updated, service, now);
}

/**
 * Returns the change that swaps the current and previous specs, so that a second rollback undoes the first.
 *
 * A job gets no update status. It starts a new iteration immediately and has no rolling update that would advance the
 * status.
 *
 * @param previousSpec The result of `specToRestore`, after the caller has checked that it can still be used.
 */
export function rollBackSpec(view: View, service: Service, previousSpec: ServiceSpec, now: Timestamp): ServiceChange {
  const { Credentials, PreviousCredentials, Image, PreviousImage } = service.Internal;
  const swapped = withSpecs(
    service,
    {
      spec: withAutoscaledReplicas(previousSpec, desiredReplicas(service.Spec)),
      credentials: PreviousCredentials,
      image: PreviousImage,
    },
    { spec: service.Spec, credentials: Credentials, image: Image },
    isRollbackTarget(view, service, now) ? {} : { PreviousSpecUnfinished: true },
  );
  const UpdateStatus = { State: 'rollback_started', StartedAt: now, Message: 'manually requested rollback' } as const;
  const restored = withRolledBackImage(swapped, service);
  return newVersion(isJob(previousSpec) ? restored : { ...restored, UpdateStatus }, service, now);
}

/**
 * Returns the spec that a rollback gives a service, if it has a previous one. A rotation may have replaced a leaked secret,
 * so the rollback keeps it. The exception is an unfinished update that is nothing but the rotation: the service may be
 * unable to run with the new content, and the earlier one cannot be read to rotate back to it. Implicit volumes stay too.
 */
export function specToRestore(view: View, service: Service): ServiceSpec | undefined {
  const previous = previousWithRotations(view, service);
  return previous && keepImplicitVolumes(view, previous, service.Spec);
}

function previousWithRotations(view: View, service: Service): ServiceSpec | undefined {
  const { Spec, PreviousSpec, Internal } = service;
  if (PreviousSpec === undefined) return undefined;
  const rotated = keepRotations(view, PreviousSpec, Spec);
  if (rotated === PreviousSpec) return PreviousSpec;
  const scaled = withAutoscaledReplicas(rotated, desiredReplicas(Spec));
  const isOnlyRotation = isEquivalentSpec(scaled, Spec) && isSameImage(Internal.PreviousImage, Internal.Image);
  return isOnlyRotation && !isRolloutFinished(view, service) ? PreviousSpec : rotated;
}

/**
 * Reports whether a change of the spec can leave `PreviousSpec` as it is, now or at any time before the service gets a new
 * version. Otherwise the current spec takes its place. A tag that is being resolved can still start a rollout.
 */
export function mayKeepPreviousSpec(view: View, service: Service): boolean {
  const { Canary, Image } = service.Internal;
  const mayStartRollout = Image?.State === 'resolving' && service.UpdateStatus === undefined;
  return Canary !== undefined || mayStartRollout || !isRolloutFinished(view, service);
}

/**
 * Reports whether the current spec is a better target for a rollback than the previous one. During a manual rollback
 * from a failed spec, that is the case even before the rollback finishes.
 */
function isRollbackTarget(view: View, service: Service, now: Timestamp): boolean {
  if (service.Internal.Canary !== undefined) return false;
  if (service.Internal.PreviousSpecUnfinished === true || isRolloutFinished(view, service)) return true;
  return hasPassedMonitoring(view, service, (parseInstant(now) ?? 0) - clockOffsetMs(view));
}

/**
 * Reports whether all tasks of an update in progress have been ready for the monitor period. The docker CLI returns at that
 * point, while the update may still wait for its last delay.
 */
function hasPassedMonitoring(view: View, service: Service, now: Instant): boolean {
  if (service.UpdateStatus?.State !== 'updating' || service.Internal.Rollout?.Failed.length !== 0) return false;
  const latestStart = now - updatePolicy(service.Spec).monitorMs;
  let hasLiveTask = false;
  // Slots are updated in ascending order, so the last ones usually end the search.
  for (const slot of [...view.slotsOfService(service.ID)].reverse())
    for (const task of view.tasksOfSlot(service.ID, slot)) {
      if (!isLive(task)) continue;
      const since = readySince(task);
      if (since === undefined || since > latestStart) return false;
      if (isDirty(view, service, task)) return false;
      hasLiveTask = true;
    }
  return hasLiveTask;
}

/** Reports whether the current spec was rolled out completely, or needed no rollout. */
function isRolloutFinished(view: View, service: Service): boolean {
  if (service.UpdateStatus !== undefined) return !isRolling(service) && !isPaused(service);
  if (service.Internal.SpecUnfinished === true) return false;
  if (isJob(service.Spec) || isSpecProcessed(service)) return true;
  // The update loop may not have seen the spec yet.
  for (const task of view.tasksOfService(service.ID)) if (isLive(task) && isDirty(view, service, task)) return false;
  return true;
}

/** Sets both specs and clears the status of the last update, including a pause. */
function withSpecs(
  service: Service,
  current: SpecUpdate,
  previous: SpecUpdate | undefined,
  flags: Pick<Service['Internal'], 'SpecUnfinished' | 'PreviousSpecUnfinished' | 'Canary'>,
): Service {
  const { UpdateStatus: _status, PreviousSpec: _previous, ...unchanged } = service;
  const {
    Credentials: _credentials,
    PreviousCredentials: _previousCredentials,
    Image: _image,
    PreviousImage: _previousImage,
    ImageWatchError: _watchError,
    Rollout: _rollout,
    Canary: _canary,
    SpecUnfinished: _unfinished,
    PreviousSpecUnfinished: _previousUnfinished,
    SkippedRun,
    ReleaseCheck,
    ...internal
  } = service.Internal;
  const keepsTasks =
    (SkippedRun || ReleaseCheck) &&
    haveSameContainers(service.Spec, current.spec) &&
    isSameImage(service.Internal.Image, current.image);
  return {
    ...unchanged,
    Spec: current.spec,
    ...(previous && { PreviousSpec: previous.spec }),
    Internal: {
      ...internal,
      ...(current.credentials && { Credentials: current.credentials }),
      ...(previous?.credentials && { PreviousCredentials: previous.credentials }),
      ...(current.image && { Image: current.image }),
      ...(previous?.image && { PreviousImage: previous.image }),
      ...(keepsTasks && SkippedRun && { SkippedRun }),
      ...(keepsTasks && ReleaseCheck && { ReleaseCheck }),
      ...flags,
    },
  };
}

function newVersion(service: Service, before: Service, now: Timestamp): ServiceChange {
  const object = withNextJobIteration(withScalingRecord(service, before, now), before, now);
  return { kind: 'put', table: 'service', object, newVersion: true };
}
