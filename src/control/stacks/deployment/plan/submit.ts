import { RucheError } from '../../../../base/index.ts';
import {
  type Deployment,
  desiredReplicas,
  equalCanonical,
  hasHttpRoutes,
  isJob,
  isScheduled,
  KEPT_REVISIONS,
  labelValue,
  type RevisionContent,
  type RevisionRecord,
  restartPolicy,
  type ServiceProgress,
  type StackRevision,
  type StoredStack,
  serviceModeKind,
  stackId,
  stackRevisionId,
  volumesOfSnapshot,
} from '../../../../model/index.ts';
import {
  type Change,
  checkFeatureLevel,
  type Precondition,
  type Transaction,
  type View,
} from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { checkAuthServices } from '../../../network/ingress/index.ts';
import { affinityWarnings } from '../../../placement/affinity/index.ts';
import { staysCompleted } from '../../../replicas/state/index.ts';
import { StagedView } from '../../../runtime/staged-view.ts';
import {
  initialMeta,
  timeOfDay,
  type Warning,
  type WriteContext,
  warning,
  warningsAbout,
  withNamedSubject,
} from '../../../runtime/write-context.ts';
import { unchanged } from '../../../runtime/writes.ts';
import { keepImplicitVolumes } from '../../../volumes/records/index.ts';
import { compareStack, matches, matchesRevision, type ServiceChange } from '../revisions/compare.ts';
import { about } from '../revisions/errors.ts';
import {
  contentOf,
  latestRecord,
  nameOfSpec,
  servicesOfStack,
  sourceOf,
  withLatestRecord,
} from '../revisions/lookup.ts';
import { assessService } from '../revisions/readiness.ts';
import { mayHaveConvertedData } from '../revisions/stack-volumes.ts';
import { servicesWithUntrackedData } from '../revisions/untracked-data.ts';
import { removedFirst, writtenVolumes } from '../revisions/volume-handover.ts';
import { describeJobs, noRollbackWarnings } from '../rollout/fail-deployment.ts';
import { plannedWaits } from '../rollout/gates.ts';
import { baselineWarnings, takeBaseline } from '../rollout/health-baseline.ts';
import { portReleases } from '../rollout/port-handover.ts';
import { planCheckpoints } from '../rollout/pre-release-snapshots.ts';
import { DEFAULT_TIMEOUT_MS, initialProgress } from '../rollout/progress.ts';
import { describeSnapshot, planSnapshots } from '../rollout/release-snapshots.ts';
import { readRolloutState } from '../rollout/rollout-state.ts';
import { checkDistinctRoutes, plannedRouteOwners } from '../rollout/route-order.ts';
import { CLAIM_CONFLICTS } from '../rollout/update-services.ts';
import { plannedConversions } from '../rollout/volume-conversions.ts';
import { writeService } from '../rollout/write-service.ts';
import { checkDataIsUsable, checkNoDumpRestore, checkNoRecovery } from './existing-volumes.ts';
import { outageWarnings } from './outage-warnings.ts';
import { endForRemoval, previewFields } from './previews.ts';
import { liveContent, type ProposedRevision } from './proposed-revision.ts';
import { planRegrouping } from './regrouping.ts';
import { blockedUpdateWarnings, endBlockedDeployment } from './replace-blocked-deployment.ts';
import { endFailingDeployment } from './replace-failing-deployment.ts';

/**
 * How often the dry run tries a write whose port or route another service has yet to give up. It bounds the cost of a
 * request.
 */
const MAX_DRY_RUN_ROUNDS = 3;

export interface SubmitOptions extends WriteContext {
  readonly user: string | undefined;
  /** How long the deployment may make no progress, in milliseconds. */
  readonly timeoutMs?: number | undefined;
  /** Makes a removal forget where the volumes are. */
  readonly forgetsVolumes?: boolean;
  /**
   * Throws unless the user may cause everything that the deployment can do, because the loop has no caller to ask.
   *
   * @param fallback The revision that an automatic rollback would restore.
   */
  readonly authorize: (fallback: RevisionContent | undefined) => void;
}

