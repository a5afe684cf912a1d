import { messageOf } from '../../src/base/index.ts';
import { branchCounter } from './branches.ts';
import { applyFault } from './faults/apply.ts';
import { convergence, findEndpointMismatch } from './invariants/convergence.ts';
import { createObservers, invariants } from './invariants/index.ts';
import type { Scenario } from './plan/index.ts';
import { drive, ms } from './virtual/index.ts';
import { runCommand } from './workload/commands.ts';
import { applyDataAction } from './workload/data-actions.ts';
import type { Seams } from './world/seams.ts';
import { defaultSeams } from './world/seams.ts';
import { type Failure, World } from './world/world.ts';

/** Time for the cluster to start before the first event of the scenario. */
const STARTUP_MS = 3_000;

/** More events than this in one virtual second indicate a livelock. An idle cluster has a few hundred. */
const MAX_EVENTS_PER_SECOND = 60_000;

/** The same limit for Raft log entries. A cluster that is starting many tasks commits a few hundred per second. */
const MAX_ENTRIES_PER_SECOND = 400;

/** More events than this at one virtual instant indicate a livelock. The largest normal bursts have a few hundred. */
const MAX_EVENTS_PER_INSTANT = 20_000;

/**
 * Number of consecutive checks, one per second, that must find the cluster converged. This covers the time limits that
 * the invariants set for immediate manager actions.
 */
const REQUIRED_CONVERGED_CHECKS = 15;

/** Maximum time for a commit to reach all nodes when no fault is active. */
const MAX_PROPAGATION_DELAY = ms(20);

export interface RunOptions {
  readonly scenario: Scenario;
  readonly seams?: Seams;
  readonly onLine?: (line: string) => void;
  readonly signal?: AbortSignal;
  /** Stops the run at this virtual time, in milliseconds, without waiting for convergence. */
  readonly untilMs?: number;
}

export interface RunResult {
  readonly seed: number;
  readonly failure: Failure | undefined;
  /** Hash of the full trace. Identical runs have the same digest. */
  readonly digest: string;
  readonly tail: readonly string[];
  readonly events: number;
  readonly virtualMs: number;
  /** Time from the end of the last fault until the cluster converged, in milliseconds. */
  readonly settledMs: number | undefined;
  readonly counts: ReadonlyMap<string, number>;
  readonly isAborted: boolean;
}

/** Runs a scenario until it converges or an invariant fails. The same scenario always produces the same result. */
export async function runScenario(options: RunOptions): Promise<RunResult> {
  const { scenario, seams = defaultSeams, onLine, signal, untilMs = Number.POSITIVE_INFINITY } = options;
  const world = new World({ scenario, seams, ...(onLine === undefined ? {} : { onLine }) });
  const convergenceMonitor = new ConvergenceMonitor(world);
  const livelockDetector = new LivelockDetector(world);
  world.observers.push(...createObservers(world), branchCounter(world), convergenceMonitor, livelockDetector);
  world.onEpoch = () => world.observers.splice(0, invariants.length, ...createObservers(world));
  world.timeline.after(0, () => world.startCluster());
  for (const { atMs, fault, request, stack, data, command } of scenario.events) {
    world.timeline.at(ms(STARTUP_MS + atMs), () => {
      if (fault !== undefined) applyFault(world, fault);
      if (request !== undefined) world.submit(request);
      if (stack !== undefined) world.client.sendForStack(stack, world);
      if (data !== undefined) void applyDataAction(world, data);
      if (command !== undefined) void runCommand(world, command);
    });
  }
  await drive(world.timeline, {
    isDone: () =>
      livelockDetector.isStuck() ||
      world.failure !== undefined ||
      convergenceMonitor.isConverged ||
      world.timeline.now > ms(untilMs) ||
      signal?.aborted === true,
    onError: (error) =>
      world.fail('no-uncaught-error', error instanceof Error ? (error.stack ?? error.message) : messageOf(error)),
  });
  return {
    seed: scenario.seed,
    failure: world.failure,
    digest: world.trace.digest(),
    tail: world.trace.tail(60),
    events: world.timeline.handled,
    virtualMs: world.timeline.now / 1000,
    settledMs: convergenceMonitor.settledMs,
    counts: world.counts,
    isAborted: signal?.aborted === true,
  };
}

