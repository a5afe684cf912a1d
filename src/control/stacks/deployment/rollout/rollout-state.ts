/**
 * What one step of a deployment knows. It is read from the store, so a new leader continues
 * exactly where the previous one stopped, and a dry run can predict the order of the services.
 */

import { assert, type Instant } from '../../../../base/index.ts';
import {
  isJob,
  isScheduled,
  type RevisionService,
  type Service,
  type ServiceProgress,
  type StoredStack,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { findDisconnections } from '../../../replicas/state/index.ts';
import { awaitsSecondCopy } from '../../../replicas/tasks/index.ts';
import { contentOf, latestRecord, nameOfSpec, servicesOf } from '../revisions/lookup.ts';
import type { Readiness } from '../revisions/readiness.ts';
import { desiredMembers } from './operation-members.ts';
import { activeProgress } from './progress.ts';
import { RouteOrder } from './route-order.ts';
import { advanceTransfer } from './route-transfer.ts';

/**
 * How long a service that was already failing gets to recover, if it is restarted or others need it, in milliseconds.
 */
export const RECOVERY_WAIT_MS = 30_000;

/** The keys of all maps and sets are the names of services. */
export interface RolloutState {
  readonly view: View;
  readonly stack: StoredStack;
  readonly now: Instant;
  readonly kind: 'release' | 'automatic-rollback' | 'manual-rollback';
  readonly live: ReadonlyMap<string, Service>;
  readonly desired: ReadonlyMap<string, RevisionService>;
  /** The services of the revision that a failure would roll back to. */
  readonly fallback: ReadonlyMap<string, RevisionService>;
  readonly routeOrder: RouteOrder;
  /** Why new tasks cannot reach an unchanged service. The release neither writes a service nor succeeds meanwhile. */
  readonly disconnections: ReadonlyMap<string, string>;
  readonly entries: ReadonlyMap<string, ServiceProgress>;
  /**
   * How far each service's tasks have come. There is no entry for a service that the deployment has not started yet.
   */
  readonly readiness: ReadonlyMap<string, Readiness>;
  /** The services that are not ready through no fault of the release. */
  readonly tolerated: ReadonlySet<string>;
  /** The services that give up a volume for which another one waits. */
  readonly handingOver: ReadonlySet<string>;
}

/** The state as the running step holds it. The functions that only decide get the read-only form. */
export interface MutableRolloutState extends RolloutState {
  readonly entries: Map<string, ServiceProgress>;
  readonly readiness: Map<string, Readiness>;
  readonly tolerated: Set<string>;
  readonly handingOver: Set<string>;
}

/**
 * Reads the state of a stack's deployment from the store.
 *
 * @param servicesOfRevision Returns the services of a revision. A plan passes it, because its revision is not stored yet.
 */
export function readRolloutState(
  view: View,
  stack: StoredStack,
  now: Instant,
  servicesOfRevision = (revision: number) => contentOf(view, stack, revision).Services,
): MutableRolloutState {
  const { State, Number: latest, RollbackTo, Origin } = latestRecord(stack);
  const isRollingBack = State === 'rolling-back';
  const byName = (services: readonly RevisionService[]) => {
    // A rollback ignores dependencies and restores all services at once. The outage should be short, and the old
    // versions have already run together.
    const ordered = isRollingBack ? services.map((service) => ({ ...service, DependsOn: [] })) : services;
    return new Map(ordered.map((service) => [nameOfSpec(service.Spec), service]));
  };
  const { Operation } = stack;
  const live = servicesOf(view, stack);
  const contentOfNumber = (revision: number | undefined) =>
    revision === undefined ? [] : servicesOfRevision(revision);
  const desired = byName(
    Operation ? desiredMembers(view, Operation, isRollingBack) : contentOfNumber(isRollingBack ? RollbackTo : latest),
  );
  // A rotation has nothing to do for a service that has been removed since it started.
  const progress = activeProgress(stack).filter(
    ({ Name, Action }) =>
      Operation === undefined || live.has(Name) || (Operation.Kind === 'restart' && Action !== 'none'),
  );
  const unwritten = progress.filter((entry) => entry.State === 'waiting' && entry.Action !== 'none');
  const submittedAs = Origin === 'rollback' ? 'manual-rollback' : 'release';
  return {
    view,
    stack,
    now,
    kind: isRollingBack ? 'automatic-rollback' : submittedAs,
    live,
    desired,
    fallback: byName(contentOfNumber(isRollingBack ? undefined : RollbackTo)),
    routeOrder: new RouteOrder(view, live, desired, new Set(unwritten.map(({ Name }) => Name))),
    disconnections: findDisconnections(view, stack),
    entries: new Map(progress.map((entry) => [entry.Name, entry])),
    readiness: new Map(),
    tolerated: new Set(),
    handingOver: new Set(),
  };
}

export function desiredOf({ desired }: RolloutState, name: string): RevisionService {
  const service = desired.get(name);
  assert(service !== undefined, 'a service that is not removed is in the revision', { name });
  return service;
}

/**
 * Reports whether the deployment continues if a service fails. That is so for a job that has been started, and that others
 * wait for only with `required: false`. A rotation continues past a service that was down before, because a rollback
 * would only bring back a value that may have leaked. Its rollback cannot repair a replica that was failing before.
 */
export function isOptional(state: RolloutState, name: string): boolean {
  const { Operation } = state.stack;
  if (Operation !== undefined) {
    if (Operation.Kind !== 'rotation') return false;
    if (Operation.SkipsRollback || Operation.Members.some(({ Name, WasDown }) => Name === name && WasDown)) return true;
    const { FailingBefore = 0 } = state.entries.get(name) ?? {};
    return state.kind === 'automatic-rollback' && FailingBefore > 0;
  }
  if (state.entries.get(name)?.StartedAt === undefined || !isJob(desiredOf(state, name).Spec)) return false;
  const waits = [...state.desired.values()].flatMap(({ DependsOn }) => DependsOn.filter((on) => on.Service === name));
  return waits.length > 0 && waits.every(({ Optional }) => Optional);
}

/**
 * Reports whether the deployment must still wait for a service. One that was done can have lost a task since, and all
 * must be ready at the same time.
 */
export function isUnfinished(
  { tolerated, readiness }: RolloutState,
  { Name, Action, State }: ServiceProgress,
): boolean {
  return !tolerated.has(Name) && Action !== 'remove' && State !== 'failed' && readiness.get(Name)?.state !== 'settled';
}

/** Reports whether a job that the deployment has started has a running task. */
export function isJobRunning({ view, live, stack }: RolloutState, { Name, Action }: ServiceProgress): boolean {
  const service = live.get(Name);
  if (service === undefined || stack.Operation !== undefined || Action === 'none' || Action === 'remove') return false;
  return isJob(service.Spec) && !isScheduled(service.Spec) && view.taskTotals(service.ID).running > 0;
}

/** Reports whether a service is about to take a route over from another one, or to give one up. */
export function isTransferDue({ view, live, now }: RolloutState, name: string): boolean {
  const service = live.get(name);
  return service !== undefined && advanceTransfer(view, service, now) !== undefined;
}

/** Reports whether a service that was already failing still gets time to recover. */
export function mayRecover({ stack, now }: RolloutState, { StartedAt = 0 }: ServiceProgress): boolean {
  return now < StartedAt + Math.min(RECOVERY_WAIT_MS, stack.Deployment.TimeoutMs / 2);
}

/** Reports whether only one manager has an image of the new revision. The deployment then stops no service to make way for it. */
export function lacksSecondCopy({ view, desired, now }: RolloutState): boolean {
  return [...desired.values()].some(({ Spec, Pin }) => {
    const Image = Pin && ({ State: 'pinned', Pin } as const);
    return awaitsSecondCopy(view, { Spec: Spec.TaskTemplate ?? {}, ...(Image && { Image }) }, now);
  });
}