export interface Submission {
  readonly changes: readonly ServiceChange[];
  readonly warnings: readonly Warning[];
  /** Sentences about snapshots, and about what happens to the data after a failure. */
  readonly dataNotes?: readonly string[];
  /** The services whose tasks stop for their data, even if their specs are unchanged. Each has the reason. */
  readonly dataStops?: ReadonlyMap<string, string>;
  /** The number of replicas in the canary of each service that starts with one. */
  readonly canaries?: ReadonlyMap<string, number>;
  /** The services that each service will wait for. */
  readonly waits?: ReadonlyMap<string, string[]>;
  /** The number of the new revision, or that of the current one if there is nothing to do. */
  readonly revision: number;
  /** The number under which the live services are recorded first, if they match no revision. */
  readonly adopted?: number | undefined;
  /**
   * Stores the revision and starts its deployment. It is valid only once the proposed revision has no preparations
   * left, and it is absent if the stack already runs the proposed revision.
   */
  readonly transaction?: Transaction;
}

/**
 * Decides the start of a deployment. A plan is the same decision without the commit.
 *
 * @throws {RucheError} `stack-busy` during another deployment, the error of `authorize`, or that of a service whose
 *   write would fail.
 */
export function decideSubmission(proposed: ProposedRevision, options: SubmitOptions): Submission {
  const { view, stack: name, content, origin } = proposed;
  const { now } = options;
  const previews = previewFields(proposed, now);
  const { stored, ...earlier } = endEarlierDeployment(proposed, now);
  checkNoDumpRestore(view, name);
  if (proposed.origin !== 'removal') checkNoRecovery(view, name);
  const fallback = origin === 'removal' ? undefined : withAdoptedData(proposed, chooseFallback(proposed, stored, now));
  options.authorize(fallback?.content);

  if (origin === 'removal') checkNoRuns(view, name);

  const compared = compareStack(view, name, content, { now, runsJobs: origin !== 'rollback', kept: proposed.kept });
  const { changes, warnings: regroupings } = planRegrouping(view, name, compared);
  const tracksData = origin === 'deploy' && !proposed.kept?.size;
  // `ruche status` warns of a stack whose volumes no deployment has examined. Only a new revision ends that warning, so
  // such a stack gets one even if nothing changes.
  const adoptsData = tracksData && stored !== undefined && servicesWithUntrackedData(view, stored).length > 0;
  // Every deployment of a preview postpones its expiry.
  const needsRevision = adoptsData || proposed.restores !== undefined || previews.Preview !== undefined;
  if (stored !== undefined && !hasFailed(stored) && !needsRevision && fallback?.number !== undefined) {
    // Another record changes no service, but the next checkout depends on it.
    const hasSameRecord = equalCanonical(recordOf(fallback.content), recordOf(content));
    const isUnchanged =
      changes.every(({ action }) => action === 'none') && hasSameRecord && hasSameOrder(fallback.content, content);
    // A stack that is not ready gets a deployment anyway, so that the result tells whether it runs.
    if (isUnchanged && isStackReady(view, name, now))
      return { changes, warnings: regroupings, revision: fallback.number };
  }
  checkDistinctRoutes(content.Services);
  if (origin === 'deploy')
    checkAuthServices(
      name,
      content.Services.map(({ Spec }) => Spec),
    );
  checkDataIsUsable(proposed, changes);
  const dryRun = dryRunWrites(proposed, changes, options);
  const { canaries } = dryRun;
  // A rollback runs no job, not even one that loses its schedule.
  const relevant = dryRun.warnings.filter(({ code }) => origin !== 'rollback' || code !== 'job-unscheduled');
  const warnings = [...regroupings, ...outageWarnings(view, name, changes), ...relevant.map(withNamedSubject)];
  if (origin === 'rollback') warnings.push(...dataWarnings(proposed, changes), ...changes.flatMap(repeatedRunWarnings));
  const baseline = takeBaseline(proposed, changes, fallback?.content, now);
  warnings.push(...warningsAbout(name, { 'deployment-ended': earlier.warnings }));
  warnings.push(...baselineWarnings(baseline), ...blockedUpdateWarnings(view, name, changes));

  const { added, revision, adopted, runningRevision } = newRevisions(proposed, stored, fallback, changes, options);
  const records = [...earlier.history, ...added.map(({ record }) => record)];
  const dropped = expiredRecords(records, runningRevision);
  const TracksDataSince = stored?.TracksDataSince ?? (tracksData ? revision : undefined);
  const data = planData(proposed, fallback, changes);
  if (origin === 'deploy' && fallback !== undefined)
    warnings.push(...noRollbackWarnings(changes, fallback.content, data.deployment.Checkpoints));
  const stack: StoredStack = {
    ID: stackId(name),
    ...initialMeta(view, now),
    Spec: { Name: name },
    ...(runningRevision !== undefined && { Current: runningRevision }),
    History: records.filter((kept) => !dropped.includes(kept)),
    Deployment: {
      Phase: 'rollout',
      Services: changes.map((change) => ({
        ...initialProgress(change, baseline.get(change.name)?.failing),
        ...touchedData(stored, fallback, change),
      })),
      TimeoutMs: options.timeoutMs ?? DEFAULT_TIMEOUT_MS,
      ProgressAt: now,
      ...data.deployment,
      ...(options.forgetsVolumes && { ForgetsVolumes: true }),
    },
    ...(TracksDataSince !== undefined && { TracksDataSince }),
    ...previews,
    Internal: { Revision: 0 },
  };
  const transaction: Transaction = {
    preconditions: [
      stored === undefined ? { kind: 'absent', table: 'stack', id: stack.ID } : unchanged('stack', stored),
      ...content.Networks.map(({ ID }): Precondition => ({ kind: 'exists', table: 'network', id: ID })),
      ...content.Payloads.map(({ Kind, ID }): Precondition => ({ kind: 'exists', table: Kind, id: ID })),
    ],
    changes: [
      { kind: 'put', table: 'stack', object: withLatestRecord(stack, data.record), newVersion: true },
      ...added.map((each) => revisionCreation(view, name, each, now)),
      ...dropped.map(
        (old): Change => ({ kind: 'remove', table: 'stackRevision', id: stackRevisionId(name, old.Number) }),
      ),
    ],
  };
  const servicesOf = (number: number) => (number === revision ? content : fallback?.content)?.Services ?? [];
  const waits = plannedWaits(readRolloutState(view, stack, now, servicesOf));
  const dataStops = dataStopsOf(proposed, changes);
  return { changes, warnings, dataNotes: data.notes, dataStops, canaries, waits, revision, adopted, transaction };
}

