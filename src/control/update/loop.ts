import type { NodeId, ServiceId } from '../../model/index.ts';
import type { Changed, View } from '../../store/index.ts';
import { keyedLoop } from '../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import {
  isGlobal,
  isLarge,
  isOrderLost,
  isReplicated,
  placementChanged,
  ServiceSurvey,
  slotKey,
  slotKeyOf,
  wishChanged,
} from '../tasks/index.ts';
import { type Decision, settled, shareOfWork, Worklist } from '../runtime/worklist.ts';
import { decideUpdate, finishHandovers } from './decide.ts';
import { endedIn } from './failure.ts';
import { Rollout } from './rollout.ts';
import { isPaused, isRolling } from './status.ts';

/**
 * Rolls new specs out over the slots of services (Swarm's updater). It reads all tasks of a service when what they are made of changed,
 * and once a leadership; then only slots whose tasks changed, and only of services that roll.
 */
export function updateLoop(): Loop {
  const services = new Worklist<ServiceId>('update');
  const rollouts = new Map<ServiceId, Rollout>();
  /** Large services whose tasks are all of their spec, by its `SpecVersion`: a change of replicas or labels leaves them so. */
  const settledAt = new Map<ServiceId, number>();
  /** As long as a leadership begins. */
  let survey: ServiceSurvey | undefined;

  const markChanged = (changed: Changed) => {
    if (changed.table === 'service') {
      const id = changed.id as ServiceId;
      if (rollouts.has(id) || wishChanged(changed.before, changed.after)) services.mark(id);
    }
    if (changed.table === 'node' && placementChanged(changed.before, changed.after)) markNode(changed.id as NodeId);
    if (changed.table !== 'task') return;
    const task = changed.after ?? changed.before;
    if (task !== undefined) survey?.doubt(task.ServiceID);
    const rollout = task === undefined ? undefined : rollouts.get(task.ServiceID);
    if (isOrderLost(changed.before, changed.after)) {
      settledAt.delete(changed.after.ServiceID);
      services.mark(changed.after.ServiceID);
    }
    if (task === undefined || rollout === undefined) return;
    rollout.touch(slotKeyOf(task));
    const end = endedIn(changed);
    if (end !== undefined) rollout.ended.push(end);
    services.mark(task.ServiceID);
  };

  /** A node that is paused or comes back decides whether its slots take part. */
  const markNode = (nodeId: NodeId) => {
    for (const [id, rollout] of rollouts) {
      if (!rollout.isGlobal) continue;
      rollout.touch(slotKey(id, { kind: 'node', nodeId }));
      services.mark(id);
    }
  };

  const decide = (view: View, id: ServiceId, context: LoopContext): Decision => {
    const service = view.get('service', id);
    const known = rollouts.get(id);
    const settledSpec = settledAt.get(id);
    // Should deciding fail half-way, all is read anew.
    rollouts.delete(id);
    settledAt.delete(id);
    if (service === undefined || !(isReplicated(service) || isGlobal(service))) return settled;
    if (service.UpdateStatus === undefined && settledSpec === service.Internal.SpecVersion) {
      settledAt.set(id, settledSpec);
      return settled;
    }
    const isKnown = known?.version === service.Version.Index;
    const rollout = isKnown ? known : Rollout.begin(view, service, isGlobal(service));
    const before = isKnown ? rollout.tasks : 0;
    rollout.readOn(view, service, shareOfWork(context));
    const walked = rollout.tasks - before;
    if (!rollout.isRead) {
      rollouts.set(id, rollout);
      return { transactions: [], more: true, walked };
    }
    const decision = isPaused(service)
      ? finishHandovers(view, service, rollout, context.committed ?? view)
      : decideUpdate(view, service, rollout, context);
    const goesOn =
      rollout.handovers.size > 0 || (!isPaused(service) && (isRolling(service) || decision.transactions.length > 0));
    if (goesOn) rollouts.set(id, rollout);
    else if (isLarge(service) && rollout.isSettled) settledAt.set(id, service.Internal.SpecVersion);
    return { ...decision, walked };
  };

  function* begin(view: View) {
    const found = new ServiceSurvey();
    survey = found;
    yield* eachInSteps(view.list('task'), (task) => found.note(task));
    yield* eachInSteps(view.list('service'), (service) => {
      const mayRoll = !isReplicated(service) || isRolling(service) || isPaused(service);
      if (mayRoll || !found.isAtRest(service)) services.mark(service.ID);
      else if (isLarge(service)) settledAt.set(service.ID, service.Internal.SpecVersion);
    });
    survey = undefined;
  }

  return keyedLoop({
    name: 'update',
    keys: services,
    start(view) {
      rollouts.clear();
      settledAt.clear();
      survey = undefined;
      return begin(view);
    },
    mark: markChanged,
    decide,
  });
}
