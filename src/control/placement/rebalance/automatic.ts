import type { Instant } from '../../../base/index.ts';
import {
  conditionsOf,
  labelValue,
  MAX_MOVES,
  type Node,
  type NodeId,
  type Service,
  type ServiceId,
} from '../../../model/index.ts';
import type { Changed, Transaction, View } from '../../../store/index.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { budgetShare, type Decision, earliest } from '../../runtime/worklist.ts';
import { RuleGraph } from '../groups/index.ts';
import { type PlannedMove, planMoves } from '../scheduler/index.ts';
import { findObstacle } from './obstacles.ts';
import { withPlan } from './writes.ts';

/** How long a node must have been available before tasks move to it automatically, in milliseconds. */
export const SETTLE_MS = 5 * 60_000;

/** The time until a service is looked at again that was busy, or whose plan may not have been carried out. */
const RETRY_MS = 60_000;

/** The time until a rebalancing that failed or was canceled is tried again. */
export const BACKOFF_MS = 60 * 60_000;

/** The number of services whose plan is stored in one pass. */
const STARTS_PER_PASS = 20;

/** What one step of the planning is charged to the work budget, at least. A step reads the nodes or the tasks of one. */
const MIN_OBJECTS_PER_STEP = 100;

/** The moves of a service, with the service as it was when they were planned. */
interface Plan {
  readonly service: Service;
  readonly moves: readonly PlannedMove[];
}

/**
 * Plans the rebalancing of the services with `ruche.rebalance=auto`, once a node has been available for a while. One
 * plan covers all of them, because they share the nodes. Its state is in memory, so a new leader waits as if all nodes
 * had just returned.
 */
export class AutomaticRebalancing {
  readonly #services = new Set<ServiceId>();
  /** The services and nodes that appeared since the last pass. Only a pass knows the time. */
  readonly #newServices = new Set<ServiceId>();
  readonly #newNodes = new Set<NodeId>();
  readonly #settlingUntil = new Map<NodeId, Instant>();
  /** When to plan for each service. A service stays here until a plan has no move for it. */
  readonly #dueAt = new Map<ServiceId, Instant>();
  /** How long the due services wait at most for the nodes that are still settling. */
  #postponedUntil: Instant | undefined;
  #planning: Generator<undefined, Plan[]> | undefined;
  #unstored: Plan[] = [];