function dataStopsOf(
  { view, stack, restores }: ProposedRevision,
  changes: readonly ServiceChange[],
): Map<string, string> {
  if (restores !== undefined) return new Map(changes.map(({ name }) => [name, 'the data is restored']));
  const stopped = plannedConversions(view, stack, changes).flatMap((conversion) => conversion.stopped);
  return new Map(stopped.map((name) => [name, 'its volumes are converted']));
}

/** Returns the fields with which a deployment takes or restores snapshots, and the related lines of its plan. */
function planData(
  { view, stack, origin, restores }: ProposedRevision,
  fallback: Fallback | undefined,
  changes: readonly ServiceChange[],
): {
  record: Pick<RevisionRecord, 'Snapshots'>;
  deployment: Pick<Deployment, 'Checkpoints' | 'Data'>;
  notes: string[];
} {
  if (restores !== undefined) {
    const Data = { Phase: 'requested', Services: changes.map(({ name }) => name), Remaining: restores } as const;
    const note = 'All services of the stack stop while the data is restored. The replaced data is kept.';
    return { record: {}, deployment: { Data }, notes: [note] };
  }
  if (origin !== 'deploy' || fallback === undefined) return { record: {}, deployment: {}, notes: [] };
  // The data that a failed release has left does not belong to the revision that a rollback returns to.
  const runsFallback = fallback.number === undefined || matchesRevision(view, stack, fallback.content);
  const Snapshots = runsFallback ? planSnapshots(view, stack) : [];
  const { checkpoints, notes } = planCheckpoints(view, changes, Snapshots);
  return {
    record: Snapshots.length > 0 ? { Snapshots } : {},
    deployment: checkpoints.length > 0 ? { Checkpoints: checkpoints } : {},
    notes: [...Snapshots.map(describeSnapshot), ...notes],
  };
}

