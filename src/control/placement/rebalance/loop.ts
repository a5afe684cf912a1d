import type { Instant } from '../../../base/index.ts';
import type { Rebalance, Service, ServiceId } from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { AutomaticRebalancing } from './automatic.ts';
import { followBatch, isMoving, noLongerFits, startBatch } from './decide.ts';
import { ended } from './writes.ts';

/** The key of the automatic planning in the worklist. No service has this ID. */
const AUTOMATIC = 'automatic';

/** This many services move tasks at the same time, or one for every `NODES_PER_MOVING_SERVICE` nodes if that is more. */
const MIN_MOVING_SERVICES = 5;
const NODES_PER_MOVING_SERVICE = 10;

/** How often a service that waits for its turn, for capacity or for a lost node is checked, in milliseconds. */
const POLL_MS = 1_000;

/** A move waits for capacity while other services move, and for this long after that. They may free what it needs. */
const CAPACITY_WAIT_MS = 10_000;

/**
 * A rebalancing that has not advanced for this long, in milliseconds, no longer makes others wait. Its owner chooses its
 * monitor period and its deadline, and must not be able to hold up the services of other stacks with them.
 */
export const SLOW_AFTER_MS = 10 * 60_000;

/** Creates the loop that carries out the rebalancing plans of services, and makes plans for those with `ruche.rebalance=auto`. */
export function rebalanceLoop(): Loop {
  const keys = new Worklist<ServiceId | typeof AUTOMATIC>('rebalance');
  const automatic = new AutomaticRebalancing();
  /** The services that are being rebalanced, and those of them that have moves in progress, with their last progress. */
  const unfinished = new Map<ServiceId, Instant>();
  const moving = new Map<ServiceId, Instant>();
  /** The services that wait for their turn. They go before a service that has just had one. */
  const queued = new Set<ServiceId>();
  /** Since when the next move of a service has had no capacity, although no other service was moving. */
  const stuckSince = new Map<ServiceId, Instant>();

  /** One batch starts in each pass, so that the scheduler has placed it before the next one checks the capacity. */
  let hasStartedBatch = false;

  const noteService = (id: ServiceId, service: Service | undefined) => {
    if (automatic.noteService(id, service)) keys.mark(AUTOMATIC);
    for (const state of [unfinished, moving, queued, stuckSince]) state.delete(id);
    if (service?.Internal.Rebalance?.State !== 'moving') return;
    const { ChangedAt } = service.Internal.Rebalance;
    unfinished.set(id, ChangedAt);
    if (isMoving(service)) moving.set(id, ChangedAt);
    keys.mark(id);
  };

  const mark = (changed: Changed) => {
    if (changed.table === 'service') noteService(changed.id as ServiceId, changed.after);
    if (changed.table === 'node' && automatic.noteNode(changed)) keys.mark(AUTOMATIC);
    if (changed.table !== 'task' || moving.size === 0) return;
    const task = changed.after ?? changed.before;
    if (task !== undefined && moving.has(task.ServiceID)) keys.mark(task.ServiceID);
  };

  const startNextBatch = (view: View, service: Service, rebalance: Rebalance, context: LoopContext): Decision => {
    const { now } = context;
    const waiting = { transactions: [], recheckAt: now + POLL_MS };
    const movingServices = countAdvancing(moving, now);
    const limit = Math.max(MIN_MOVING_SERVICES, view.count('node') / NODES_PER_MOVING_SERVICE);
    const freeTurns = limit - movingServices;
    if (freeTurns <= 0 || placeInQueue(queued, service.ID, freeTurns) >= freeTurns) {
      queued.add(service.ID);
      return waiting;
    }
    if (hasStartedBatch) return { transactions: [], more: true };
    queued.delete(service.ID);
    const transaction = startBatch(view, service, rebalance, context);
    if (transaction !== undefined) {
      hasStartedBatch = true;
      return { transactions: [transaction] };
    }
    const since = movingServices > 0 ? now : (stuckSince.get(service.ID) ?? now);
    stuckSince.set(service.ID, since);
    const [next] = rebalance.Moves;
    if (next === undefined || now < since + CAPACITY_WAIT_MS) return waiting;
    return { transactions: [ended(view, service, rebalance, noLongerFits(view, next), now)] };
  };

  const decideService = (view: View, id: ServiceId, context: LoopContext): Decision => {
    const { now } = context;
    const service = view.get('service', id);
    const rebalance = service?.Internal.Rebalance;
    if (service === undefined || rebalance?.State !== 'moving') return settled;
    if (rebalance.Version !== service.Version.Index)
      return {
        transactions: [ended(view, service, rebalance, { State: 'interrupted', Reason: 'the service changed' }, now)],
      };
    if (!isMoving(service)) return startNextBatch(view, service, rebalance, context);
    const decision = followBatch(view, service, rebalance, now);
    return { ...decision, recheckAt: Math.min(decision.recheckAt ?? Infinity, now + POLL_MS) };
  };

  const loop = keyedLoop({
    name: 'rebalance',
    keys,
    start(view) {
      for (const state of [automatic, unfinished, moving, queued, stuckSince]) state.clear();
      return eachInSteps(view.find('service', 'has', 'rebalance'), (service) => noteService(service.ID, service));
    },
    mark,
    decide: (view, key, context) =>
      key === AUTOMATIC
        ? automatic.decide(view, context, countAdvancing(unfinished, context.now) === 0)
        : decideService(view, key, context),
  });
  return {
    ...loop,
    reconcile(view, context) {
      hasStartedBatch = false;
      return loop.reconcile(view, context);
    },
  };
}

function countAdvancing(lastProgress: ReadonlyMap<ServiceId, Instant>, now: Instant): number {
  return [...lastProgress.values()].filter((at) => now < at + SLOW_AFTER_MS).length;
}

/** Counts the services that are ahead of one, up to `limit`. A service that is not in the queue is behind all others. */
function placeInQueue(queue: ReadonlySet<ServiceId>, id: ServiceId, limit: number): number {
  let ahead = 0;
  for (const other of queue) {
    if (other === id || ahead >= limit) break;
    ahead++;
  }
  return ahead;
}
