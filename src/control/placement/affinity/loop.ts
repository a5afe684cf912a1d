import type { Instant } from '../../../base/index.ts';
import {
  affinityRules,
  affinityScope,
  isReady,
  type Service,
  type ServiceId,
  type TaskId,
} from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import { stopByChoice } from '../../replicas/budget/index.ts';
import {
  isKnownToRun,
  isLive,
  isNewer,
  isPrimary,
  mayStillRun,
  placementChanged,
  slotRefOf,
  specUnchanged,
  startDelayFor,
  stopAndReplace,
  taskUnchanged,
} from '../../replicas/tasks/index.ts';
import { Dependents } from '../../runtime/dependents.ts';
import { keyedLoop } from '../../runtime/keyed-loop.ts';
import type { Loop, LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { type Decision, settled, Worklist } from '../../runtime/worklist.ts';
import { type Relations, RuleGraph, relatedServices } from '../groups/index.ts';
import { isActive, locateInStore } from './locate.ts';
import { findViolations, type Violation } from './violations.ts';

/** How long a violation must last before a task is replaced, in milliseconds. The other service may be about to return. */
export const VIOLATION_GRACE_MS = 5_000;

/** The minimum time between two checks of a service, in milliseconds. A check reads all tasks of the related services. */
const CHECK_INTERVAL_MS = 1_000;

interface Watch {
  readonly scope: string;
  checkedAt: Instant;
  violatedSince: ReadonlyMap<TaskId, Instant>;
}

/**
 * Creates the loop that replaces the tasks that violate a required affinity rule, because the other service has moved,
 * a node label has changed or the rule is new. The scheduler then places the replacement.
 *
 * A service loses at most one task at a time, so a rule that cannot be met does not take all of its replicas down.
 */
export function affinityLoop(): Loop {
  const services = new Worklist<ServiceId>('affinity');
  /** The services that have a rule or are named by one. */
  const watches = new Map<ServiceId, Watch>();
  /** The watched services, by the IDs of the services that they are related to. */
  const watchers = new Dependents<ServiceId>();

  /** The rules as of the current pass. */
  let rules: RuleGraph | undefined;

  const mark = (changed: Changed) => {
    if (changed.table === 'service') markService(changed.before, changed.after);
    if (watches.size === 0) return;
    for (const serviceId of relocatedServices(changed)) for (const id of watchers.of(serviceId)) services.mark(id);
    if (changed.table === 'node' && placementChanged(changed.before, changed.after))
      for (const id of watches.keys()) services.mark(id);
  };

  /** A service that is created, removed or relabeled can change what the rules of its stack refer to. */
  const markService = (before: Service | undefined, after: Service | undefined) => {
    if (before?.Spec === after?.Spec) return;
    if (after !== undefined && affinityRules(after.Spec).length > 0) services.mark(after.ID);
    if (watches.size === 0) return;
    const scopes = [before, after].flatMap((service) => (service ? [affinityScope(service.Spec)] : []));
    for (const [id, { scope }] of watches) if (scopes.includes(scope)) services.mark(id);
  };

  const decide = (view: View, id: ServiceId, context: LoopContext): Decision => {
    rules ??= new RuleGraph(view);
    const decision = check(view, rules, id, context);
    return { ...decision, scanned: (decision.scanned ?? 0) + rules.takeScanned() };
  };

  /** Restarts the grace period of the violations of all related services except `id`. */
  const restartGracePeriods = (related: readonly ServiceId[], id: ServiceId): void => {
    for (const other of related) {
      const otherWatch = other === id ? undefined : watches.get(other);
      if (otherWatch !== undefined) otherWatch.violatedSince = new Map();
    }
  };

  const check = (view: View, graph: RuleGraph, id: ServiceId, context: LoopContext): Decision => {
    const { now } = context;
    const previous = watches.get(id);
    if (previous !== undefined && now < previous.checkedAt + CHECK_INTERVAL_MS)
      return { transactions: [], recheckAt: previous.checkedAt + CHECK_INTERVAL_MS };
    const service = view.get('service', id);
    const relations = service && graph.relationsOf(service);
    if (service === undefined || (relations === undefined && affinityRules(service.Spec).length === 0)) {
      watches.delete(id);
      watchers.delete(id);
      return settled;
    }
    const watch: Watch = { scope: affinityScope(service.Spec), checkedAt: now, violatedSince: new Map() };
    watches.set(id, watch);
    const related = relations === undefined ? [] : relatedServices(relations);
    watchers.set(id, related);
    if (relations === undefined) return settled;
    // A service without rules of its own may have to make way for one that names it.
    for (const other of related) if (!watches.has(other)) services.mark(other);

    const movable = findViolations(view, relations, locateInStore(view)).filter(({ obstacle }) => !obstacle);
    watch.violatedSince = new Map(movable.map(({ task }) => [task.ID, previous?.violatedSince.get(task.ID) ?? now]));
    const scanned = related.reduce((sum, other) => sum + [...view.tasksOfService(other)].length, related.length);
    if (movable.length === 0) return { transactions: [], scanned };
    const newest = nextToMove(view, movable, watch, now);
    if (newest === undefined) return { transactions: [], scanned, recheckAt: now + CHECK_INTERVAL_MS };
    if (!isSteady(view, relations)) return { transactions: [], scanned };
    const transaction = replace(view, newest, context);
    const stop = stopByChoice(view, { service: newest.service, slots: [newest.task.Slot], transaction }, now);
    if ('obstacle' in stop) return { transactions: [], scanned, recheckAt: now + CHECK_INTERVAL_MS };
    // The checks of the related services in this pass do not see this decision. Their grace period starts again, so
    // that two tasks that must be apart do not both move.
    restartGracePeriods(related, id);
    return { transactions: [stop], scanned };
  };

  const loop = keyedLoop({
    name: 'affinity',
    keys: services,
    start(view) {
      watches.clear();
      watchers.clear();
      return eachInSteps(view.find('service', 'has', 'affinity'), ({ ID }) => services.mark(ID));
    },
    mark,
    decide,
  });
  return {
    ...loop,
    reconcile(view, context) {
      rules = undefined;
      return loop.reconcile(view, context);
    },
  };
}

/** Returns the services whose tasks or data may be elsewhere after a change. */
function relocatedServices({ table, before, after }: Changed): ServiceId[] {
  if (table === 'volumeRecord')
    return [...(before?.Claims ?? []), ...(after?.Claims ?? [])].map(({ ServiceID }) => ServiceID);
  const task = table === 'task' ? (after ?? before) : undefined;
  return task === undefined ? [] : [task.ServiceID];
}

/** Returns whether all tasks of the service are ready, and no related task is stopping. Otherwise a move is in progress. */
function isSteady(view: View, relations: Relations): boolean {
  for (const task of view.tasksOfService(relations.service.ID))
    if (isLive(task) && !(isActive(task) && isReady(task.Status))) return false;
  for (const id of relatedServices(relations))
    for (const task of view.tasksOfService(id)) if (!isLive(task) && mayStillRun(view, task)) return false;
  return true;
}

function replace(view: View, { service, task }: Violation, context: LoopContext): Transaction {
  const startDelay = startDelayFor(view, task, context.now, 0);
  const cause = isKnownToRun(view, task) ? 'choice' : 'failure';
  const hasSibling = [...view.tasksOfSlot(service.ID, task.Slot)].some(
    (other) => other.ID !== task.ID && isLive(other),
  );
  // During a start-first update, the slot already has the task that takes over.
  const successor = hasSibling ? undefined : { slotRef: slotRefOf(task), startDelay };
  return {
    preconditions: [taskUnchanged(task), specUnchanged(service)],
    changes: stopAndReplace(view, { service, cause, replaced: [task], successor }, context),
  };
}

/** Returns the newest task's violation among those that have outlasted the grace period. A primary moves last. */
function nextToMove(view: View, movable: readonly Violation[], watch: Watch, now: Instant): Violation | undefined {
  const due = movable.filter(({ task }) => now >= (watch.violatedSince.get(task.ID) ?? now) + VIOLATION_GRACE_MS);
  due.sort((a, b) => (isNewer(a.task, b.task) ? -1 : 1));
  return due.find(({ task }) => !isPrimary(view, task)) ?? due[0];
}