/** Returns the stack as a new revision finds it, after the end of a deployment that it may replace. */
function endEarlierDeployment({ view, stack, origin, kept }: ProposedRevision, now: number) {
  const stored = view.get('stack', stackId(stack));
  if (origin === 'removal' && stored?.Preview !== undefined) {
    const stopped = endForRemoval(view, stored, now);
    return { stored: stopped, history: stopped.History, warnings: [] };
  }
  // A partial deployment would accept the failing versions of the services that it leaves out.
  const leavesRemains = stored?.Deployment.Services.some(({ Name, Action }) => Action !== 'none' && kept?.has(Name));
  const ended = origin === 'deploy' && !leavesRemains ? endFailingDeployment(view, stored, now) : undefined;
  if (ended === undefined) return { stored, ...endBlockedDeployment(view, stored, now) };
  const { Number: number, Failure } = latestRecord(ended);
  const cause = [Failure?.Service, Failure?.Message].filter(Boolean).join(': ');
  return {
    stored: ended,
    history: ended.History,
    warnings: [`this replaces revision ${number}, which is failing: ${cause}`],
  };
}

/** If a failed deployment has run a new image with a service's data, the failure of its successor must not restore the old image either. */
function touchedData(
  stored: StoredStack | undefined,
  fallback: Fallback | undefined,
  { name, live, desired }: ServiceChange,
): Pick<ServiceProgress, 'HasTouchedData'> {
  if (stored === undefined || !hasFailed(stored) || fallback?.number === undefined) return {};
  if (!stored.Deployment.Services.some(({ Name, HasTouchedData }) => Name === name && HasTouchedData)) return {};
  const older = fallback.content.Services.find(({ Spec }) => Spec.Name === name);
  const returnsAnyway = older !== undefined && (matches(live, older) || equalCanonical(desired, older));
  return returnsAnyway ? {} : { HasTouchedData: true };
}

function recordOf({ Checkout = {}, Inputs }: RevisionContent) {
  // Notes and paths can differ between two checkouts of one release.
  const { Notes: _notes, AbsolutePaths: _paths, ...record } = Checkout;
  return { record, generation: Inputs?.VariablesGeneration ?? 0 };
}

/** What a failed deployment returns to. It has no number if the live services match no stored revision. */
interface Fallback {
  readonly number: number | undefined;
  readonly content: RevisionContent;
}

interface NewRevision {
  readonly record: RevisionRecord;
  readonly content: RevisionContent;
}

/**
 * Numbers the revisions that a submission stores. If the state to roll back to is not a stored revision yet, it is
 * stored first, just before the proposed one. `runningRevision` is the number of that state in either case.
 */
function newRevisions(
  { view, content, origin, copyOf, source, restores }: ProposedRevision,
  stored: StoredStack | undefined,
  fallback: Fallback | undefined,
  changes: readonly ServiceChange[],
  { now, user }: SubmitOptions,
) {
  const CreatedAt = timeOfDay(view, now);
  const latest = stored === undefined ? 0 : latestRecord(stored).Number;
  const added: NewRevision[] = [];
  let adopted: number | undefined;
  if (fallback !== undefined && fallback.number === undefined) {
    adopted = latest + 1;
    const Source = sourceOf(stored, stored?.Current);
    added.push({
      record: { Number: adopted, Origin: 'adopted', ...(Source && { Source }), CreatedAt, State: 'succeeded' },
      content: fallback.content,
    });
  }
  const runningRevision = adopted ?? fallback?.number;
  const revision = (adopted ?? latest) + 1;
  const jobs = changes.filter((change) => isSkippedByRollback(view, change)).map(({ name }) => name);
  // A restore undoes their work, and its plan names the volumes that it leaves out.
  const leavesWorkOfJobs = origin === 'rollback' && restores === undefined && jobs.length > 0;
  const record: RevisionRecord = {
    Number: revision,
    Origin: origin,
    ...(user !== undefined && { User: user }),
    ...(source && { Source: source }),
    CreatedAt,
    State: 'deploying',
    ...(copyOf !== undefined && { CopyOf: copyOf }),
    ...(runningRevision !== undefined && origin !== 'rollback' && { RollbackTo: runningRevision }),
    ...(leavesWorkOfJobs && { Notes: [describeJobs(jobs)] }),
  };
  added.push({ record, content });
  return { added, revision, adopted, runningRevision };
}

