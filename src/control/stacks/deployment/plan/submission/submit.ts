/** Decides the transaction that stores a planned revision of a stack, and starts its deployment. */

import {
  advise,
  type DataUpgrade,
  type Deployment,
  nameOf,
  type ReleaseBaseline,
  type RevisionContent,
  type StoredStack,
  stackId,
  stackRevisionId,
  type VolumeStep,
} from '../../../../../model/index.ts';
import type { Change, Precondition, Transaction, View } from '../../../../../store/index.ts';
import { controlError } from '../../../../errors.ts';
import { checkAuthServices } from '../../../../network/ingress/index.ts';
import {
  type Finding,
  findingsAbout,
  initialMeta,
  timeOfDay,
  warningsAbout,
  withNamedSubject,
} from '../../../../runtime/write-context.ts';
import { unchanged } from '../../../../runtime/writes.ts';
import { reviewRevision } from '../../../../services/admission/index.ts';
import { compareStack, type ServiceChange } from '../../revisions/compare.ts';
import { withLatestRecord } from '../../revisions/lookup.ts';
import { servicesWithUntrackedData } from '../../revisions/untracked-data.ts';
import { noRollbackWarnings } from '../../rollout/fail-deployment.ts';
import { plannedWaits } from '../../rollout/gates.ts';
import { baselineWarnings, crashWarnings, takeBaseline } from '../../rollout/health-baseline.ts';
import { DEFAULT_TIMEOUT_MS, initialProgress } from '../../rollout/progress.ts';
import { readRolloutState } from '../../rollout/rollout-state.ts';
import { checkDistinctRoutes } from '../../rollout/route-order.ts';
import { describePlannedData } from '../effects/change-effects.ts';
import { dryRunWrites } from '../effects/dry-run.ts';
import { outageWarnings } from '../effects/outage-warnings.ts';
import type { PlanInputs, PlanRequest } from '../inputs.ts';
import { planRegrouping } from '../placement/regrouping.ts';
import { type ProposedRevision, withViolations } from '../proposed-revision.ts';
import { chooseFallback, findLeftovers, isStackReady, touchedData, withAdoptedData } from '../rollback/fallback.ts';
import { describeNewPasswords, withNewPasswords } from '../rollback/new-passwords.ts';
import { dataStopsOf, freeSpaceNotes, planData } from '../volumes/data-steps.ts';
import { planDatabases } from '../volumes/database-files.ts';
import { checkNoRecovery, checkNoRestore } from '../volumes/existing-volumes.ts';
import { acceptedOmissions, originOf } from './admit-services.ts';
import { endEarlierDeployment, lockAgainstOperations } from './earlier-deployment.ts';
import { enforceRefusals, noteDigests, notesOfChecks } from './findings.ts';
import { checkIngressPorts } from './ingress-ports.ts';
import { withLoginChanges } from './login-changes.ts';
import { previewFields } from './previews.ts';
import { oneThenAllServices, planComparison } from './release-baselines.ts';
import { blockedUpdateWarnings } from './replace-blocked-deployment.ts';
import { REVISION_CHECKS } from './revision-checks.ts';
import { expiredRecords, keptJobResults, newRevisions, revisionCreation } from './revision-history.ts';
import { hasSameRecord } from './same-record.ts';
import { hasNothingToProve, unprovenServices } from './unproven-services.ts';

