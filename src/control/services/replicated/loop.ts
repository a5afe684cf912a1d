import { NO_SERVICE, type Service, type ServiceId } from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import {
  isLarge,
  isLive,
  isReplicated,
  isShutdownReverted,
  LARGE_SERVICE_REPLICAS,
  ServiceSurvey,
} from '../../replicas/tasks/index.ts';
import { desiredStateChanged } from '../../runtime/desired-state.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { budgetShare, type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { executePlan, type Plan, Planner, planRemoval } from './decide.ts';
import { SlotIndex } from './occupied-slots.ts';

/**
 * Creates the loop that keeps replicated services at their replica count and removes the tasks of deleted services of
 * any mode.
 *
 * Work that spans several passes is planned once, and planned again only after a change that could affect the plan.
 */
export function replicateLoop(): Loop {
  const services = new Worklist<ServiceId>('replicate');
  const plans = new Map<ServiceId, Plan | Planner>();
  /** Slot indexes of large services and of services that are being planned. */
  const slotIndexes = new Map<ServiceId, SlotIndex>();
  /** Set only during the initial scan of a leadership term. */
  let survey: ServiceSurvey | undefined;

  const markService = (id: ServiceId) => {
    plans.delete(id);
    services.mark(id);
  };

  const markChanged = (changed: Changed) => {
    if (changed.table === 'service' && desiredStateChanged(changed.before, changed.after))
      markService(changed.id as ServiceId);
    // Deleting a live task leaves its slot empty, and a live task without a service must be removed.
    if (changed.table !== 'task') return;
    const { before, after } = changed;
    const task = after ?? before;
    if (task !== undefined) {
      survey?.invalidate(task.ServiceID);
      slotIndexes.get(task.ServiceID)?.update(before, after);
    }
    if (after === undefined && before !== undefined && isLive(before)) markService(before.ServiceID);
    if (isShutdownReverted(before, after)) markService(after.ServiceID);
  };

  /** Advances the planning for a service. Returns the plan if it is complete, and the number of tasks scanned. */
  const advancePlan = (view: View, service: Service, existing: Planner | undefined, context: LoopContext) => {
    const { ID } = service;
    const index = slotIndexes.get(ID) ?? new SlotIndex(view.slotsOfService(ID));
    // Drop the index first, so that it is rebuilt if planning throws.
    slotIndexes.delete(ID);
    const planner = existing ?? new Planner(view, service, index);
    const { plan, scanned } = planner.advance(view, budgetShare(context));
    if (plan === undefined) plans.set(ID, planner);
    // After a large scale-down, rebuilding the index is cheaper than updating it.
    const keepsIndex = isLarge(service) && (plan?.slotsToEmpty.length ?? 0) < LARGE_SERVICE_REPLICAS;
    if (plan === undefined || keepsIndex) slotIndexes.set(ID, index);
    return { plan, scanned };
  };

  const planFor = (view: View, id: ServiceId, service: Service | undefined, context: LoopContext) => {
    const existing = plans.get(id);
    plans.delete(id);
    if (existing !== undefined && !(existing instanceof Planner)) return { plan: existing, scanned: 0 };
    if (service !== undefined) return advancePlan(view, service, existing, context);
    slotIndexes.delete(id);
    const plan = planRemoval(view, id);
    return { plan, scanned: plan.tasksToRemove.length };
  };

  const decide = (view: View, id: ServiceId, context: LoopContext): Decision => {
    const service = view.get('service', id);
    // Standalone containers have no service.
    if (id === NO_SERVICE || (service !== undefined && !isReplicated(service))) return settled;
    const { plan, scanned } = planFor(view, id, service, context);
    if (plan === undefined) return { transactions: [], more: true, scanned };
    const decision = executePlan(view, id, service, plan, context);
    if (decision.more === true) plans.set(id, plan);
    return { ...decision, scanned };
  };

  function* initialScan(view: View) {
    const initialSurvey = new ServiceSurvey();
    survey = initialSurvey;
    yield* eachInSteps(view.list('task'), (task) => initialSurvey.record(task));
    yield* eachInSteps(view.list('service'), (service) => {
      if (!isReplicated(service)) return;
      if (!initialSurvey.isConverged(service)) services.mark(service.ID);
      else if (isLarge(service)) slotIndexes.set(service.ID, new SlotIndex([], initialSurvey.liveSlots(service.ID)));
    });
    // Find services that were deleted while there was no leader.
    yield* eachInSteps(initialSurvey.services(), (id) => {
      if (view.get('service', id) === undefined) services.mark(id);
    });
    survey = undefined;
  }

  return keyedLoop({
    name: 'replicate',
    keys: services,
    start(view) {
      plans.clear();
      slotIndexes.clear();
      survey = undefined;
      return initialScan(view);
    },
    mark: markChanged,
    decide,
  });
}