function revisionCreation(view: View, stack: string, { record, content }: NewRevision, now: number): Change {
  const object: StackRevision = {
    ID: stackRevisionId(stack, record.Number),
    ...initialMeta(view, now),
    Spec: { Stack: stack, Number: record.Number },
    Internal: { Revision: 0, Content: content },
  };
  return { kind: 'put', table: 'stackRevision', object };
}

/**
 * Returns the revision that a manual rollback copies. By default, that is the last one that succeeded and differs from
 * the live services, except for those that an earlier rollback has left. A rollback that has just failed is tried
 * again.
 *
 * @throws {RucheError} `stack-conflict` if there is no such revision, or if the requested one is a removal.
 */
export function rollbackTarget(view: View, stack: StoredStack, requested: RevisionRecord | undefined): number {
  const { Spec } = stack;
  const target = requested ?? defaultRollbackTarget(view, stack);
  if (target !== undefined && target.Origin !== 'removal') return target.Number;
  const reason = `stack ${Spec.Name} has no earlier revision to return to; see "ruche stack history ${Spec.Name}"`;
  throw controlError('stack-conflict', { reason });
}

function defaultRollbackTarget(view: View, stack: StoredStack): RevisionRecord | undefined {
  const { CopyOf: attempted } = latestRecord(stack);
  if (attempted !== undefined && hasFailed(stack)) return stack.History.find((record) => record.Number === attempted);
  let rollback: RevisionRecord | undefined;
  for (const record of stack.History.toReversed()) {
    // The user has rejected the revisions between a rollback and its target.
    if (record.Number > (rollback?.CopyOf ?? record.Number)) continue;
    const runsAsCopy = rollback?.State === 'succeeded' && rollback.CopyOf === record.Number;
    const isEligible = record.State === 'succeeded' && !runsAsCopy;
    if (isEligible && !isRunning(view, stack, record.Number)) return record;
    if (record.Origin === 'rollback' && record.State !== 'rolled-back') rollback = record;
  }
  return undefined;
}

/**
 * Reports whether the services run a revision. Scaling them since its deployment does not make them another release.
 */
function isRunning(view: View, stack: StoredStack, number: number): boolean {
  const content = contentOf(view, stack, number);
  if (matchesRevision(view, stack.Spec.Name, content)) return true;
  if (stack.Current === undefined || hasFailed(stack)) return false;
  // A deployment that changes only the number of replicas is a release.
  if (!equalCanonical(deployedReplicas(view, stack, number), deployedReplicas(view, stack, stack.Current)))
    return false;
  const live = servicesOfStack(view, stack.Spec.Name);
  const Services = content.Services.map((service) => {
    const Mode = live.get(nameOfSpec(service.Spec))?.Spec.Mode;
    const isScalable = Mode !== undefined && serviceModeKind({ Mode }) === serviceModeKind(service.Spec);
    return isScalable ? { ...service, Spec: { ...service.Spec, Mode } } : service;
  });
  return matchesRevision(view, stack.Spec.Name, { ...content, Services });
}

/**
 * Returns the replica counts that were deployed for a revision, by the name of the service. An adopted revision and its
 * copies record the counts after scaling, so they get those of the revision that was scaled.
 */
function deployedReplicas(view: View, stack: StoredStack, number: number): Record<string, number> {
  const { Origin, CopyOf } = stack.History.find((record) => record.Number === number) ?? {};
  const source = stack.History.findLast((record) =>
    Origin === 'adopted' ? record.Number < number && record.State === 'succeeded' : record.Number === CopyOf,
  );
  if (source !== undefined) return deployedReplicas(view, stack, source.Number);
  const { Services } = contentOf(view, stack, number);
  return Object.fromEntries(Services.map(({ Spec }) => [nameOfSpec(Spec), desiredReplicas(Spec)]));
}

