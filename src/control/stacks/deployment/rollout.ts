import { assert, formatList, formatMs, RucheError } from '../../../base/index.ts';
import {
  configuredDeadlineMs,
  type DeploymentFailure,
  healthStartPeriodMs,
  isJob,
  type RevisionService,
  routeAddresses,
  type Service,
  type ServiceProgress,
  type StoredStack,
  servedRoutes,
  updatePolicy,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { WriteContext } from '../../runtime/write-context.ts';
import { describeFailedUpdate, updateObstacle } from '../../services/update/index.ts';
import { serviceRemoval } from '../../services/writes/index.ts';
import { faultAfterRollback, faultAfterUpdate, unrelatedFault } from './baseline.ts';
import type { Batch } from './batch.ts';
import { matches, matchesDuringDeployment } from './compare.ts';
import { describeDisconnection } from './disconnected.ts';
import { failDeployment, stopDeployment, withNote } from './failure.ts';
import { awaitsFailureLog } from './failure-log.ts';
import { contentOf, latestRecord, nameOfSpec, servicesOfStack } from './find.ts';
import { gainedVolumes, predecessorsOf, writtenVolumes } from './handover.ts';
import { claimedPorts, withoutClaimedPorts } from './port-handover.ts';
import {
  activeProgress,
  DEFAULT_TIMEOUT_MS,
  isOverdue,
  withActiveProgress,
  withDeployment,
  withProgressTime,
  withState,
} from './progress.ts';
import { assessService, meetsCondition, observeService, type Readiness } from './readiness.ts';
import { reasonOf } from './request.ts';
import { RouteOrder } from './route-order.ts';
import { advanceTransfer } from './route-transfer.ts';
import { retryDeadline } from './startup.ts';
import { type StoppingTasks, stoppingTasks } from './stopping.ts';
import { mayHaveConvertedData } from './volumes.ts';
import { hasStopped, writeService } from './write-service.ts';

/** The errors of a write that can go away when another service of the stack gives up a port or a route. */
export const CLAIM_CONFLICTS: readonly string[] = ['port-in-use', 'route-in-use'];

/** How long a service waits for a port or a route after everything else is done. The allocator frees ports immediately. */
const RELEASE_WAIT_MS = 5_000;

/** How long a service that was already failing gets to recover, if it is restarted or others need it, in milliseconds. */
const RECOVERY_WAIT_MS = 30_000;

/**
 * One step of the `rollout` phase, for a deployment or for its rollback. It first observes the services that have been
 * written. If nothing has failed, it then writes those whose dependencies are met.
 */
export class RolloutStep {
  /** The number of tasks and nodes that the step has read. */
  scanned = 0;
  readonly #view: View;
  readonly #stack: StoredStack;
  readonly #batch: Batch;
  readonly #context: WriteContext;
  /** Whether this is the automatic rollback of a failed deployment. */
  readonly #isRollback: boolean;
  readonly #isManualRollback: boolean;
  readonly #stopping: StoppingTasks;
  readonly #live: ReadonlyMap<string, Service>;
  readonly #desired: ReadonlyMap<string, RevisionService>;
  /** The services of the revision that a failure would return to. */
  readonly #fallback: ReadonlyMap<string, RevisionService>;
  readonly #entries: Map<string, ServiceProgress>;
  readonly #routeOrder: RouteOrder;
  readonly #readiness = new Map<string, Readiness>();
  /** The services that are not ready through no fault of the release. */
  readonly #tolerated = new Set<string>();
  /** The services that cannot be written, because another one has their port or route. */
  readonly #blocked = new Set<string>();
  /** The services that give up a volume for which another one waits. */
  readonly #handingOver = new Set<string>();
  /** Why new tasks cannot reach an unchanged service, by its name. The release neither writes a service nor succeeds meanwhile. */
  readonly #disconnections = new Map<string, string>();

  constructor(view: View, stack: StoredStack, batch: Batch, context: WriteContext) {
    const { State, Number: latest, RollbackTo, Origin } = latestRecord(stack);
    const servicesOf = (revision: number | undefined) => {
      const services = revision === undefined ? [] : contentOf(view, stack, revision).Services;
      // A rollback restores all services together, because each moment counts and the old versions have run together.
      const ordered = State === 'rolling-back' ? services.map((service) => ({ ...service, DependsOn: [] })) : services;
      return new Map(ordered.map((service) => [nameOfSpec(service.Spec), service]));
    };
    this.#view = view;
    this.#stack = stack;
    this.#batch = batch;
    this.#context = context;
    this.#isRollback = State === 'rolling-back';
    this.#isManualRollback = Origin === 'rollback';
    this.#stopping = stoppingTasks(view, stack);
    this.#live = servicesOfStack(view, stack.Spec.Name);
    this.#desired = servicesOf(this.#isRollback ? RollbackTo : latest);
    this.#fallback = servicesOf(this.#isRollback ? undefined : RollbackTo);
    this.#entries = new Map(activeProgress(stack).map((entry) => [entry.Name, entry]));
    const unwritten = this.#all().filter((entry) => entry.State === 'waiting' && entry.Action !== 'none');
    this.#routeOrder = new RouteOrder(view, this.#live, this.#desired, new Set(unwritten.map(({ Name }) => Name)));
  }

  /** Adds the step's writes to the batch, and returns the stack as it is after them. */
  run(): StoredStack {
    const { now } = this.#context;
    const foreign = this.#all().find((entry) => this.#wasChangedByOthers(entry));
    if (foreign !== undefined) {
      this.#set(withState(foreign, 'failed', { message: 'someone else changed or removed it during the deployment' }));
      const note = 'The stack was not rolled back, because that would undo the other change.';
      return stopDeployment(this.#updated(), this.#failureOf(foreign.Name), note);
    }
    if (!this.#isRollback) this.#findDisconnections();
    for (const entry of this.#all()) if (entry.State === 'rolling' || entry.State === 'done') this.#observe(entry);
    // A rollback restores as many services as it can before it gives up.
    const failed = this.#all().find((entry) => entry.State === 'failed' && !this.#isOptional(entry.Name));
    if (failed !== undefined && !this.#isRollback && !this.#isManualRollback)
      return failDeployment(this.#view, this.#updated(), this.#failureOf(failed.Name), now);

    for (const entry of this.#all()) if (entry.State === 'waiting' && entry.Action !== 'remove') this.#start(entry);
    // These do not wait for their turn, because it may come only after their successors. The scheduler then orders the tasks.
    for (const entry of this.#all())
      if (entry.State === 'waiting' && this.#handingOver.has(entry.Name)) this.#start(entry);
    if (this.#blocked.size > 0) this.#resolveConflicts();
    this.#updateRetryDeadlines();
    const stack = this.#updated();
    // The next step evaluates the writes of this one, and a failure must be decided on a view that includes them.
    if (!this.#batch.isEmpty) return stack;

    const unfinished = this.#all().filter((entry) => this.#isUnfinished(entry));
    const culprit = unfinished.find(({ State }) => State !== 'waiting') ?? unfinished[0];
    if (culprit !== undefined) return this.#isOverdue(stack, unfinished) ? this.#timeOut(culprit) : stack;
    if (failed !== undefined) return failDeployment(this.#view, stack, this.#failureOf(failed.Name), now);
    const failures = this.#all().filter(({ State }) => State === 'failed');
    // A write that was rejected in this step is handled by the next one.
    if (failures.some(({ Name }) => !this.#isOptional(Name))) return stack;
    if ([...this.#live.keys()].some((name) => this.#isTransferDue(name))) return stack;
    if (this.#isMonitoringRemoval()) return stack;
    const notes = failures.map(({ Name, Message }) => `The optional job ${Name} failed: ${Message}.`);
    for (const { Name, Message, FailingBefore } of this.#all()) {
      const subject = FailingBefore === undefined ? Name : `the unchanged service ${Name}`;
      if (this.#tolerated.has(Name)) notes.push(`Warning: ${subject} is not ready: ${Message}.`);
    }
    return withDeployment(notes.reduce(withNote, stack), { Phase: 'removal', ProgressAt: now });
  }

  #findDisconnections(): void {
    for (const { Name, Action } of this.#all()) {
      const live = Action === 'none' ? this.#live.get(Name) : undefined;
      const message = live && describeDisconnection(this.#view, live);
      if (message !== undefined) this.#disconnections.set(Name, message);
    }
  }

  #updateRetryDeadlines(): void {
    const { now } = this.#context;
    const services = { desired: this.#desired, live: this.#live, entries: this.#entries, readiness: this.#readiness };
    for (const entry of this.#all()) {
      // Only the step that starts a service can begin its period.
      if (entry.StartedAt !== now && entry.RetriesUntil === undefined) continue;
      const RetriesUntil = retryDeadline(this.#view, services, entry, now);
      if (RetriesUntil !== undefined) this.#set({ ...entry, RetriesUntil });
    }
  }

  #isMonitoringRemoval(): boolean {
    return !this.#isRollback && this.#context.now < (this.#stack.Deployment.MonitorUntil ?? 0);
  }

  #wasChangedByOthers({ Name, State, Action, Version, RemovedID }: ServiceProgress): boolean {
    const live = this.#live.get(Name);
    if (State === 'failed' || hasRolledBackItself(live)) return false;
    const hasReleasedPorts = Version === undefined && RemovedID === undefined;
    if (Action === 'remove') return live !== undefined && !hasReleasedPorts && live.Version.Index !== Version;
    return State === 'waiting' ? live?.Version.Index !== Version : !this.#hasWrittenSpec(Name, live);
  }

  /** A rollback of the service or of the stack can change only the replica count, so it needs the exact comparison. */
  #hasWrittenSpec(name: string, live: Service | undefined): boolean {
    const isExact = this.#isRollback || hasRolledBackItself(live);
    return (isExact ? matches : matchesDuringDeployment)(live, this.#desiredOf(name));
  }

  #observe(entry: ServiceProgress): void {
    const { Name, StartedAt = 0 } = entry;
    const live = this.#live.get(Name);
    if (entry.Action === 'remove' && entry.State === 'done') {
      const message = this.#isMonitoringRemoval() ? 'checking that the other services work without it' : '';
      this.#set(withState(entry, 'done', { message }));
    }
    if (live === undefined || entry.Action === 'remove') return;
    if (!this.#hasWrittenSpec(Name, live)) {
      this.#set(withState(entry, 'failed', describeFailedUpdate(this.#view, live)));
      return;
    }
    const version = entry.Action === 'none' || entry.Action === 'restart' ? 'current' : 'new';
    const readiness = observeService(this.#view, live, { since: StartedAt, now: this.#context.now, version });
    this.#readiness.set(Name, readiness);
    this.scanned += readiness.scanned;
    const disconnection = this.#disconnections.get(Name);
    if (disconnection !== undefined) {
      this.#readiness.set(Name, { ...readiness, state: 'pending' });
      this.#set(withState(entry, entry.State, { message: disconnection }));
      return;
    }
    if (this.#tolerate(entry, live, readiness)) return;
    // The flag is stored, because the task that proves it may be deleted before the deployment fails.
    const hasTouchedData =
      entry.HasTouchedData ??
      this.#olderVersionsOf(Name).some((older) => mayHaveConvertedData(this.#view, live, older));
    const state =
      readiness.state === 'failed' || this.#isBrokenByRemoval(readiness)
        ? 'failed'
        : readiness.state === 'settled'
          ? 'done'
          : entry.State;
    this.#set({
      ...withState(entry, state, readiness),
      Ready: Math.max(entry.Ready, readiness.ready),
      Desired: readiness.desired,
      ...(hasTouchedData && { HasTouchedData: true }),
    });
  }

  /** The service was ready before the removal, so the whole deadline would only prolong its outage. */
  #isBrokenByRemoval({ ready, desired }: Readiness): boolean {
    const { MonitorUntil = Number.POSITIVE_INFINITY } = this.#stack.Deployment;
    return !this.#isRollback && ready === 0 && desired > 0 && this.#context.now >= MonitorUntil + RECOVERY_WAIT_MS;
  }

  /** Marks a service as done if it is not ready, but no worse than before the release. Reports whether it did. */
  #tolerate(entry: ServiceProgress, live: Service, { state, ready, desired }: Readiness): boolean {
    if (state === 'settled') return false;
    if (entry.Action === 'restart' && state !== 'failed' && this.#mayRecover(entry)) return false;
    const undone = this.#isRollback
      ? this.#stack.Deployment.Services.find(({ Name }) => Name === entry.Name)
      : undefined;
    const message =
      unrelatedFault(this.#view, live, entry, this.#context.now) ??
      (undone && faultAfterRollback(this.#view, live, undone.StartedAt ?? 0)) ??
      (entry.Action === 'update' && state !== 'failed' ? faultAfterUpdate(this.#view, live) : undefined);
    if (message === undefined) return false;
    this.#tolerated.add(entry.Name);
    this.#set({ ...withState(entry, 'done', { message }), Ready: Math.max(entry.Ready, ready), Desired: desired });
    return true;
  }

  #mayRecover({ StartedAt = 0 }: ServiceProgress): boolean {
    return this.#context.now < StartedAt + Math.min(RECOVERY_WAIT_MS, this.#stack.Deployment.TimeoutMs / 2);
  }

  /** Returns what a rollback would run in place of a service. A new service may be a removed one under another name. */
  #olderVersionsOf(name: string): RevisionService[] {
    const namesake = this.#fallback.get(name);
    if (namesake !== undefined) return [namesake];
    return [...this.#fallback].filter(([other]) => !this.#desired.has(other)).map(([, service]) => service);
  }

  /** Writes a waiting service if its turn has come. An unchanged service waits too, which makes dependencies transitive. */
  #start(entry: ServiceProgress): void {
    const { Name, Action, RemovedID } = entry;
    const { now } = this.#context;
    const WaitsFor = [...new Set([...this.#unmetDependencies(Name), ...this.#unreadySuccessors(Name)])];
    if (WaitsFor.length > 0 && !this.#handingOver.has(Name)) {
      this.#set({ ...withState(entry, 'waiting', { message: `waiting for ${formatList(WaitsFor)}` }), WaitsFor });
      return;
    }
    const rolling = { ...withState(entry, 'rolling'), StartedAt: now };
    const live = this.#live.get(Name);
    // A service can roll itself back at any time, so a rollback does not rely on its earlier comparison.
    if (Action === 'none' && matches(live, this.#desiredOf(Name))) {
      this.#observe(rolling);
      return;
    }
    const [disconnection] = this.#disconnections.values();
    if (disconnection !== undefined && RemovedID === undefined) {
      this.#set(withState(entry, 'waiting', { message: disconnection }));
      return;
    }
    if (this.#batch.isFull || this.#holdsFailedTask(Name, live)) return;
    if (this.#awaitsPredecessors(entry)) return;
    if (Action === 'replace' && live !== undefined) {
      this.#remove(entry, live, 'waiting');
      return;
    }
    // The old and the new tasks may use the same volume.
    if (RemovedID !== undefined && !hasStopped(this.#view, RemovedID)) return;
    const request = {
      live,
      desired: this.#desiredOf(Name),
      restarts: Action === 'restart',
      routeOwners: this.#routeOrder.owners,
      isRollback: this.#isRollback || this.#isManualRollback,
    };
    try {
      if (this.#awaitsPorts(entry)) return;
      // The store checks all preconditions before it applies a change, so the write must not depend on the batch.
      this.#batch.add(writeService(this.#view, request, this.#context).transaction);
      this.#set(rolling);
    } catch (error) {
      if (!(error instanceof RucheError)) throw error;
      const isConflict = CLAIM_CONFLICTS.includes(error.code);
      if (isConflict) this.#blocked.add(Name);
      // The error can name a service of another stack, which the viewers of this one may not see.
      const isForeignPort = error.code === 'port-in-use' && !this.#live.has(String(error.params.service));
      const message = isForeignPort ? `a service outside this stack uses port ${error.params.port}` : reasonOf(error);
      this.#set(withState(entry, isConflict ? 'waiting' : 'failed', { message }));
    }
  }

  /** Removes the services whose volumes a waiting service takes over, and reports whether their tasks may still run. */
  #awaitsPredecessors(entry: ServiceProgress): boolean {
    const successor = this.#changeOf(entry);
    if (gainedVolumes(successor).size === 0) return false;
    const waiting = this.#all().filter(({ State }) => State === 'waiting');
    const predecessors = predecessorsOf(
      successor,
      waiting.map((other) => this.#changeOf(other)),
    );
    for (const { progress, live } of predecessors) {
      if (progress.Action !== 'remove') this.#handingOver.add(progress.Name);
      else if (live !== undefined && !this.#batch.isFull) this.#remove(progress, live, 'rolling');
    }
    const isStopping = ({ RemovedID }: ServiceProgress) =>
      RemovedID !== undefined && !hasStopped(this.#view, RemovedID);
    // Services that exchange their volumes are written together.
    const awaited = predecessors.filter(
      ({ name }) => !this.#handingOver.has(name) || !this.#handingOver.has(entry.Name),
    );
    // A rollback can start while a service that the deployment has removed is still stopping.
    if (awaited.length === 0 && ![...this.#all(), ...this.#stack.Deployment.Services].some(isStopping)) return false;
    this.#set(withState(entry, 'waiting', { message: 'waiting for the previous user of its volumes to stop' }));
    return true;
  }

  /** Takes the ports that a waiting service needs from the services to remove, and reports whether one still has any. */
  #awaitsPorts(entry: ServiceProgress): boolean {
    const { Spec } = this.#desiredOf(entry.Name);
    for (const owner of this.#all()) {
      const live = this.#live.get(owner.Name);
      if (owner.Action !== 'remove' || live === undefined) continue;
      const ports = [...(live.Spec.EndpointSpec?.Ports ?? []), ...(live.Endpoint?.Ports ?? [])];
      if (claimedPorts(ports, [Spec]).length === 0) continue;
      if (owner.Version !== undefined && !this.#releasePorts(owner, live)) continue;
      this.#set(withState(entry, 'waiting', { message: `waiting for the ports of ${owner.Name}` }));
      return true;
    }
    return false;
  }

  /** Returns false if the spec has no port to give up, because the allocator has chosen it. */
  #releasePorts(owner: ServiceProgress, live: Service): boolean {
    if (this.#isRollback && routeAddresses(servedRoutes(live)).length === 0) {
      this.#remove(owner, live, 'rolling');
      return true;
    }
    const specs = Array.from(this.#desired.values(), ({ Spec }) => Spec);
    const desired = withoutClaimedPorts(live, specs);
    if (desired === undefined) return false;
    // Like a rollback, this write has no canary.
    const request = {
      live,
      desired,
      restarts: false,
      isRollback: true,
      routeOwners: this.#routeOrder.owners,
    };
    this.#batch.add(writeService(this.#view, request, this.#context).transaction);
    const { Version: _outdated, ...released } = owner;
    this.#set(released);
    return true;
  }

  #changeOf(progress: ServiceProgress) {
    const { Name: name } = progress;
    return { name, progress, live: this.#live.get(name), desired: this.#desired.get(name) };
  }

  /**
   * Restoring the failed service can delete the task whose log is being read. A service with local volumes does not wait,
   * because its new image could reach the data in the meantime.
   */
  #holdsFailedTask(name: string, live: Service | undefined): boolean {
    if (latestRecord(this.#stack).Failure?.Service !== name) return false;
    return awaitsFailureLog(this.#stack, this.#context.now) && writtenVolumes(live?.Spec).size === 0;
  }

  /** Fails the blocked services once no other service can release what they need. */
  #resolveConflicts(): void {
    if (this.#isRollback) {
      // A service of the failed revision may have taken over the port, so it cannot wait until the end.
      for (const entry of this.#all()) {
        const live = this.#live.get(entry.Name);
        if (entry.Action === 'remove' && live !== undefined && !this.#batch.isFull)
          this.#remove(entry, live, 'rolling');
      }
    }
    const isBusy = this.#all().some(({ State, Action }) => State === 'rolling' && Action !== 'remove');
    const { ProgressAt = Number.POSITIVE_INFINITY } = this.#updated().Deployment;
    if (isBusy || !this.#batch.isEmpty || this.#context.now < ProgressAt + RELEASE_WAIT_MS) return;
    for (const entry of this.#all()) if (this.#blocked.has(entry.Name)) this.#set({ ...entry, State: 'failed' });
  }

  #remove(entry: ServiceProgress, live: Service, state: ServiceProgress['State']): void {
    this.#batch.add(serviceRemoval(this.#batch.view, live, this.#context.now));
    const { Version: _removed, ...rest } = withState(entry, state, { message: 'the old tasks are stopping' });
    this.#set({ ...rest, RemovedID: live.ID });
  }

  #unmetDependencies(name: string): string[] {
    const unmet = this.#desiredOf(name).DependsOn.filter(({ Service, Condition }) => {
      const entry = this.#entries.get(Service);
      if (entry?.State === 'failed') return !this.#isManualRollback && !this.#isOptional(Service);
      const readiness = this.#readiness.get(Service) ?? this.#readinessBeforeWrite(Service);
      if (readiness !== undefined && meetsCondition(readiness, Condition)) return false;
      if (entry === undefined || !this.#tolerated.has(Service)) return true;
      const live = this.#live.get(Service);
      // The members of a blocked update keep working, although none of them counts as ready.
      if (live !== undefined && updateObstacle(live) !== undefined) return false;
      return readiness?.ready === 0 && !this.#isManualRollback && this.#mayRecover(entry);
    });
    return unmet.map(({ Service }) => Service);
  }

  /** Lets a service start although it depends on the one that waits to give it its routes. */
  #readinessBeforeWrite(name: string): Readiness | undefined {
    const live = this.#live.get(name);
    if (live === undefined || !this.#routeOrder.isUpToDate(name)) return undefined;
    const { now } = this.#context;
    return this.#unmetDependencies(name).length > 0 ? undefined : assessService(this.#view, live, now);
  }

  /** Returns the services that have yet to take requests over from this one. A rollback has no entry for an untouched one. */
  #unreadySuccessors(name: string): string[] {
    return this.#routeOrder.successorsOf(name).filter((successor) => {
      const entry = this.#entries.get(successor);
      return (entry !== undefined && this.#isUnfinished(entry)) || this.#isTransferDue(successor);
    });
  }

  #isTransferDue(name: string): boolean {
    const live = this.#live.get(name);
    return live !== undefined && advanceTransfer(this.#view, live, this.#context.now) !== undefined;
  }

  /** Reports whether a service is a job that has been started, and that others wait for only with `required: false`. */
  #isOptional(name: string): boolean {
    if (this.#isRollback || this.#entries.get(name)?.StartedAt === undefined) return false;
    if (!isJob(this.#desiredOf(name).Spec)) return false;
    const waits = [...this.#desired.values()].flatMap(({ DependsOn }) => DependsOn.filter((on) => on.Service === name));
    return waits.length > 0 && waits.every(({ Optional }) => Optional);
  }

  /** A service that was done can have lost a task since. All must be ready at the same time. */
  #isUnfinished({ Name, Action, State }: ServiceProgress): boolean {
    if (this.#tolerated.has(Name)) return false;
    return Action !== 'remove' && State !== 'failed' && this.#readiness.get(Name)?.state !== 'settled';
  }

  #isOverdue(stack: StoredStack, unfinished: readonly ServiceProgress[]): boolean {
    const { TimeoutMs } = stack.Deployment;
    const ownWaits = unfinished.map(({ Name }) => {
      const { Spec } = this.#desiredOf(Name);
      const { delayMs, monitorMs } = updatePolicy(Spec);
      // A default must not cut short a start period that the user has chosen.
      const startPeriodMs = TimeoutMs === DEFAULT_TIMEOUT_MS ? healthStartPeriodMs(Spec) : 0;
      const longerDeadlineMs = Math.max(0, (configuredDeadlineMs(Spec) ?? startPeriodMs) - TimeoutMs);
      return delayMs + monitorMs + longerDeadlineMs;
    });
    return isOverdue(stack.Deployment, this.#context.now, Math.max(...ownWaits) + this.#stopping.graceMs);
  }

  #timeOut(culprit: ServiceProgress): StoredStack {
    const cause = culprit.Message === undefined ? '' : `: ${culprit.Message}`;
    const message = `no progress for ${formatMs(this.#stack.Deployment.TimeoutMs)}${cause}`;
    this.#set(withState(culprit, 'failed', { message, ...(culprit.TaskID && { taskId: culprit.TaskID }) }));
    // The services that wait for the culprit have yet to leave the bad release.
    if (this.#isManualRollback && this.#all().some(({ WaitsFor }) => WaitsFor !== undefined)) return this.#updated();
    return failDeployment(this.#view, this.#updated(), this.#failureOf(culprit.Name), this.#context.now);
  }

  #updated(): StoredStack {
    const hasServiceProgressed = activeProgress(this.#stack).some((before) => {
      const after = this.#entries.get(before.Name) ?? before;
      return after.State !== before.State || after.Ready > before.Ready || after.RemovedID !== before.RemovedID;
    });
    const isSuspended = [...this.#readiness.values()].some(({ suspendsDeadline }) => suspendsDeadline);
    const stack = withActiveProgress(this.#stack, this.#all());
    const { Stopping: stoppingBefore = 0, ...rest } = stack.Deployment;
    const Stopping = this.#stopping.count;
    const hasProgressed = hasServiceProgressed || Stopping !== stoppingBefore;
    const Deployment = withProgressTime(rest, { hasProgressed, isSuspended }, this.#context.now);
    return { ...stack, Deployment: { ...Deployment, ...(Stopping > 0 && { Stopping }) } };
  }

  #failureOf(Service: string): DeploymentFailure {
    const { Message = 'it failed', TaskID } = this.#entries.get(Service) ?? {};
    return { Service, Message, ...(TaskID && { TaskID }) };
  }

  #desiredOf(name: string): RevisionService {
    const desired = this.#desired.get(name);
    assert(desired !== undefined, 'a service that is not removed is in the revision', { name });
    return desired;
  }

  #all(): ServiceProgress[] {
    return [...this.#entries.values()];
  }

  #set(entry: ServiceProgress): void {
    this.#entries.set(entry.Name, entry);
  }
}

/** A service with the failure action `rollback` changes its own spec. That is a failure, not a change by someone else. */
function hasRolledBackItself(service: Service | undefined): boolean {
  return service?.UpdateStatus?.State.startsWith('rollback') === true;
}
