import { type Service, type TaskId, timestamp, type UpdateState, type UpdateStatus } from '../../model/index.ts';
import type { Transaction } from '../../store/index.ts';
import type { LoopContext } from '../runtime/loop.ts';

/** Reports whether an update or rollback is in progress. */
export function isRolling(service: Service): boolean {
  const state = service.UpdateStatus?.State;
  return state === 'updating' || state === 'rollback_started';
}

/** Reports whether a failure paused the update. Only a new spec resumes it. */
export function isPaused(service: Service): boolean {
  const state = service.UpdateStatus?.State;
  return state === 'paused' || state === 'rollback_paused';
}

/**
 * Reports whether the update loop has processed the current spec, either by starting a rollout or by calling
 * `skipRollout`.
 */
export function isSpecProcessed(service: Service): boolean {
  return service.Internal.Rollout?.Version === service.Version.Index;
}

/**
 * Reports whether an update is in progress or paused, or may still start because the current spec has not been
 * processed.
 */
export function isUpdateUnfinished(service: Service): boolean {
  const state = service.UpdateStatus?.State;
  return state === undefined ? !isSpecProcessed(service) : isRolling(service) || isPaused(service);
}

/**
 * Records that the current spec needs no rollout. Outdated tasks on paused nodes are replaced when those nodes become
 * active.
 */
export function skipRollout(service: Service): Transaction {
  const Rollout = { Version: service.Version.Index, Slots: 0, Failed: [] };
  return write(service, { ...service, Internal: { ...service.Internal, Rollout } });
}

/** Starts the rollout of the current spec over `slots` slots. A requested rollback keeps its status. */
export function startRollout(service: Service, slots: number, context: LoopContext): Transaction {
  const status: UpdateStatus = isRolling(service)
    ? statusOf(service)
    : { State: 'updating', StartedAt: timestamp(context.now), Message: 'update in progress' };
  const Rollout = { Version: service.Version.Index, Slots: slots, Failed: [] };
  return write(service, { ...service, UpdateStatus: status, Internal: { ...service.Internal, Rollout } });
}

/** Marks the update or rollback as completed. */
export function completeRollout(service: Service, context: LoopContext): Transaction {
  const rolledBack = service.UpdateStatus?.State === 'rollback_started';
  return finishWithState(
    service,
    rolledBack ? 'rollback_completed' : 'completed',
    rolledBack ? 'rollback completed' : 'update completed',
    context,
  );
}

/** Pauses the update or rollback. */
export function pauseRollout(service: Service, message: string): Transaction {
  const state = service.UpdateStatus?.State === 'rollback_started' ? 'rollback_paused' : 'paused';
  return write(service, { ...service, UpdateStatus: { ...statusOf(service), State: state, Message: message } });
}

/** Records failures that do not stop the update. */
export function recordFailures(service: Service, failed: readonly TaskId[]): Transaction {
  return write(service, withFailures(service, failed));
}

export function withFailures(service: Service, failed: readonly TaskId[]): Service {
  const { Rollout } = service.Internal;
  if (Rollout === undefined) return service;
  const all = [...Rollout.Failed, ...failed];
  return { ...service, Internal: { ...service.Internal, Rollout: { ...Rollout, Failed: all } } };
}

/**
 * Restores the previous spec and its registry credentials, and discards the failed spec. Returns `undefined` if there
 * is no previous spec.
 */
export function rollBack(service: Service, message: string, context: LoopContext): Transaction | undefined {
  const { PreviousSpec, ...rest } = service;
  if (PreviousSpec === undefined) return undefined;
  const {
    PreviousCredentials,
    Credentials: _credentials,
    PreviousSpecVersion: _before,
    Rollout: _failed,
    ...internal
  } = service.Internal;
  const restored: Service = {
    ...rest,
    Spec: PreviousSpec,
    UpdateStatus: { State: 'rollback_started', StartedAt: timestamp(context.now), Message: message },
    Internal: { ...internal, ...(PreviousCredentials === undefined ? {} : { Credentials: PreviousCredentials }) },
  };
  return {
    preconditions: [unchanged(service)],
    changes: [{ kind: 'put', table: 'service', object: restored, newVersion: true }],
  };
}

function finishWithState(service: Service, state: UpdateState, message: string, context: LoopContext): Transaction {
  const status: UpdateStatus = {
    ...statusOf(service),
    State: state,
    Message: message,
    CompletedAt: timestamp(context.now),
  };
  return write(service, { ...service, UpdateStatus: status });
}

function statusOf(service: Service): UpdateStatus {
  return service.UpdateStatus ?? { State: 'updating', StartedAt: service.UpdatedAt, Message: 'update in progress' };
}

function write(service: Service, replacement: Service): Transaction {
  return { preconditions: [unchanged(service)], changes: [{ kind: 'put', table: 'service', object: replacement }] };
}

const unchanged = (service: Service) =>
  ({ kind: 'revision', table: 'service', id: service.ID, revision: service.Internal.Revision }) as const;