export interface Submission {
  readonly changes: readonly ServiceChange[];
  /**
   * The services whose tasks stop for a snapshot, a restore or a conversion of their volumes, even if their specs are
   * unchanged. Each has the reason.
   */
  readonly dataStops?: ReadonlyMap<string, string>;
  readonly upgrades?: readonly DataUpgrade[];
  /** The number of replicas in the canary of each service that starts with one. */
  readonly canaries?: ReadonlyMap<string, number>;
  /** How each changed service will be judged, in one line. */
  readonly checks?: ReadonlyMap<string, string>;
  /** The services that will replace one task, and then the others together. */
  readonly oneThenAll?: ReadonlySet<string>;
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
 * Decides the start of a deployment. A dry run is the same decision without the commit.
 *
 * @throws {RucheError} `stack-busy` during another deployment, the error of the authorization, `stack-conflict` for the
 *   refusals, or the error of a service whose write would fail.
 */
export function decideSubmission(
  proposed: ProposedRevision,
  request: PlanRequest,
  inputs: PlanInputs,
): { readonly submission: Submission; readonly findings: readonly Finding[] } {
  const { view, stack: name, content, origin } = proposed;
  const { now, caller, volumeSteps = [] } = inputs;
  const previews = previewFields(proposed, inputs);
  const { stored, ...earlier } = endEarlierDeployment(proposed, now, caller.user);
  checkNoRestore(
    view,
    name,
    request.kind !== 'removal' || request.forgetsVolumes === true || request.removesVolumes === true,
  );
  if (proposed.origin !== 'removal') checkNoRecovery(view, name);
  const running = origin === 'removal' ? undefined : withAdoptedData(proposed, chooseFallback(proposed, stored, now));
  const fallback = withNewPasswords(proposed, running, inputs.passwords);
  checkIngressPorts(proposed);
  caller.authorizeRevision(proposed, fallback?.content);

  const lock = lockAgainstOperations(view, name, now);
  if (origin === 'removal') checkNoRuns(view, name);

  const compared = compareStack(view, name, content, { now, runsJobs: origin !== 'rollback', kept: proposed.kept });
  const { changes, findings: regroupings } = planRegrouping(proposed, compared);
  const { upgrades: Upgrades, findings: aboutDatabases } = planDatabases(
    proposed,
    changes,
    inputs.databases,
    upgradedData(request),
  );
  const complete = withViolations(
    withViolations(proposed, 'database-files', aboutDatabases),
    'regrouping',
    regroupings,
  );
  const write = {
    origin: originOf(request),
    accepted: acceptedOmissions(request),
    proposed: complete,
    request,
    inputs,
    changes,
    upgrades: Upgrades,
  };
  const reviewed = [...complete.findings, ...reviewRevision(write, REVISION_CHECKS)];
  // A request that changes nothing is refused only for its databases.
  if (aboutDatabases.some(({ severity }) => severity === 'refusal')) enforceRefusals(reviewed);
  const accepted = reviewed.filter(({ severity }) => severity !== 'refusal');
  const locations = findingsAbout('note', name, { data: describePlannedData(view, changes) });
  const common = [...accepted, ...locations];
  const tracksData = origin === 'deploy' && !proposed.kept?.size;
  // `ruche status` warns of a stack whose volumes no deployment has examined. Only a new revision ends that warning, so
  // such a stack gets one even if nothing changes.
  const adoptsData = tracksData && stored !== undefined && servicesWithUntrackedData(view, stored).length > 0;
  // A preview always gets a new revision, because every deployment of it postpones its expiry.
  const needsRevision = adoptsData || startsWithData(proposed, volumeSteps) || previews.Preview !== undefined;
  const Unproven = unprovenServices(proposed, stored);
  const mayBeUnchanged = hasNothingToProve(stored, Unproven) && !needsRevision;
  if (mayBeUnchanged && fallback?.number !== undefined && isAlreadyRunning(proposed, changes, fallback.content, now))
    return {
      submission: { changes, revision: fallback.number },
      findings: [...common, ...crashWarnings(view, changes, now)],
    };

  checkRoutes(proposed);
  enforceRefusals(reviewed);
  const { canaries, warnings: writeWarnings } = dryRunWrites(proposed, changes, inputs);
  const { baselines, checks, warnings: gaps } = planComparison(proposed, stored, changes, inputs);
  const findings: Finding[] = [
    ...common,
    ...gaps,
    ...outageWarnings(view, name, changes, baselines),
    ...writeWarnings.map(withNamedSubject),
    ...findingsAbout('note', name, { data: describeNewPasswords(running, fallback) }),
  ];
  const baseline = takeBaseline(proposed, changes, fallback?.lastGood ?? fallback?.content, now);
  findings.push(...warningsAbout(name, { 'deployment-ended': earlier.warnings }));
  findings.push(...baselineWarnings(baseline), ...blockedUpdateWarnings(view, name, changes));

  const { added, revision, adopted, runningRevision } = newRevisions(proposed, stored, fallback, changes, {
    now,
    user: caller.user,
  });
  const records = [...earlier.history, ...added.map(({ record }) => record)];
  // A removal has no fallback, but it moves the running revision to the trash.
  const dropped = expiredRecords(records, origin === 'removal' ? stored?.Current : runningRevision);
  const TracksDataSince = stored?.TracksDataSince ?? (tracksData ? revision : undefined);
  const ordinary = changes.filter((change) => !Upgrades.some(({ Service }) => Service === change.name));
  const data = planData(proposed, fallback, ordinary);
  findings.push(...findingsAbout('note', name, { data: [...data.notes, ...freeSpaceNotes(changes)] }));
  if (origin === 'deploy' && fallback !== undefined)
    findings.push(...noRollbackWarnings(ordinary, fallback.content, data.deployment.Checkpoints));
  const Leftovers = findLeftovers(proposed, fallback, changes, now);
  const stack: StoredStack = {
    ID: stackId(name),
    ...initialMeta(view, now),
    Spec: { Name: name },
    ...(runningRevision !== undefined && { Current: runningRevision }),
    History: records.filter((kept) => !dropped.includes(kept)),
    ...(stored?.HistoryShortened && { HistoryShortened: stored.HistoryShortened }),
    Deployment: {
      Phase: 'rollout',
      Services: changes.map((change) => ({
        ...initialProgress(change, baseline.get(change.name)?.failing),
        ...touchedData(stored, fallback, change),
        ...baselineField(baselines.get(change.name)),
      })),
      TimeoutMs: inputs.timeoutMs ?? DEFAULT_TIMEOUT_MS,
      ProgressAt: now,
      Notes: noteDigests([...findings, ...notesOfChecks(checks)]),
      ...data.deployment,
      ...(Upgrades.length > 0 && { Upgrades }),
      ...(Leftovers.length > 0 && { Leftovers }),
      ...(Unproven.length > 0 && { Unproven }),
      ...volumeFields(request, volumeSteps),
    },
    ...(TracksDataSince !== undefined && { TracksDataSince }),
    ...withLoginChanges(view, stored, changes, timeOfDay(view, now)),
    ...keptJobResults(view, stored, changes),
    ...previews,
    Internal: { Revision: 0 },
  };
  const transaction: Transaction = {
    preconditions: [
      stored === undefined ? { kind: 'absent', table: 'stack', id: stack.ID } : unchanged('stack', stored),
      ...lock.preconditions,
      ...content.Networks.map(({ ID }): Precondition => ({ kind: 'exists', table: 'network', id: ID })),
      ...content.Payloads.map(({ Kind, ID }): Precondition => ({ kind: 'exists', table: Kind, id: ID })),
    ],
    changes: [
      { kind: 'put', table: 'stack', object: withLatestRecord(stack, data.record), newVersion: true },
      ...lock.changes,
      ...added.map((each) => revisionCreation(view, name, each, now)),
      ...dropped.map(
        (old): Change => ({ kind: 'remove', table: 'stackRevision', id: stackRevisionId(name, old.Number) }),
      ),
    ],
  };
  const servicesOf = (number: number) => (number === revision ? content : fallback?.content)?.Services ?? [];
  const waits = plannedWaits(readRolloutState(view, stack, now, servicesOf));
  const dataStops = dataStopsOf(proposed, changes, Upgrades);
  const oneThenAll = oneThenAllServices(changes, baselines);
  const submission = {
    changes,
    dataStops,
    canaries,
    checks,
    oneThenAll,
    waits,
    revision,
    adopted,
    transaction,
    upgrades: Upgrades,
  };
  return { submission, findings };
}

function startsWithData({ restores, dataMoves = [] }: ProposedRevision, steps: readonly VolumeStep[]): boolean {
  return restores !== undefined || dataMoves.length > 0 || steps.length > 0;
}

function volumeFields(request: PlanRequest, volumeSteps: readonly VolumeStep[]): Partial<Deployment> {
  const { removesVolumes, forgetsVolumes } = request.kind === 'removal' ? request : {};
  return {
    ...(volumeSteps.length > 0 && { VolumeSteps: { Remaining: volumeSteps, Started: [] } }),
    ...(removesVolumes && { VolumeRemoval: { State: 'requested' } }),
    ...(forgetsVolumes && { ForgetsVolumes: true }),
  };
}

const baselineField = (Baseline: ReleaseBaseline | undefined) => Baseline && { Baseline };

/** Reports whether a deployment has nothing to do. A stack that is not ready is deployed anyway, so that the user gets a result. */
function isAlreadyRunning(
  { view, stack, content }: ProposedRevision,
  changes: readonly ServiceChange[],
  running: RevisionContent,
  now: number,
): boolean {
  const hasSameServices = changes.every(({ action }) => action === 'none') && hasSameOrder(running, content);
  // Store a new revision even if only the checkout metadata changed, because the next deployment compares against it.
  return hasSameRecord(running, content) && hasSameServices && isStackReady(view, stack, now);
}

/** Throws if the routes of a revision conflict. */
function checkRoutes({ stack, origin, content }: ProposedRevision): void {
  const specs = content.Services.map(({ Spec }) => Spec);
  checkDistinctRoutes(content.Services);
  if (origin === 'deploy') checkAuthServices(stack, specs);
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

/** Throws if a stack has a task of `ruche run`, which would keep its networks and secrets from being removed. */
function checkNoRuns(view: View, name: string): void {
  const run = [...view.find('service', 'stack', name)].find(({ Internal }) => Internal.Run !== undefined);
  if (run === undefined) return;
  const reason = advise`stack ${name} has a one-off task; wait for it, or stop it with "${{ Kind: 'remove-service', Service: nameOf('service', run) }}"`;
  throw controlError('stack-conflict', { reason });
}

function upgradedData(request: PlanRequest): readonly string[] | undefined {
  return request.kind === 'deploy' ? request.sent.UpgradedData : undefined;
}
