/**
 * The main phase of a deployment, which creates and updates its services in order. A gate is a condition that must hold
 * before a service is written, such as that its dependencies are ready.
 */

import { formatMs, plainMessageOf, RucheError, unreachable } from '../../../../base/index.ts';
import {
  configuredDeadlineMs,
  type DeploymentFailure,
  healthStartPeriodMs,
  isJob,
  nextLoader,
  type RevisionService,
  type Service,
  type ServiceProgress,
  type StoredStack,
  servedRoutes,
  updatePolicy,
} from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { letsRequestsWait } from '../../../replicas/tasks/index.ts';
import type { WriteContext } from '../../../runtime/write-context.ts';
import { serviceRemoval } from '../../../services/writes/index.ts';
import { readinessCheckOf } from '../comparison/baseline.ts';
import { needsVerdict, removesBeforeVerdict } from '../comparison/verdict.ts';
import { failDeployment, stopDeployment, withNote } from './fail-deployment.ts';
import { closedGates, needsWrite, type Prerequisite, type Wait } from './gates.ts';
import { isMonitoringRemoval, observeProgress, wasChangedByOthers } from './observe-services.ts';
import { writeMember } from './operation-members.ts';
import {
  activeProgress,
  DEFAULT_TIMEOUT_MS,
  isOverdue,
  withActiveProgress,
  withDeployment,
  withProgressTime,
  withState,
} from './progress.ts';
import { applyVerdict, checkRelaxation, rollbackCheckOf } from './release-checks.ts';
import {
  desiredOf,
  isJobRunning,
  isOptional,
  isTransferDue,
  isUnfinished,
  lacksSecondCopy,
  type MutableRolloutState,
  readRolloutState,
} from './rollout-state.ts';
import { retryDeadline } from './startup-retries.ts';
import { type StoppingTasks, stoppingTasks } from './stopping-tasks.ts';
import type { Batch } from './write-batch.ts';
import { writeService } from './write-service.ts';

/** The errors of a write that can go away when another service of the stack gives up a port or a route. */
export const CLAIM_CONFLICTS: readonly string[] = ['port-in-use', 'route-in-use'];

/**
 * How long a service waits for a port or a route after everything else is done. The allocator frees ports immediately.
 */
const RELEASE_WAIT_MS = 5_000;

/**
 * One step of the `rollout` phase, for a deployment or for its rollback. It first observes the services that have been
 * written. If nothing has failed, it then writes those whose gates are open. The rules are in `observe-services.ts` and
 * `gates.ts`.
 */
export class RolloutStep {
  /** The number of tasks and nodes that the step has read. A higher count delays the next step. */
  scanned = 0;
  readonly #state: MutableRolloutState;
  readonly #batch: Batch;
  readonly #context: WriteContext;
  readonly #stopping: StoppingTasks;
  /** The services whose write was rejected, because another one has their port or route. */
  readonly #conflicts = new Set<string>();

  constructor(view: View, stack: StoredStack, batch: Batch, context: WriteContext) {
    this.#state = readRolloutState(view, stack, context.now);
    this.#batch = batch;
    this.#context = context;
    this.#stopping = stoppingTasks(view, stack);
  }

