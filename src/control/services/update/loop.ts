import type { NodeId, Service, ServiceId } from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import {
  currentVersion,
  isGlobal,
  isLarge,
  isPaused,
  isReplicated,
  isRolling,
  isShutdownReverted,
  placementChanged,
  ServiceSurvey,
  secondCopyDeadline,
  slotKey,
  slotKeyOf,
} from '../../replicas/tasks/index.ts';
import { desiredStateChanged } from '../../runtime/desired-state.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { budgetShare, type Decision, earliest, settled, Worklist } from '../../runtime/worklist.ts';
import { decideUpdate, keepsOldTasks, resolveOverlaps } from './decide.ts';
import { failedTaskIn } from './failure.ts';
import { decideFallback } from './fallback.ts';
import { expectsRoom } from './one-then-all.ts';
import { Rollout } from './rollout.ts';

/**
 * Creates the control loop for rolling updates, which corresponds to SwarmKit's updater.
 *
 * The loop reads all tasks of a service after a spec change and once after a leader election. After that, it reads only
 * the slots whose tasks changed, and only for services that are being updated.
 */
export function updateLoop(): Loop {
  const services = new Worklist<ServiceId>('update');
  const rollouts = new Map<ServiceId, Rollout>();
  /** The `SpecVersion` of each large service whose tasks are up to date. Replica and label changes keep it valid. */
  const upToDateVersions = new Map<ServiceId, number>();
  /** The services whose old tasks wait for a second copy of the new image. */
  const awaitingCopy = new Set<ServiceId>();
  /** Set only during the initial scan after a leader election. */
  let survey: ServiceSurvey | undefined;

  const markChanged = (changed: Changed) => {
    if (changed.table === 'service') {
      const id = changed.id as ServiceId;
      if (rollouts.has(id) || desiredStateChanged(changed.before, changed.after)) services.mark(id);
    }
    if (changed.table === 'node' && placementChanged(changed.before, changed.after)) markNode(changed.id as NodeId);
    if (changed.table !== 'task') return;
    const task = changed.after ?? changed.before;
    if (task !== undefined) survey?.invalidate(task.ServiceID);
    const rollout = task === undefined ? undefined : rollouts.get(task.ServiceID);
    if (isShutdownReverted(changed.before, changed.after)) {
      upToDateVersions.delete(changed.after.ServiceID);
      services.mark(changed.after.ServiceID);
    }
    if (task === undefined || rollout === undefined) return;
    rollout.markDirty(slotKeyOf(task));
    const failed = failedTaskIn(changed);
    if (failed !== undefined) rollout.failed.push(failed);
    services.mark(task.ServiceID);
  };

  /** The state and availability of a node determine whether its slots take part in updates of global services. */
  const markNode = (nodeId: NodeId) => {
    for (const [id, rollout] of rollouts) {
      if (!rollout.isGlobal) continue;
      rollout.markDirty(slotKey(id, { kind: 'node', nodeId }));
      services.mark(id);
    }
  };

  const decide = (view: View, id: ServiceId, context: LoopContext): Decision => {
    const service = view.get('service', id);
    const cached = rollouts.get(id);
    const upToDateVersion = upToDateVersions.get(id);
    // Drop the cached state first, so that everything is read again if this function throws.
    rollouts.delete(id);
    upToDateVersions.delete(id);
    awaitingCopy.delete(id);
    if (service === undefined || !(isReplicated(service) || isGlobal(service))) return settled;
    if (service.UpdateStatus === undefined && upToDateVersion === service.Internal.SpecVersion) {
      upToDateVersions.set(id, upToDateVersion);
      return settled;
    }
    const hasCanary = service.Internal.Canary !== undefined;
    const isCacheValid = cached?.version === service.Version.Index && cached.isCanary === hasCanary;
    const rollout = isCacheValid ? cached : Rollout.create(view, service, isGlobal(service));
    const before = isCacheValid ? rollout.scannedTasks : 0;
    rollout.continueScan(view, service, budgetShare(context));
    const scanned = rollout.scannedTasks - before;
    if (!rollout.isScanned) {
      rollouts.set(id, rollout);
      return { transactions: [], more: true, scanned };
    }
    const decision = isPaused(service)
      ? resolveOverlaps(view, service, rollout, context)
      : advance(view, service, rollout, context);
    const isInProgress =
      rollout.overlapping.size > 0 || (!isPaused(service) && (isRolling(service) || decision.transactions.length > 0));
    if (isInProgress) rollouts.set(id, rollout);
    else if (isLarge(service) && rollout.isSettled && !hasCanary)
      upToDateVersions.set(id, service.Internal.SpecVersion);
    return {
      ...decision,
      scanned,
      recheckAt: earliest(decision.recheckAt, watchCopy(view, service, rollout, context)),
    };
  };

  /** Registers an update that waits for a second copy of its image, and returns when that wait ends at the latest. */
  const watchCopy = (view: View, service: Service, rollout: Rollout, { now }: LoopContext) => {
    if (!keepsOldTasks(view, service, rollout, now)) return undefined;
    awaitingCopy.add(service.ID);
    return secondCopyDeadline(view, currentVersion(service));
  };

  function* initialScan(view: View) {
    const newSurvey = new ServiceSurvey();
    survey = newSurvey;
    yield* eachInSteps(view.list('task'), (task) => newSurvey.record(task));
    yield* eachInSteps(view.list('service'), (service) => {
      const isUnfinished = isRolling(service) || isPaused(service) || service.Internal.Canary !== undefined;
      const mayNeedUpdate = !isReplicated(service) || isUnfinished;
      if (mayNeedUpdate || !newSurvey.isConverged(service)) services.mark(service.ID);
      else if (isLarge(service)) upToDateVersions.set(service.ID, service.Internal.SpecVersion);
    });
    survey = undefined;
  }

  return keyedLoop({
    name: 'update',
    keys: services,
    start(view) {
      rollouts.clear();
      upToDateVersions.clear();
      awaitingCopy.clear();
      survey = undefined;
      return initialScan(view);
    },
    mark(changed) {
      // The wait also ends when the other managers become unreachable.
      if (changed.table === 'replicatedImage' || changed.table === 'node')
        for (const id of awaitingCopy) services.mark(id);
      markChanged(changed);
    },
    decide,
  });
}

/** Advances an update. Blocked slots are handled only when there is no other change, which could conflict. */
function advance(view: View, service: Service, rollout: Rollout, context: LoopContext): Decision {
  const decision = decideUpdate(view, service, rollout, context);
  if (expectsRoom(service, rollout)) return decision;
  const next = decision.transactions.length > 0 ? decision : decideFallback(view, service, rollout, context);
  return { ...decision, ...next, recheckAt: earliest(decision.recheckAt, rollout.blocked.next()) };
}
