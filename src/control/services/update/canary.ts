/**
 * A canary limits an update to a few slots. The write that accepts the spec chooses them, so no loop ever sees the new
 * spec without the limit. Until the promotion, every other slot counts as up to date with the previous spec and is
 * refilled from it (see `specVersionOfSlot`). The rolling update therefore runs as usual, but waits instead of completing.
 */

import { type Instant, trueFirst } from '../../../base/index.ts';
import {
  type Canary,
  canarySize,
  commandOf,
  desiredReplicas,
  desiredSlots,
  labelValue,
  nameOf,
  probeProblem,
  readySince,
  type Service,
  type ServiceImage,
  type ServiceSpec,
  type Task,
  type TaskTemplate,
  taskSpecOf,
  templateDifference,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { failureReports } from '../../network/ingress/index.ts';
import { replicaState, slotsOf } from '../../replicas/state/index.ts';
import { findPrimary, isDirty, isLive, isPaused, needsPrimary } from '../../replicas/tasks/index.ts';
import type { Decision } from '../../runtime/worklist.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { withExplanation } from './status.ts';

const FAILING_POLL_MS = 5_000;

/**
 * Returns the canary that a service has after an update to `next`, if any.
 *
 * @param stableVersion The template version of the spec that is the service's `PreviousSpec` after the update.
 */
export function chooseCanary(
  view: View,
  service: Service,
  next: { readonly spec: ServiceSpec; readonly image: ServiceImage | undefined },
  stableVersion: number | undefined,
): Canary | undefined {
  const requestedSize = canarySize(next.spec);
  if (requestedSize === undefined || stableVersion === undefined) return undefined;
  // One replica stays stable. A service with a single replica gets another one for that (see `desiredSlots`).
  const size = Math.max(1, Math.min(requestedSize, desiredReplicas(next.spec) - 1));
  const changesContainers = (version: number) => {
    const template = view.template(service.ID, version);
    return template !== undefined && templateDifference(template, withSpec(template, next)) === 'other';
  };
  if (!changesContainers(stableVersion)) return undefined;
  const existing = service.Internal.Canary;
  const isSameVersion = !changesContainers(service.Internal.SpecVersion);
  // Scaling neither starts a canary nor ends one.
  if (existing === undefined && isSameVersion) return undefined;
  const isOccupied = (slot: number) => [...view.tasksOfSlot(service.ID, slot)].some(isLive);
  const hasSameSetting = service.Spec.Labels?.['ruche.update.canary'] === next.spec.Labels?.['ruche.update.canary'];
  if (existing !== undefined && isSameVersion && hasSameSetting) {
    // Scaling must not replace a stable replica with the untried version, so a percentage can only shrink.
    const occupiedFirst = new Set([...existing.Slots.filter(isOccupied), ...existing.Slots]);
    return { Slots: [...occupiedFirst].slice(0, size) };
  }
  const Slots: number[] = [];
  const primarySlot = needsPrimary(service) ? findPrimary(view, service.ID)?.Slot : undefined;
  // The slots of an earlier canary come first, so that a second attempt replaces the first.
  for (const slot of new Set([
    ...(existing?.Slots ?? []),
    ...[...view.slotsOfService(service.ID)].sort((a, b) => trueFirst(a !== primarySlot, b !== primarySlot) || a - b),
  ])) {
    if (Slots.length >= size) break;
    if (isOccupied(slot)) Slots.push(slot);
  }
  // A service without replicas has no traffic to protect, unless it was scaled to zero during a canary.
  return Slots.length > 0 ? { Slots } : existing && { Slots: existing.Slots };
}

function withSpec(
  { ServiceID, SpecVersion, ServiceName, Internal }: TaskTemplate,
  { spec, image }: { readonly spec: ServiceSpec; readonly image: ServiceImage | undefined },
): TaskTemplate {
  return {
    ...{ ServiceID, SpecVersion, ServiceName, Internal },
    Spec: taskSpecOf(spec),
    ...(spec.Labels && { ServiceLabels: spec.Labels }),
    ...(spec.EndpointSpec && { EndpointSpec: spec.EndpointSpec }),
    ...(image && { Image: image }),
  };
}

/** Reports whether the only replica of a service must keep serving, because the extra stable one is not ready yet. */
export function awaitsStableReplica(view: View, service: Service): boolean {
  const { Canary: canary } = service.Internal;
  if (canary === undefined || desiredSlots(service) === desiredReplicas(service.Spec)) return false;
  const tasks = [...view.tasksOfService(service.ID)].filter(({ DesiredState }) => DesiredState !== 'remove');
  const stable = tasks.filter(({ Slot }) => !canary.Slots.includes(Slot));
  // The wait would never end for a replica that its restart policy has given up.
  if (stable.length > 0 && !stable.some(isLive)) return false;
  const serving = slotsOf(view, service).slots.flatMap((slot) => servingTask(view, service, slot, 'any') ?? []);
  return serving.length > 0 && serving.every(({ Slot }) => canary.Slots.includes(Slot));
}

function servingTask(
  view: View,
  service: Service,
  slot: readonly Task[],
  version: 'any' | 'current',
): Task | undefined {
  const { storeTime: now } = view;
  const replica = replicaState(view, service, slot, { since: now, now, version });
  return replica.state === 'ready' || replica.state === 'stable' ? replica.task : undefined;
}

/** Decides what an update does once its canary has been rolled out: it starts to wait, or it promotes the canary. */
export function decideCanary(view: View, service: Service, canary: Canary, now: Instant): Decision {
  const { UpdateStatus, Internal } = service;
  if (canary.IsWaiting !== true && UpdateStatus !== undefined) {
    const waiting: Service = {
      ...service,
      UpdateStatus: withExplanation(UpdateStatus, { Message: waitingMessage(service) }),
      Internal: { ...Internal, Canary: { ...canary, IsWaiting: true } },
    };
    return { transactions: [putIfUnchanged('service', waiting)] };
  }
  // The report of a proxy does not wake the update loop.
  if (hasFailingCanary(view, service)) return { transactions: [], recheckAt: now + FAILING_POLL_MS };
  const promoteAt = promotionTime(view, service);
  if (promoteAt === undefined || now < promoteAt) return { transactions: [], recheckAt: promoteAt };
  return { transactions: [canaryPromotion(service)] };
}

/** Reports whether a proxy gets clearly more errors from a task of the canary than from the other replicas. */
export function hasFailingCanary(view: View, service: Service): boolean {
  const { Canary: canary } = service.Internal;
  if (canary === undefined) return false;
  const tasks = failureReports(view)
    .flatMap(({ FailingTasks = [] }) => FailingTasks)
    .flatMap((id) => view.get('task', id) ?? []);
  return tasks.some(
    (task) =>
      task.ServiceID === service.ID &&
      isLive(task) &&
      canary.Slots.includes(task.Slot) &&
      !isDirty(view, service, task),
  );
}

function waitingMessage(service: Service): string {
  const command = commandOf({ Kind: 'promote-canary', Service: nameOf('service', service) });
  if (labelValue(service.Spec, 'ruche.update.promote') === 'manual') return `the canary is waiting for: ${command}`;
  const duration = service.Spec.Labels?.['ruche.update.promote'];
  return `the canary is waiting for ${duration} without a failure, or for: ${command}`;
}

/**
 * Returns the store time at which a waiting canary is promoted if its tasks keep running. It is `undefined` if the
 * promotion is manual, or while a task of the canary is not ready or its node cannot run its probes. Each of these, and
 * a restart, starts the wait again. It is also `undefined` while `hasFailingCanary` holds.
 */
export function promotionTime(view: View, service: Service): Instant | undefined {
  const waitMs = labelValue(service.Spec, 'ruche.update.promote');
  const { Canary: canary } = service.Internal;
  if (waitMs === 'manual' || canary?.IsWaiting !== true || hasFailingCanary(view, service)) return undefined;
  let latestStart: Instant | undefined;
  for (const slot of canary.Slots) {
    const tasks = [...view.tasksOfSlot(service.ID, slot)].filter(({ DesiredState }) => DesiredState !== 'remove');
    // The slot was scaled away.
    if (tasks.length === 0) continue;
    const serving = servingTask(view, service, tasks, 'current');
    if (serving === undefined || probeProblem(serving.Status) !== undefined) return undefined;
    latestStart = Math.max(latestStart ?? 0, readySince(serving) ?? 0);
  }
  return latestStart === undefined ? undefined : latestStart + waitMs;
}

/**
 * Decides the promotion of a canary, after which the update continues with all other slots.
 *
 * @throws {RucheError} `canary-absent` if the service has no canary, and `canary-paused` if its update has failed.
 */
export function canaryPromotion(service: Service): Transaction {
  requireCanary(service);
  const { UpdateStatus } = service;
  if (isPaused(service))
    throw controlError('canary-paused', { service: nameOf('service', service), status: UpdateStatus?.Message ?? '' });
  // The rest of the update counts its own slots and failures.
  const { Canary: _canary, Rollout: _rollout, ...Internal } = service.Internal;
  return putIfUnchanged('service', {
    ...service,
    ...(UpdateStatus && { UpdateStatus: withExplanation(UpdateStatus, { Message: 'update in progress' }) }),
    Internal,
  });
}

/** @throws {RucheError} `canary-absent` if the service has no canary. */
export function requireCanary(service: Service): void {
  if (service.Internal.Canary === undefined)
    throw controlError('canary-absent', {
      service: nameOf('service', service),
      hasPreviousSpec: service.PreviousSpec !== undefined,
    });
}