/**
 * Chooses what a failed deployment returns to. That is what runs now, even if it was deployed or changed by other
 * means. Such a state has no number yet. Only the remains of a failed deployment are not worth returning to.
 */
function chooseFallback(
  { view, stack: name, origin }: ProposedRevision,
  stored: StoredStack | undefined,
  now: number,
): Fallback | undefined {
  if (servicesOfStack(view, name).size === 0) return undefined;
  const number = stored?.Current;
  const current = stored && number !== undefined ? { number, content: contentOf(view, stored, number) } : undefined;
  if (current !== undefined && matchesRevision(view, name, current.content)) return current;
  const isRejected = origin === 'deploy' && stored !== undefined && isCurrentRejected(stored);
  if (stored !== undefined && hasFailed(stored) && !isRejected && !isStackReady(view, name, now)) return current;
  return { number: undefined, content: liveContent(view, name, current?.content) };
}

/**
 * Adds the volumes that this deployment names to the revision that a failure returns to. The data moves from an
 * anonymous volume into the named one, so a rollback must mount the named one too.
 */
function withAdoptedData({ view, content }: ProposedRevision, fallback: Fallback | undefined): Fallback | undefined {
  if (fallback === undefined) return undefined;
  const specs = new Map(content.Services.map(({ Spec }) => [Spec.Name, Spec]));
  const before = fallback.content.Services;
  const Services = before.map((service) => ({
    ...service,
    Spec: keepImplicitVolumes(view, service.Spec, specs.get(service.Spec.Name)),
  }));
  const isUnchanged = Services.every(({ Spec }, at) => Spec === before[at]?.Spec);
  return isUnchanged ? fallback : { number: undefined, content: { ...fallback.content, Services } };
}

/** Throws if a stack has a task of `ruche run`, which would keep its networks and secrets from being removed. */
function checkNoRuns(view: View, name: string): void {
  const run = [...view.find('service', 'stack', name)].find(({ Internal }) => Internal.Run !== undefined);
  if (run === undefined) return;
  const reason = `stack ${name} has a one-off task; wait for it, or stop it with "docker service rm ${run.Spec.Name}"`;
  throw controlError('stack-conflict', { reason });
}

const isFailure = ({ State }: RevisionRecord) => State === 'failed' || State === 'rollback-failed';

function hasFailed(stack: StoredStack): boolean {
  return isFailure(latestRecord(stack));
}

/**
 * Reports whether the user has tried to roll back from the current revision. A rollback that follows a failed release
 * was meant to leave that release, whose remains must not become the revision to return to.
 */
function isCurrentRejected(stack: StoredStack): boolean {
  const left = stack.History.findLast((record) => record.Origin !== 'rollback' || !isFailure(record));
  return latestRecord(stack).Origin === 'rollback' && (left === undefined || !isFailure(left));
}

function isStackReady(view: View, name: string, now: number): boolean {
  const services = [...servicesOfStack(view, name).values()];
  return services.every((service) => assessService(view, service, now).state === 'settled');
}

/**
 * Reports whether two revisions have the same dependencies. A difference changes no service, but it needs a new
 * revision, because a later rollback follows them.
 */
function hasSameOrder(a: RevisionContent, b: RevisionContent): boolean {
  const orderOf = ({ Services }: RevisionContent) =>
    Services.map(({ Spec, DependsOn }) => JSON.stringify([Spec.Name, DependsOn])).sort();
  return JSON.stringify(orderOf(a)) === JSON.stringify(orderOf(b));
}

/**
 * Returns the entries to drop from the history. The revision that runs is kept, however many deployments fail after it.
 */
function expiredRecords(records: readonly RevisionRecord[], running: number | undefined): readonly RevisionRecord[] {
  const surplus = Math.max(0, records.length - KEPT_REVISIONS);
  return records.filter((record) => record.Number !== running).slice(0, surplus);
}

/**
 * Decides all writes of a deployment on a copy of the state, so that a conflict is found before anything has changed.
 *
 * @returns The warnings of the writes, and the sizes of the canaries that they start.
 */
