import type { Instant, Random } from '../../../base/index.ts';
import type { Node, NodeId, ServiceId, VolumeOperation } from '../../../model/index.ts';
import { Store, type Transaction, type View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import type { LoopContext } from '../../runtime/loop.ts';
import { eachInSteps } from '../../runtime/steps.ts';
import { ForecastRun } from './forecast-run.ts';
import { captureService, compareService, hasLeases, type ServiceOutcome, type ServiceState } from './outcomes.ts';
import { completedRelocation } from './relocation.ts';

/** Changes that happen at the same time. */
export interface Scenario {
  /** The nodes that fail and do not return. */
  readonly lose?: readonly NodeId[];
  readonly drain?: readonly NodeId[];
  /** Other writes, such as a new or a changed service. Each is decided on the state that the previous ones left. */
  readonly writes?: readonly ((view: View, context: LoopContext) => Transaction)[];
  /** Each returns the move or the failover with which a standby responds, if any. It is called when all else has settled. */
  readonly relocations?: readonly ((view: View) => VolumeOperation['Spec'] | undefined)[];
  /** Reads the predicted state before it is undone. Outcomes do not show an update that waits beside a running task. */
  readonly inspect?: (view: View) => void;
}

export interface Prediction {
  /** `remaining` counts the managers that are still reachable. Without a quorum, no task is replaced. */
  readonly quorum: { readonly managers: number; readonly remaining: number; readonly holds: boolean };
  /** The services that the scenario affects. */
  readonly services: readonly ServiceOutcome[];
}

/**
 * Predicts what the cluster would do, by running its control loops on a copy of the state.
 *
 * The methods are generators that yield after every few milliseconds of work, so that the caller can let other work
 * run. Use one prediction at a time, and discard the forecast if one throws or is abandoned.
 *
 * @example
 * const forecast = yield* Forecast.of(view, now, random);
 * const { services } = yield* forecast.predict({ lose: [nodeId] });
 */
export class Forecast {
  readonly #store: Store;
  readonly #now: Instant;
  readonly #random: Random;

  private constructor(store: Store, now: Instant, random: Random) {
    this.#store = store;
    this.#now = now;
    this.#random = random;
  }

  /**
   * Copies the state, and lets the work in progress finish on the copy, so that no prediction is blamed for it. `view`
   * is read only before the first yield.
   */
  static *of(view: View, now: Instant, random: Random): Generator<undefined, Forecast> {
    const store = yield* Store.copyOf(view);
    const run = new ForecastRun(store, now, random);
    yield* run.includeUnfinishedTasks();
    yield* run.settle();
    return new Forecast(store, run.context.now, random);
  }

  /** The state that all predictions start from. */
  get view(): View {
    return this.#store;
  }

  /**
   * Predicts the state within an hour of a scenario. It assumes that every task which gets a node starts there.
   *
   * @throws {RucheError} `forecast-write-failed` if the preconditions of a write do not hold. Errors of `writes` pass through.
   */
  *predict({
    lose = [],
    drain = [],
    writes = [],
    relocations = [],
    inspect,
  }: Scenario): Generator<undefined, Prediction> {
    const store = this.#store;
    const lost = new Set(lose);
    const quorum = quorumWithout(store, lost);
    const affected = new Set<ServiceId>();
    for (const id of lost) yield* eachInSteps(store.tasksOfNode(id), ({ ServiceID }) => affected.add(ServiceID));
    if (!quorum.holds)
      yield* eachInSteps(store.list('service'), (service) => hasLeases(store, service) && affected.add(service.ID));

    const run = new ForecastRun(store, this.#now, this.#random);
    const { now } = run.context;
    yield* applyEach(run, changeNodes(store, drain, drained));
    yield* applyEach(
      run,
      changeNodes(store, lose, (node) => failed(node, now)),
    );
    if (quorum.holds) {
      for (const write of writes) {
        if (!run.apply([write(store, run.context)])) throw controlError('forecast-write-failed');
        yield;
      }
      yield* run.settle();
      for (const plan of relocations) {
        const spec = plan(store);
        if (spec !== undefined && !run.apply([completedRelocation(store, spec, run.context)]))
          throw controlError('forecast-write-failed');
        yield* run.settle();
      }
    }
    inspect?.(store);

    yield* eachInSteps(run.changes, (changed) => {
      const task = changed.table === 'task' ? (changed.after ?? changed.before) : undefined;
      if (task !== undefined) affected.add(task.ServiceID);
    });
    const statesAfter = new Map<ServiceId, ServiceState>();
    for (const id of affected) {
      statesAfter.set(id, yield* captureService(store, id));
      yield;
    }
    yield* store.undo(run.changes);
    const services: ServiceOutcome[] = [];
    for (const [id, after] of statesAfter) {
      const outcome = yield* compareService(yield* captureService(store, id), after, quorum.holds);
      if (outcome !== undefined) services.push(outcome);
      yield;
    }
    return { quorum, services };
  }
}

function quorumWithout(view: View, lost: ReadonlySet<NodeId>): Prediction['quorum'] {
  // A promoted node has no vote until it has caught up.
  const managers = [...view.find('node', 'has', 'managerStatus')].filter(
    ({ ManagerStatus }) => ManagerStatus?.Reachability !== 'unknown',
  );
  const remaining = managers.filter(
    ({ ID, ManagerStatus }) => ManagerStatus?.Reachability === 'reachable' && !lost.has(ID),
  );
  // The stored reachability lags, and the cluster has a quorum now. It can be lost only together with a manager.
  const losesManager = managers.some(({ ID }) => lost.has(ID));
  const holds = !losesManager || remaining.length > managers.length / 2;
  return { managers: managers.length, remaining: remaining.length, holds };
}

/** The loops run only after the last transaction, so they still see all of them as simultaneous. */
function* applyEach(run: ForecastRun, transactions: readonly Transaction[]): Generator<undefined> {
  for (const transaction of transactions) {
    run.apply([transaction]);
    yield;
  }
}

function changeNodes(view: View, ids: readonly NodeId[], change: (node: Node) => Node): readonly Transaction[] {
  return ids.flatMap((id): Transaction[] => {
    const node = view.get('node', id);
    return node === undefined
      ? []
      : [{ preconditions: [], changes: [{ kind: 'put', table: 'node', object: change(node) }] }];
  });
}

function drained(node: Node): Node {
  return { ...node, Spec: { ...node.Spec, Availability: 'drain' } };
}

function failed(node: Node, now: Instant): Node {
  if (node.Status.State === 'down') return node;
  return { ...node, Status: { ...node.Status, State: 'down' }, Internal: { ...node.Internal, DownSince: now } };
}
