import {
  desiredReplicas,
  type Service,
  type ServiceSpec,
  type TaskId,
  type UpdateStatus,
  withAutoscaledReplicas,
  withScalingRecord,
} from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import { isPaused, isRolling, timestampOf } from '../../replicas/tasks/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { putIfUnchanged, unchanged } from '../../runtime/writes.ts';
import { withRolledBackImage } from './rolled-back-images.ts';

/** Reports whether the update loop has started or skipped the rollout of the current spec. */
export function isSpecProcessed(service: Service): boolean {
  return service.Internal.Rollout?.Version === service.Version.Index;
}

/** Reports whether an update is in progress or paused, or may still start for an unprocessed spec. */
export function isUpdateUnfinished(service: Service): boolean {
  const state = service.UpdateStatus?.State;
  return state === undefined ? !isSpecProcessed(service) : isRolling(service) || isPaused(service);
}

/** Records that the spec needs no rollout. Outdated tasks on paused nodes are replaced when those become active. */
export function skipRollout(service: Service): Transaction {
  const Rollout = { Version: service.Version.Index, Slots: 0, Failed: [] };
  return putIfUnchanged('service', { ...service, Internal: { ...service.Internal, Rollout } });
}

/** Starts the rollout of the current spec over `slots` slots. A requested rollback keeps its status. */
export function startRollout(service: Service, slots: number, surplus: number, context: LoopContext): Transaction {
  const status: UpdateStatus = isRolling(service)
    ? statusOf(service)
    : { State: 'updating', StartedAt: timestampOf(context), Message: 'update in progress' };
  const Rollout = {
    Version: service.Version.Index,
    Slots: slots,
    Failed: [],
    ...(surplus > 0 && { Surplus: surplus }),
  };
  return putIfUnchanged('service', { ...service, UpdateStatus: status, Internal: { ...service.Internal, Rollout } });
}

type Explanation = Pick<UpdateStatus, 'Message' | 'Reason'>;

/** Replaces the message and its reason together. */
export function withExplanation({ Reason: _old, ...status }: UpdateStatus, next: Explanation): UpdateStatus {
  return { ...status, ...next };
}

const FALLBACK_NOTE = ' (start-first fell back to stop-first, because an old task blocked its replacement)';

/** Reports whether the current update has stopped an old task first, against its order. */
export function hasFallenBack(service: Service): boolean {
  return service.UpdateStatus?.Reason?.FellBack === true;
}

/** Adds to the status message that a slot was updated with stop-first, unless the message already has that note. */
export function recordFallback(service: Service): readonly Transaction[] {
  if (!isRolling(service) || hasFallenBack(service)) return [];
  const status = statusOf(service);
  const noted = { Message: status.Message + FALLBACK_NOTE, Reason: { ...status.Reason, FellBack: true } } as const;
  return [putIfUnchanged('service', { ...service, UpdateStatus: withExplanation(status, noted) })];
}

/** Marks the update or rollback as completed. */
export function completeRollout(service: Service, context: LoopContext): Transaction {
  const rolledBack = service.UpdateStatus?.State === 'rollback_started';
  const Message = `${rolledBack ? 'rollback' : 'update'} completed`;
  const outcome: Explanation = hasFallenBack(service)
    ? { Message: Message + FALLBACK_NOTE, Reason: { FellBack: true } }
    : { Message };
  const UpdateStatus: UpdateStatus = {
    ...withExplanation(statusOf(service), outcome),
    State: rolledBack ? 'rollback_completed' : 'completed',
    CompletedAt: timestampOf(context),
  };
  return putIfUnchanged('service', { ...service, UpdateStatus });
}

/** Pauses the update or rollback. */
export function pauseRollout(service: Service, cause: Explanation): Transaction {
  const state = service.UpdateStatus?.State === 'rollback_started' ? 'rollback_paused' : 'paused';
  return putIfUnchanged('service', {
    ...service,
    UpdateStatus: { ...withExplanation(statusOf(service), cause), State: state },
  });
}

/** Records failures that do not stop the update. */
export function recordFailures(service: Service, failed: readonly TaskId[]): Transaction {
  return putIfUnchanged('service', withFailures(service, failed));
}

export function withFailures(service: Service, failed: readonly TaskId[]): Service {
  const { Rollout } = service.Internal;
  if (Rollout === undefined) return service;
  const all = [...Rollout.Failed, ...failed];
  return { ...service, Internal: { ...service.Internal, Rollout: { ...Rollout, Failed: all } } };
}

/**
 * Restores the previous spec with its image and its registry credentials, and discards the failed spec.
 *
 * @param previous The result of `specToRestore`.
 */
export function rollBack(
  service: Service,
  previous: ServiceSpec,
  cause: Explanation,
  context: LoopContext,
): Transaction {
  const { PreviousSpec: _stored, ...rest } = service;
  const {
    PreviousCredentials,
    Credentials: _credentials,
    PreviousImage,
    Image: _image,
    PreviousSpecVersion: _before,
    Rollout: _failed,
    ReleaseCheck: _check,
    Canary: _canary,
    SpecUnfinished: _unfinished,
    PreviousSpecUnfinished: _previousUnfinished,
    ...internal
  } = service.Internal;
  const restored: Service = {
    ...rest,
    Spec: withAutoscaledReplicas(previous, desiredReplicas(service.Spec)),
    UpdateStatus: { State: 'rollback_started', StartedAt: timestampOf(context), ...cause },
    Internal: {
      ...internal,
      ...(PreviousCredentials && { Credentials: PreviousCredentials }),
      ...(PreviousImage && { Image: PreviousImage }),
    },
  };
  const object = withScalingRecord(withRolledBackImage(restored, service), service, timestampOf(context));
  return {
    preconditions: [unchanged('service', service)],
    changes: [{ kind: 'put', table: 'service', object, newVersion: true }],
  };
}

function statusOf(service: Service): UpdateStatus {
  return service.UpdateStatus ?? { State: 'updating', StartedAt: service.UpdatedAt, Message: 'update in progress' };
}
