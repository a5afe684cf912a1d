import { NO_SERVICE, type Service, type ServiceId } from '../../model/index.ts';
import type { Changed, View } from '../../store/index.ts';
import { keyedLoop } from '../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../runtime/loop.ts';
import { eachInSteps } from '../runtime/steps.ts';
import { type Decision, settled, shareOfWork, Worklist } from '../runtime/worklist.ts';
import {
  isLarge,
  isLive,
  isOrderLost,
  isReplicated,
  LARGE_SERVICE,
  ServiceSurvey,
  wishChanged,
} from '../tasks/index.ts';
import { followPlan, type Plan, Planning, planRemoval } from './decide.ts';
import { SlotBook } from './occupied-slots.ts';

/**
 * Keeps replicated services at their number of slots, and takes down the tasks of services that are gone, of whatever mode. What
 * takes several acts is planned once and made anew when something changed that may change the plan.
 */
export function replicateLoop(): Loop {
  const services = new Worklist<ServiceId>('replicate');
  const plans = new Map<ServiceId, Plan | Planning>();
  /** Of large services, and of those that are being looked at. */
  const books = new Map<ServiceId, SlotBook>();
  /** As long as a leadership begins. */
  let survey: ServiceSurvey | undefined;

  const markService = (id: ServiceId) => {
    plans.delete(id);
    services.mark(id);
  };

  const markChanged = (changed: Changed) => {
    if (changed.table === 'service' && wishChanged(changed.before, changed.after)) markService(changed.id as ServiceId);
    // A live task that vanished leaves its slot empty; a live one without service has to go.
    if (changed.table !== 'task') return;
    const { before, after } = changed;
    const task = after ?? before;
    if (task !== undefined) {
      survey?.doubt(task.ServiceID);
      books.get(task.ServiceID)?.note(before, after);
    }
    if (after === undefined && before !== undefined && isLive(before)) markService(before.ServiceID);
    if (isOrderLost(before, after)) markService(after.ServiceID);
  };

  /** The plan for a service, unless more has to be looked at, and how much was. */
  const makePlan = (view: View, service: Service, known: Planning | undefined, context: LoopContext) => {
    const { ID } = service;
    const book = books.get(ID) ?? new SlotBook(view.slotsOfService(ID));
    // Should it fail half-way, all is read anew.
    books.delete(ID);
    const planning = known ?? new Planning(view, service, book);
    const { plan, walked } = planning.goOn(view, shareOfWork(context));
    if (plan === undefined) plans.set(ID, planning);
    // What gives up many slots leaves more to look at again than to know.
    const isWorthIt = isLarge(service) && (plan?.empty.length ?? 0) < LARGE_SERVICE;
    if (plan === undefined || isWorthIt) books.set(ID, book);
    return { plan, walked };
  };

  const planFor = (view: View, id: ServiceId, service: Service | undefined, context: LoopContext) => {
    const known = plans.get(id);
    plans.delete(id);
    if (known !== undefined && !(known instanceof Planning)) return { plan: known, walked: 0 };
    if (service !== undefined) return makePlan(view, service, known, context);
    books.delete(id);
    const plan = planRemoval(view, id);
    return { plan, walked: plan.stop.length };
  };

  const decide = (view: View, id: ServiceId, context: LoopContext): Decision => {
    const service = view.get('service', id);
    // Containers that were started by hand never had a service.
    if (id === NO_SERVICE || (service !== undefined && !isReplicated(service))) return settled;
    const { plan, walked } = planFor(view, id, service, context);
    if (plan === undefined) return { transactions: [], more: true, walked };
    const decision = followPlan(view, id, service, plan, context);
    if (decision.more === true) plans.set(id, plan);
    return { ...decision, walked };
  };

  function* begin(view: View) {
    const found = new ServiceSurvey();
    survey = found;
    yield* eachInSteps(view.list('task'), (task) => found.note(task));
    yield* eachInSteps(view.list('service'), (service) => {
      if (!isReplicated(service)) return;
      if (!found.isAtRest(service)) services.mark(service.ID);
      else if (isLarge(service)) books.set(service.ID, new SlotBook([], found.liveSlots(service.ID)));
    });
    // Those that went away while nobody led.
    yield* eachInSteps(found.services(), (id) => {
      if (view.get('service', id) === undefined) services.mark(id);
    });
    survey = undefined;
  }

  return keyedLoop({
    name: 'replicate',
    keys: services,
    start(view) {
      plans.clear();
      books.clear();
      survey = undefined;
      return begin(view);
    },
    mark: markChanged,
    decide,
  });
}
