import {
  advise,
  COMMAND,
  type Explanation,
  isJob,
  isScheduled,
  nameOf,
  pinOf,
  type Service,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { isCompletedOneShot } from '../../replicas/state/index.ts';
import { isDirty, isLive, isPaused, isRolling } from '../../replicas/tasks/index.ts';
import type { Write, WriteContext } from '../../runtime/write-context.ts';
import { admit } from '../admission/index.ts';
import { admittedUpdate } from './service.ts';

/**
 * Decides the replacement of all tasks of a service. Unlike a forced update, it keeps the pinned image and has no canary:
 * restarting a database must not upgrade it.
 *
 * @param repeats Allows a job, or a service that has completed, to run again.
 * @throws {RucheError} `restart-impossible`, or as `admittedUpdate` does.
 */
export function serviceRestart(view: View, service: Service, context: WriteContext, { repeats = false } = {}): Write {
  const { Spec, Internal } = service;
  const ForceUpdate = (Number(Spec.TaskTemplate?.ForceUpdate ?? 0) + 1) % 2 ** 32;
  const spec = { ...Spec, TaskTemplate: { ...Spec.TaskTemplate, ForceUpdate } };
  const admitted = admit({ view, origin: 'restart', live: service, spec });
  const reason = findObstacle(view, service, repeats);
  if (reason !== undefined) throw controlError('restart-impossible', { name: nameOf('service', service), reason });
  const options = { pin: pinOf(Internal.Image), credentials: Internal.Credentials, skipsCanary: true };
  return admittedUpdate(view, service, admitted, options, context);
}

/** Reports whether `ruche restart` would accept a service now. Repeating a job needs a confirmation. */
export function canRestart(view: View, service: Service): boolean {
  return findObstacle(view, service, true) === undefined;
}

function findObstacle(view: View, service: Service, repeats: boolean): Explanation | undefined {
  const { Spec, Internal } = service;
  const name = nameOf('service', service);
  if (isScheduled(Spec))
    return advise`it is a scheduled job; to start a run, use: ${{ Kind: 'run-job', Service: name }}`;
  if (Internal.Run !== undefined) return `it belongs to "${COMMAND.run}"`;
  const advice = advise`to repeat it, run: ${{ Kind: 'restart', Service: name }}`;
  if (!repeats && isJob(Spec)) return advise`it is a job; ${advice}`;
  if (!repeats && isCompletedOneShot(view, service)) return advise`it has completed; ${advice}`;
  if (Internal.Canary !== undefined) return 'it has a canary; promote or cancel that first';
  if (isRolling(service) || Internal.Image?.State === 'resolving')
    return advise`it is being updated; see: ${{ Kind: 'inspect-rollout', Service: name }}`;
  const hasOldTasks = [...view.tasksOfService(service.ID)].some((task) => isLive(task) && isDirty(view, service, task));
  if (isPaused(service) && hasOldTasks)
    return advise`that would spread a failed update; deploy it again, or run: ${{ Kind: 'roll-back', Service: name }}`;
  return undefined;
}