/** Ends the run when the faults are over and the cluster has converged. Fails the run if convergence takes too long. */
class ConvergenceMonitor {
  isConverged = false;
  settledMs: number | undefined;
  readonly #world: World;
  #convergedChecks = 0;
  #lastProblem: string | undefined;
  #committedAt = 0;

  constructor(world: World) {
    this.#world = world;
  }

  onCommit(): void {
    this.#committedAt = this.#world.timeline.now;
  }

  onTick(): void {
    const { timeline, scenario, hosts } = this.#world;
    const nowMs = timeline.now / 1000;
    if (nowMs < STARTUP_MS + scenario.plan.faultPhaseMs) return;
    const faultsEndMs = Math.max(
      STARTUP_MS + scenario.plan.faultPhaseMs,
      ...[...hosts.values()].map((host) => host.faultFreeFrom / 1000),
    );
    if (nowMs < faultsEndMs) return;
    // Pending failures of rarely used engine calls would otherwise fire minutes later.
    for (const { engine } of hosts.values()) engine.clearFailures();
    this.#reactivateNodes();
    const clusterProblem = convergence(this.#world);
    const problem = clusterProblem ?? findEndpointMismatch(this.#world);
    this.#lastProblem = problem ?? this.#lastProblem;
    // A check that runs while a commit is still propagating does not count as converged, but it does not reset the
    // count either.
    const isPropagating = clusterProblem === undefined && timeline.now - this.#committedAt < MAX_PROPAGATION_DELAY;
    if (problem === undefined) this.#convergedChecks++;
    else if (!isPropagating) this.#convergedChecks = 0;
    if (this.#convergedChecks >= REQUIRED_CONVERGED_CHECKS) {
      this.isConverged = true;
      const [contradiction] = this.#world.ledger.violations();
      if (contradiction !== undefined) this.#world.fail('reads-are-current', contradiction);
      this.settledMs = nowMs - faultsEndMs;
    } else if (nowMs > faultsEndMs + scenario.plan.settleMs) {
      this.#world.fail('convergence', `${scenario.plan.settleMs / 1000} s after the last fault: ${this.#lastProblem}`);
    }
  }

  /**
   * Reactivates nodes that the workload drained or paused, because the cluster may lack capacity without them. The
   * request is repeated on every check because it can be lost.
   */
  #reactivateNodes(): void {
    const { client } = this.#world;
    const view = this.#world.view();
    if (view === undefined) return;
    for (const { Description, Spec } of view.list('node'))
      if ((Spec.Availability ?? 'active') !== 'active')
        client.send({ kind: 'availability', node: Description?.Hostname ?? '', to: 'active' });
  }
}

/** Fails a run that livelocks, meaning that it produces events endlessly while little or no virtual time passes. */
class LivelockDetector {
  readonly #world: World;
  #handledAtLastCheck = 0;
  #entries = 0;
  #instant = 0;
  #handledAtInstantStart = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Called before each event, because periodic checks never run if virtual time stops advancing. */
  isStuck(): boolean {
    const { now, handled } = this.#world.timeline;
    if (now !== this.#instant) {
      this.#instant = now;
      this.#handledAtInstantStart = handled;
    }
    if (handled - this.#handledAtInstantStart <= MAX_EVENTS_PER_INSTANT) return false;
    this.#world.fail('no-livelock', `${MAX_EVENTS_PER_INSTANT} events were handled without virtual time advancing`);
    return true;
  }

  onCommit(): void {
    this.#entries++;
  }

  onTick(): void {
    const { handled } = this.#world.timeline;
    if (handled - this.#handledAtLastCheck > MAX_EVENTS_PER_SECOND)
      this.#world.fail('no-livelock', `${handled - this.#handledAtLastCheck} events within one second`);
    this.#handledAtLastCheck = handled;
    if (this.#entries > MAX_ENTRIES_PER_SECOND)
      this.#world.fail('no-livelock', `${this.#entries} Raft log entries within one second`);
    this.#entries = 0;
  }
}
