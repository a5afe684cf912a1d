import { messageOf } from '../../src/base/index.ts';
import { branchCounter } from './branches.ts';
import { applyFault } from './faults/apply.ts';
import { convergence, networksUnknown } from './invariants/convergence.ts';
import { invariants, observersOf } from './invariants/index.ts';
import type { Scenario } from './plan/index.ts';
import { drive, ms } from './virtual/index.ts';
import type { Seams } from './world/seams.ts';
import { untouched } from './world/seams.ts';
import { type Failure, World } from './world/world.ts';

/** The cluster has this long to begin before the first event of the scenario. */
const BEGIN_MS = 3_000;

/** Events of one virtual second beyond which something spins: a calm cluster has some hundreds. */
const MAX_EVENTS_PER_SECOND = 60_000;

/** The same of log entries: when the cluster fills there are some hundreds. */
const MAX_ENTRIES_PER_SECOND = 400;

/** Events of one instant beyond which something wakes itself without end: the largest turns of a run have some hundreds. */
const MAX_EVENTS_AT_ONCE = 20_000;

/** Looks in a row, one a second, that must find the cluster as it should be: as long as the bounds of what managers do at once. */
const CALM_LOOKS = 15;

/** What the news of a commit takes to the nodes of a calm cluster, at most. */
const NEWS_TAKES = ms(20);

export interface RunOptions {
  readonly scenario: Scenario;
  readonly seams?: Seams;
  readonly onLine?: (line: string) => void;
  readonly signal?: AbortSignal;
  /** Ends the run there, ms of virtual time, when nobody asks what comes of it later. */
  readonly untilMs?: number;
}

export interface RunResult {
  readonly seed: number;
  readonly failure: Failure | undefined;
  /** Of the whole trace: equal for equal runs. */
  readonly digest: string;
  readonly tail: readonly string[];
  readonly events: number;
  readonly virtualMs: number;
  /** From the end of all faults until the cluster was as its specs say, ms. */
  readonly settledMs: number | undefined;
  readonly counts: ReadonlyMap<string, number>;
  readonly isAborted: boolean;
}

/** Plays a scenario to its end or to the first failure. Two calls with equal scenarios give equal results. */
export async function runScenario(options: RunOptions): Promise<RunResult> {
  const { scenario, seams = untouched, onLine, signal, untilMs = Number.POSITIVE_INFINITY } = options;
  const world = new World({ scenario, seams, ...(onLine === undefined ? {} : { onLine }) });
  const settling = new Settling(world);
  const pace = new Pace(world);
  world.observers.push(...observersOf(world), branchCounter(world), settling, pace);
  world.onEpoch = () => world.observers.splice(0, invariants.length, ...observersOf(world));
  world.timeline.after(0, () => world.begin());
  for (const { atMs, fault, request } of scenario.events) {
    world.timeline.at(ms(BEGIN_MS + atMs), () => {
      if (fault !== undefined) applyFault(world, fault);
      if (request !== undefined) world.ask(request);
    });
  }
  await drive(world.timeline, {
    isOver: () =>
      pace.isStuck() ||
      world.failure !== undefined ||
      settling.isOver ||
      world.timeline.now > ms(untilMs) ||
      signal?.aborted === true,
    onError: (error) =>
      world.fail('no-escaped-error', error instanceof Error ? (error.stack ?? error.message) : messageOf(error)),
  });
  return {
    seed: scenario.seed,
    failure: world.failure,
    digest: world.trace.digest(),
    tail: world.trace.tail(60),
    events: world.timeline.handled,
    virtualMs: world.timeline.now / 1000,
    settledMs: settling.settledMs,
    counts: world.counts,
    isAborted: signal?.aborted === true,
  };
}

/** Ends the run once the faults are over and the cluster is as it should be, or fails it when it takes too long. */
class Settling {
  isOver = false;
  settledMs: number | undefined;
  readonly #world: World;
  #calmLooks = 0;
  #lastMissing: string | undefined;
  #committedAt = 0;

  constructor(world: World) {
    this.#world = world;
  }

  committed(): void {
    this.#committedAt = this.#world.timeline.now;
  }

  looked(): void {
    const { timeline, scenario, hosts } = this.#world;
    const nowMs = timeline.now / 1000;
    if (nowMs < BEGIN_MS + scenario.plan.turmoilMs) return;
    const calmMs = Math.max(
      BEGIN_MS + scenario.plan.turmoilMs,
      ...[...hosts.values()].map((host) => host.calmFrom / 1000),
    );
    if (nowMs < calmMs) return;
    // Failures of what is seldom asked of an engine would come minutes later.
    for (const { engine } of hosts.values()) engine.failNoMore();
    this.#bringBack();
    const unmet = convergence(this.#world);
    const missing = unmet ?? networksUnknown(this.#world);
    this.#lastMissing = missing ?? this.#lastMissing;
    // A look that meets news on its way is not calm, and says nothing against those before it either.
    const isOnItsWay = unmet === undefined && timeline.now - this.#committedAt < NEWS_TAKES;
    if (missing === undefined) this.#calmLooks++;
    else if (!isOnItsWay) this.#calmLooks = 0;
    if (this.#calmLooks >= CALM_LOOKS) {
      this.isOver = true;
      const [contradiction] = this.#world.ledger.contradictions();
      if (contradiction !== undefined) this.#world.fail('reads-are-current', contradiction);
      this.settledMs = nowMs - calmMs;
    } else if (nowMs > calmMs + scenario.plan.settleMs) {
      this.#world.fail('convergence', `${scenario.plan.settleMs / 1000} s after the last fault: ${this.#lastMissing}`);
    }
  }

  /** Nodes that a request took out of service, asked for until they are back: without them there may be no room, and answers get lost. */
  #bringBack(): void {
    const { client } = this.#world;
    const view = this.#world.view();
    if (view === undefined) return;
    for (const { Description, Spec } of view.list('node'))
      if ((Spec.Availability ?? 'active') !== 'active')
        client.send({ kind: 'availability', node: Description?.Hostname ?? '', to: 'active' });
  }
}

/** Fails a run in which something spins: no time passes for a person, but events never end. */
class Pace {
  readonly #world: World;
  #before = 0;
  #entries = 0;
  #instant = 0;
  #firstOfInstant = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Asked before each event: time itself may stand still. */
  isStuck(): boolean {
    const { now, handled } = this.#world.timeline;
    if (now !== this.#instant) {
      this.#instant = now;
      this.#firstOfInstant = handled;
    }
    if (handled - this.#firstOfInstant <= MAX_EVENTS_AT_ONCE) return false;
    this.#world.fail('comes-to-rest', `${MAX_EVENTS_AT_ONCE} events and no time passes`);
    return true;
  }

  committed(): void {
    this.#entries++;
  }

  looked(): void {
    const { handled } = this.#world.timeline;
    if (handled - this.#before > MAX_EVENTS_PER_SECOND)
      this.#world.fail('comes-to-rest', `${handled - this.#before} events within one second`);
    this.#before = handled;
    if (this.#entries > MAX_ENTRIES_PER_SECOND)
      this.#world.fail('comes-to-rest', `${this.#entries} log entries within one second`);
    this.#entries = 0;
  }
}