  clear(): void {
    for (const state of [this.#services, this.#newServices, this.#newNodes, this.#settlingUntil, this.#dueAt])
      state.clear();
    this.#postponedUntil = undefined;
    this.#planning = undefined;
    this.#unstored = [];
  }

  /** Records the current state of a service. Returns whether `decide` must run. */
  noteService(id: ServiceId, service: Service | undefined): boolean {
    if (service === undefined || labelValue(service.Spec, 'ruche.rebalance') !== 'auto') {
      for (const state of [this.#services, this.#newServices, this.#dueAt]) state.delete(id);
      return false;
    }
    if (this.#services.has(id)) return false;
    this.#services.add(id);
    this.#newServices.add(id);
    return true;
  }

  /** Records a change of a node. Returns whether `decide` must run. */
  noteNode({ before, after }: Extract<Changed, { table: 'node' }>): boolean {
    if (this.#services.size === 0 || after === undefined || isAvailable(before) || !isAvailable(after)) return false;
    this.#newNodes.add(after.ID);
    return true;
  }

  /** @param isIdle Whether no rebalancing is making progress. A plan does not account for the moves of another. */
  decide(view: View, context: LoopContext, isIdle: boolean): Decision {
    const { now } = context;
    this.#advanceTimers(now);
    if (this.#unstored.length > 0) return { transactions: this.#storePlans(view, now), more: true };
    if (this.#planning !== undefined) return this.#continuePlanning(this.#planning, view, context);
    const due = [...this.#dueAt].flatMap(([id, at]) => (at <= now ? (view.get('service', id) ?? []) : []));
    // A plan without a node that is about to settle would move tasks twice. A node that flaps must not prevent all plans.
    if (due.length > 0 && this.#settlingUntil.size > 0) {
      this.#postponedUntil ??= now + SETTLE_MS;
      if (now < this.#postponedUntil)
        return { transactions: [], recheckAt: earliest(this.#postponedUntil, ...this.#settlingUntil.values()) };
    }
    this.#postponedUntil = undefined;
    for (const { ID } of due) this.#dueAt.set(ID, now + RETRY_MS);
    if (isIdle && due.length > 0) {
      // The steps outlive this pass, so they must not read its staged changes.
      this.#planning = this.#plan(context.committed ?? view, due, now);
      return { transactions: [], more: true };
    }
    const deadlines = [...this.#dueAt.values(), ...this.#settlingUntil.values()];
    return { transactions: [], recheckAt: deadlines.reduce<Instant | undefined>((a, b) => earliest(a, b), undefined) };
  }

  #advanceTimers(now: Instant): void {
    for (const id of this.#newServices) this.#dueAt.set(id, now + SETTLE_MS);
    for (const id of this.#newNodes) this.#settlingUntil.set(id, now + SETTLE_MS);
    this.#newServices.clear();
    this.#newNodes.clear();
    const settled = [...this.#settlingUntil].filter(([, until]) => until <= now);
    for (const [id] of settled) this.#settlingUntil.delete(id);
    if (settled.length > 0) for (const id of this.#services) this.#dueAt.set(id, now);
  }

  *#plan(view: View, due: readonly Service[], now: Instant): Generator<undefined, Plan[]> {
    const services: Service[] = [];
    const rules = new RuleGraph(view);
    for (const service of due) {
      const obstacle = findObstacle(view, service, rules);
      if (obstacle?.isTemporary === false) this.#dueAt.delete(service.ID);
      if (obstacle === undefined && !isBackingOff(service, now)) services.push(service);
      yield;
    }
    if (services.length === 0) return [];
    const excludedNodes = new Set(this.#settlingUntil.keys());
    const plans = yield* planMoves(view, { services, now, excludedNodes, maxMoves: MAX_MOVES });
    // A node that settled during the planning has made the service due again.
    for (const { ID } of services) if (!plans.has(ID) && this.#dueAt.get(ID) === now + RETRY_MS) this.#dueAt.delete(ID);
    return services.flatMap((service) => {
      const moves = plans.get(service.ID);
      return moves === undefined ? [] : [{ service, moves }];
    });
  }

  #continuePlanning(steps: Generator<undefined, Plan[]>, view: View, context: LoopContext): Decision {
    // If a step throws, the next attempt must start a new plan.
    this.#planning = undefined;
    const objectsPerStep = Math.max(view.count('node'), MIN_OBJECTS_PER_STEP);
    let scanned = 0;
    do {
      const step = steps.next();
      scanned += objectsPerStep;
      if (step.done === true) {
        this.#unstored = step.value;
        return { transactions: [], more: true, scanned };
      }
    } while (scanned < budgetShare(context));
    this.#planning = steps;
    return { transactions: [], more: true, scanned };
  }

  #storePlans(view: View, now: Instant): readonly Transaction[] {
    const rules = new RuleGraph(view);
    return this.#unstored.splice(0, STARTS_PER_PASS).flatMap(({ service: planned, moves }) => {
      const service = view.get('service', planned.ID);
      if (service?.Version.Index !== planned.Version.Index || findObstacle(view, service, rules) !== undefined)
        return [];
      const taskMoves = moves.map(({ task, to }) => ({ Task: task.ID, To: to.ID }));
      return [withPlan(service, taskMoves, now)];
    });
  }
}

function isAvailable(node: Node | undefined): boolean {
  const isActive = node?.Status.State === 'ready' && (node.Spec.Availability ?? 'active') === 'active';
  return isActive && conditionsOf(node).length === 0;
}

function isBackingOff({ Internal: { Rebalance } }: Service, now: Instant): boolean {
  const wasStopped = Rebalance?.State === 'failed' || Rebalance?.State === 'canceled';
  return wasStopped && now < Rebalance.ChangedAt + BACKOFF_MS;
}