function dryRunWrites({ view, origin }: ProposedRevision, changes: readonly ServiceChange[], context: WriteContext) {
  const staged = new StagedView(view);
  const stage = (change: Change) => staged.add({ preconditions: [], changes: [change] });
  for (const { live } of removedFirst(changes))
    if (live !== undefined) stage({ kind: 'remove', table: 'service', id: live.ID });
  const warnings: Warning[] = [];
  const routeOwners = plannedRouteOwners(changes.flatMap(({ desired }) => desired ?? []));
  const canaries = new Map<string, number>();
  const releases = portReleases(changes);
  const write = (change: ServiceChange) => {
    const { name, action, live, desired } = change;
    if (desired === undefined) return;
    const isReplaced = action === 'replace' && live !== undefined;
    if (isReplaced) stage({ kind: 'remove', table: 'service', id: live.ID });
    const isRollback = origin === 'rollback' || releases.includes(change);
    const request = { live: isReplaced ? undefined : live, desired, restarts: false, isRollback };
    const written = about(`service ${name}`, () => writeService(staged, { ...request, routeOwners }, context));
    const put = { kind: 'put', table: 'service', object: written.service } as const;
    about(`service ${name}`, () => checkFeatureLevel(view, { preconditions: [], changes: [put] }));
    const { Canary } = written.service.Internal;
    if (Canary !== undefined && !isRollback) canaries.set(name, Canary.Slots.length);
    // An affinity rule that matches nothing yet may name a service that is written later.
    warnings.push(...written.warnings.filter(({ code }) => code !== 'affinity-unmatched'));
    // The allocator will release the ports that the new spec no longer publishes.
    const { Endpoint: _allocated, ...object } = written.service;
    stage({ kind: 'put', table: 'service', object });
  };

  const written = changes.filter(({ action }) => action !== 'none' && action !== 'remove');
  let remaining = [...releases, ...written];
  // A service can claim a port or a route that a later write releases, so a conflict is tried again in the next round.
  for (let round = 1; remaining.length > 0; round++) {
    const blocked: ServiceChange[] = [];
    for (const change of remaining) {
      try {
        write(change);
      } catch (error) {
        if (!(error instanceof RucheError) || !CLAIM_CONFLICTS.includes(error.code)) throw error;
        if (round === MAX_DRY_RUN_ROUNDS) throw error;
        blocked.push(change);
      }
    }
    remaining = blocked;
  }
  for (const { name, desired } of written)
    warnings.push(...warningsAbout(name, { 'affinity-unmatched': affinityWarnings(staged, desired?.Spec ?? {}) }));
  return { warnings, canaries };
}

function dataWarnings({ view, restores = [] }: ProposedRevision, changes: readonly ServiceChange[]): Warning[] {
  const restored = new Set(restores.flatMap(volumesOfSnapshot));
  return changes
    .filter(({ live }) => !writtenVolumes(live?.Spec).isSubsetOf(restored))
    .filter(({ live, desired }) => live !== undefined && mayHaveConvertedData(view, live, desired))
    .map(({ name }) =>
      warning(
        'data-at-risk',
        name,
        `${name}: another image has written to its volumes, and this one may not be able to read them`,
      ),
    );
}

/** The tasks of a removed service are gone, so nothing tells a rollback whether it was a one-shot service. */
function repeatedRunWarnings({ name, action, desired }: ServiceChange): Warning[] {
  if (desired === undefined || (action !== 'create' && action !== 'replace')) return [];
  const { Spec } = desired;
  const mayComplete =
    labelValue(Spec, 'ruche.may-complete') || restartPolicy(Spec.TaskTemplate ?? {}).condition !== 'any';
  if (!mayComplete || isJob(Spec) || hasHttpRoutes(Spec.Labels)) return [];
  return [
    warning('job-repeated', name, `${name}: it is created again; if it sets up or migrates data, it repeats that`),
  ];
}

function isSkippedByRollback(view: View, { live, desired }: ServiceChange): boolean {
  if (desired === undefined) return false;
  if (isJob(desired.Spec)) return !isScheduled(desired.Spec);
  return live !== undefined && staysCompleted(view, live, desired);
}