  /** Adds the step's writes to the batch, and returns the stack as it is after them. */
  run(): StoredStack {
    const state = this.#state;
    const foreign = this.#all().find((entry) => wasChangedByOthers(state, entry));
    if (foreign !== undefined) {
      this.#set(withState(foreign, 'failed', { message: 'someone else changed or removed it during the deployment' }));
      if (state.stack.Operation !== undefined) return this.#fail(foreign);
      const note = 'The stack was not rolled back, because that would undo the other change.';
      return stopDeployment(this.#updated(), this.#failureOf(foreign), note);
    }
    for (const entry of this.#inState('rolling', 'done')) this.#observe(entry);
    // A rollback restores as many services as it can before it gives up.
    const failed = this.#findFailure();
    if (failed !== undefined && state.kind === 'release') return this.#failAfterJobs(failed);
    if (state.kind === 'release' && state.stack.Deployment.Verdict?.State === 'failed')
      return applyVerdict(state.view, this.#updated(), state.now).next;

    for (const entry of this.#inState('rolling', 'done')) this.#relaxCheck(entry);
    for (const { Name, Action } of this.#inState('waiting')) if (Action !== 'remove') this.#advance(Name);
    for (const name of state.handingOver) {
      const { size } = state.handingOver;
      this.#advance(name);
      // Advance this service again if it both gives up a volume and takes one, as when two services exchange theirs.
      // The first call has added the other service to `handingOver`, so this one no longer has to wait for it.
      if (state.handingOver.size > size) this.#advance(name);
    }
    if (this.#conflicts.size > 0) this.#resolveConflicts();
    for (const entry of this.#all()) {
      const RetriesUntil = retryDeadline(state, entry);
      if (RetriesUntil !== undefined) this.#set({ ...entry, RetriesUntil });
    }
    // Draw conclusions only in a step that writes nothing. A result must be decided on a view that includes all writes,
    // so it is left to the next step.
    return this.#batch.isEmpty ? this.#conclude() : this.#updated();
  }

  #observe(before: ServiceProgress): void {
    const { entry, readiness, isTolerated } = observeProgress(this.#state, before);
    this.#set(entry);
    if (readiness !== undefined) this.#state.readiness.set(entry.Name, readiness);
    if (isTolerated) this.#state.tolerated.add(entry.Name);
    this.scanned += readiness?.scanned ?? 0;
  }

  #relaxCheck(entry: ServiceProgress): void {
    const { view, live, tolerated } = this.#state;
    const service = live.get(entry.Name);
    // A service whose faults are tolerated counts as done, although its tasks may still fail the check.
    if (service === undefined || entry.Action === 'remove' || tolerated.has(entry.Name) || this.#batch.isFull) return;
    const write = checkRelaxation(view, service, entry);
    if (write !== undefined) this.#batch.add(write);
  }

  /** Starts a waiting service, or records the first gate that is closed. */
  #advance(name: string): void {
    const state = this.#state;
    const entry = state.entries.get(name);
    if (entry?.State !== 'waiting') return;
    const [wait] = closedGates(state, entry);
    const rolling = { ...withState(entry, 'rolling'), StartedAt: state.now };
    try {
      if (wait !== undefined) this.#wait(entry, wait);
      else if (!needsWrite(state, entry)) this.#observe(rolling);
      else if (!this.#batch.isFull) this.#write(rolling, desiredOf(state, name), state.kind !== 'release');
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      const isConflict = CLAIM_CONFLICTS.includes(error.code);
      if (isConflict) this.#conflicts.add(name);
      // The error can name a service of another stack, which the viewers of this one may not see.
      const isForeignPort = error.code === 'port-in-use' && !state.live.has(String(error.params.service));
      const message = isForeignPort
        ? `a service outside this stack uses port ${error.params.port}`
        : plainMessageOf(error);
      this.#set(withState(entry, isConflict ? 'waiting' : 'failed', { message }));
    }
  }

  #wait(entry: ServiceProgress, { message = '', services = [], prerequisites = [] }: Wait): void {
    this.#set({ ...withState(entry, 'waiting', { message }), ...(services.length > 0 && { WaitsFor: services }) });
    if (prerequisites.length > 0 && lacksSecondCopy(this.#state)) return;
    for (const prerequisite of prerequisites) if (!this.#batch.isFull) this.#fulfill(prerequisite);
  }

  #fulfill(prerequisite: Prerequisite): void {
    const { Version: _outdated, ...entry } = prerequisite.entry;
    switch (prerequisite.kind) {
      case 'remove':
        this.#remove(entry, prerequisite.live);
        break;
      case 'release-ports':
        // The service only gives up ports, so it is written as in a rollback, which skips the canary.
        this.#write(entry, prerequisite.desired, true);
        break;
      case 'hand-over':
        this.#state.handingOver.add(entry.Name);
        break;
      default:
        unreachable(prerequisite);
    }
  }

  #write(entry: ServiceProgress, desired: RevisionService, isRollback: boolean): void {
    const { view, stack, live, routeOrder } = this.#state;
    const member = live.get(entry.Name);
    if (stack.Operation !== undefined && member !== undefined) {
      const write = { operation: stack.Operation, entry, live: member, desired, isRollback };
      this.#batch.add(writeMember(view, stack, write, this.#context));
      this.#set(entry);
      return;
    }
    const restarts = entry.Action === 'restart';
    const specs = Array.from(this.#state.desired.values(), ({ Spec }) => Spec);
    const check = isRollback
      ? rollbackCheckOf(stack, desired.Spec)
      : readinessCheckOf(entry.Baseline, desired.Spec, specs);
    const request = {
      live: live.get(entry.Name),
      desired,
      restarts,
      isRollback,
      check,
      routeOwners: routeOrder.owners,
    };
    // The store checks all preconditions before it applies a change, so the write must not depend on the batch.
    this.#batch.add(writeService(view, request, this.#context).transaction);
    this.#set(entry);
  }

  #remove(entry: ServiceProgress, live: Service): void {
    // Two gates can ask for the same removal in one step.
    if (this.#batch.view.get('service', live.ID) === undefined) return;
    this.#batch.add(serviceRemoval(this.#batch.view, live, this.#state.now));
    const next = entry.Action === 'replace' ? 'waiting' : 'rolling';
    const { Version: _removed, ...rest } = withState(entry, next, { message: 'the old tasks are stopping' });
    const isAwaited = entry.Action === 'replace' && letsRequestsWait(this.#state.view, live);
    const AwaitedRoutes = isAwaited ? servedRoutes(live) : [];
    this.#set({ ...rest, RemovedID: live.ID, ...(AwaitedRoutes.length > 0 && { AwaitedRoutes }) });
  }

  /** Fails the services with a conflict once no other service can release what they need. */
  #resolveConflicts(): void {
    const { kind, live, now } = this.#state;
    // A service of the failed revision may have taken over the port, so a rollback cannot leave its removal to the end.
    for (const entry of kind === 'automatic-rollback' ? this.#all() : []) {
      const service = live.get(entry.Name);
      if (entry.Action === 'remove' && service !== undefined && !this.#batch.isFull) this.#remove(entry, service);
    }
    const isBusy = this.#inState('rolling').some(({ Action }) => Action !== 'remove');
    const { ProgressAt = Number.POSITIVE_INFINITY } = this.#updated().Deployment;
    if (isBusy || !this.#batch.isEmpty || now < ProgressAt + RELEASE_WAIT_MS) return;
    for (const entry of this.#all()) if (this.#conflicts.has(entry.Name)) this.#set({ ...entry, State: 'failed' });
  }

  /** Finishes the rollout phase if no service is left to wait for, or if the deadline has passed. */
  #conclude(): StoredStack {
    const state = this.#state;
    const stack = this.#updated();
    const unfinished = this.#all().filter((entry) => isUnfinished(state, entry));
    const culprit = unfinished.find(({ State }) => State !== 'waiting') ?? unfinished[0];
    if (culprit !== undefined) return this.#isOverdue(stack, unfinished) ? this.#timeOut(culprit) : stack;
    const failed = this.#findFailure();
    if (failed !== undefined) return this.#fail(failed);
    if (nextLoader(stack.Deployment.VolumeSteps) !== undefined) return stack;
    if ([...state.live.keys()].some((name) => isTransferDue(state, name)) || isMonitoringRemoval(state)) return stack;

    const isCompared = needsVerdict(state.view, stack) && !removesBeforeVerdict(stack);
    const { next: judged, hasPassed } = isCompared
      ? applyVerdict(state.view, stack, state.now)
      : { next: stack, hasPassed: true };
    if (!hasPassed) return judged;

    const failedJobs = stack.Operation === undefined ? this.#inState('failed') : [];
    const notes = failedJobs.map(({ Name, Message }) => `The optional job ${Name} failed: ${Message}.`);
    for (const { Name, Message, FailingBefore } of this.#all()) {
      const subject = FailingBefore === undefined ? Name : `the unchanged service ${Name}`;
      if (state.tolerated.has(Name)) notes.push(`Warning: ${subject} is not ready: ${Message}.`);
    }
    return withDeployment(notes.reduce(withNote, judged), { Phase: 'removal', ProgressAt: state.now });
  }

  #isOverdue({ Deployment }: StoredStack, unfinished: readonly ServiceProgress[]): boolean {
    const { TimeoutMs } = Deployment;
    const ownWaits = unfinished.map(({ Name }) => {
      const { Spec } = desiredOf(this.#state, Name);
      const { delayMs, monitorMs } = updatePolicy(Spec);
      // Extend the default timeout by the health check's start period, which the user has chosen and a default must not
      // cut short.
      const startPeriodMs = TimeoutMs === DEFAULT_TIMEOUT_MS ? healthStartPeriodMs(Spec) : 0;
      const longerDeadlineMs = Math.max(0, (configuredDeadlineMs(Spec) ?? startPeriodMs) - TimeoutMs);
      // A job is done when it exits, so it has no monitor period.
      return (isJob(Spec) ? 0 : delayMs + monitorMs) + longerDeadlineMs;
    });
    return isOverdue(Deployment, this.#state.now, Math.max(...ownWaits) + this.#stopping.graceMs);
  }

  #timeOut(culprit: ServiceProgress): StoredStack {
    const cause = culprit.Message === undefined ? '' : `: ${culprit.Message}`;
    const message = `no progress for ${formatMs(this.#state.stack.Deployment.TimeoutMs)}${cause}`;
    this.#set(withState(culprit, 'failed', { message, ...(culprit.TaskID && { taskId: culprit.TaskID }) }));
    // In a manual rollback, the services that wait for the culprit have yet to leave the bad release.
    const continues =
      this.#state.kind === 'manual-rollback' && this.#all().some(({ WaitsFor }) => WaitsFor !== undefined);
    return continues || (this.#state.stack.Operation && isOptional(this.#state, culprit.Name))
      ? this.#updated()
      : this.#fail(culprit);
  }

  #findFailure(): ServiceProgress | undefined {
    return this.#inState('failed').find(({ Name }) => !isOptional(this.#state, Name));
  }

  /** A rollback stops the jobs of its release, and half a migration fits neither version. Nothing else starts meanwhile. */
  #failAfterJobs(culprit: ServiceProgress): StoredStack {
    const jobs = this.#inState('rolling').filter((entry) => isJobRunning(this.#state, entry));
    if (jobs.length === 0 || this.#isOverdue(this.#updated(), jobs)) return this.#fail(culprit);
    const message = `it may finish first, although ${culprit.Name} has failed`;
    for (const job of jobs) this.#set(withState(job, 'rolling', { message }));
    return this.#updated();
  }

  #fail(culprit: ServiceProgress): StoredStack {
    return failDeployment(this.#state.view, this.#updated(), this.#failureOf(culprit), this.#state.now);
  }

  #failureOf({ Name }: ServiceProgress): DeploymentFailure {
    const { Message = 'it failed', TaskID } = this.#state.entries.get(Name) ?? {};
    return { Service: Name, Message, ...(TaskID && { TaskID }) };
  }

  #updated(): StoredStack {
    const { stack: stored, entries, readiness, now } = this.#state;
    const hasServiceProgressed = activeProgress(stored).some((before) => {
      const after = entries.get(before.Name) ?? before;
      return after.State !== before.State || after.Ready > before.Ready || after.RemovedID !== before.RemovedID;
    });
    const isSuspended = [...readiness.values()].some(({ suspendsDeadline }) => suspendsDeadline);
    const stack = withActiveProgress(stored, this.#all());
    const { Stopping: stoppingBefore = 0, ...rest } = stack.Deployment;
    const Stopping = this.#stopping.count;
    const hasProgressed = hasServiceProgressed || Stopping !== stoppingBefore;
    const Deployment = withProgressTime(rest, { hasProgressed, isSuspended }, now);
    return { ...stack, Deployment: { ...Deployment, ...(Stopping > 0 && { Stopping }) } };
  }

  #all(): ServiceProgress[] {
    return [...this.#state.entries.values()];
  }

  #inState(...states: Array<ServiceProgress['State']>): ServiceProgress[] {
    return this.#all().filter(({ State }) => states.includes(State));
  }

  #set(entry: ServiceProgress): void {
    this.#state.entries.set(entry.Name, entry);
  }
}
