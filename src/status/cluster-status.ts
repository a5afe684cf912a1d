import { compareText, formatList, type Instant, trueFirst } from '../base/index.ts';
import type { ClusterStatus, ServiceSummary } from '../contract/index.ts';
import { addressWarning, deliveryProblems, stackOf, toleratedConditions, visibleView } from '../control/index.ts';
import { isSettled, isUp, type ReplicaState, replicaState, replicasOf } from '../control/replicas/state/index.ts';
import {
  type ClusterProblem,
  conditionsOf,
  conditionTraits,
  type Explanation,
  heartbeatPeriodMs,
  isJob,
  isOutage,
  type ManagerProbe,
  type Node,
  type NodeId,
  nameOf,
  type OwnHealth,
  type Permissions,
  type Service,
  type StandbyResponses,
  type Task,
  toMessage,
  unreachablePeersOf,
  withOwnHealth,
  workerHeartbeatPeriodMs,
} from '../model/index.ts';
import { servicesFor, stackCountsFor, type View } from '../store/index.ts';
import { acceptedRemedies } from './accepted-remedies.ts';
import { autoscaleWarnings } from './autoscale.ts';
import { backupAges, backupWarnings } from './backups.ts';
import { cronProblems } from './cron.ts';
import { dataPathWarnings } from './data-path-warnings.ts';
import { diagnose } from './diagnosis.ts';
import { diskGrowthProblems } from './disk-growth.ts';
import { diskUserWarnings } from './disk-users.ts';
import { evictionPauseWarnings } from './eviction-pause.ts';
import { expectedFailovers } from './failover-progress.ts';
import { failoverFindings } from './failovers.ts';
import { imageWarnings } from './images.ts';
import { type IngressEnvironment, ingressProblems } from './ingress.ts';
import { heapProblems, taskCapacityWarnings } from './manager-memory.ts';
import { describeNoLeader, describeTasksWithoutLeader } from './no-leader.ts';
import { oomKillWarnings } from './oom-kills.ts';
import { protectionGapWarnings } from './protection-gaps.ts';
import { rebalanceWarnings } from './rebalance.ts';
import { recordingWarnings } from './recording-warnings.ts';
import { recoveryNotes } from './recovery.ts';
import { registryProblems } from './registries.ts';
import { inspectNode, remediesOfProblem, remediesOfService, withoutReplacement } from './remedies.ts';
import { requirementWarnings } from './requirement-warnings.ts';
import { runtimeWarnings } from './runtime-warnings.ts';
import { budgetProblems } from './services/budget.ts';
import { imageProblems } from './services/image-problems.ts';
import { primaryProblems } from './services/primary.ts';
import { crashLoopOf, misplacementOf, probeProblemOf, serviceProblems } from './services/problems.ts';
import { splitDataWarnings } from './split-data.ts';
import { previewWarnings, shortenedHistoryWarnings, stackProblems, variableWarnings } from './stacks.ts';
import { comparisonWarnings } from './standby-comparisons.ts';
import { assessStandbys, standbyWarnings } from './standbys.ts';
import { statusProblems } from './status-problems.ts';
import { stoppingTaskWarnings } from './stopping-tasks.ts';
import { summarizeNode, summarizeService } from './summaries.ts';
import { upgradeWarnings } from './upgrade-warnings.ts';
import { conversionFindings, earlyDeletionProblems, poolProblems, poolWarnings } from './volume-pools.ts';

/** What a manager knows about its cluster. */
export interface StatusSource {
  /** Returns the current state. It may differ after each step of `assessCluster`. */
  view(): View;
  storeNow(): Instant;
  leader(): NodeId | undefined;
  /** Returns the end of the Raft log and, on the leader, the index up to which each follower has it. */
  stats?(): {
    readonly log: {
      readonly lastIndex: number;
      readonly others: ReadonlyArray<{ readonly id: string; readonly match: number }>;
    };
    /** The slowest manager, during lasting overload. */
    readonly overloadedManager?: NodeId | undefined;
    /** The share of each manager's heap limit that is in use. */
    readonly heapPercents?: ReadonlyMap<NodeId, number>;
  };
}

export interface StatusOptions {
  /** The result of probing the other managers. It is set exactly if there is no quorum. */
  readonly probes: readonly ManagerProbe[] | undefined;
  readonly environment: IngressEnvironment;
  readonly standbyResponses: StandbyResponses;
  readonly own: OwnHealth | undefined;
  /** The totals and the health consider only the services that these cover. */
  readonly permissions: Permissions | undefined;
  /** The warnings that follow from the API's access rules. */
  readonly accessWarnings: ClusterStatus['Warnings'];
}

/** Describes the cluster. It yields before each service, so that the caller can let other work run. */
export function* assessCluster(
  manager: StatusSource,
  { probes, own, permissions, accessWarnings, environment, standbyResponses }: StatusOptions,
): Generator<undefined, ClusterStatus> {
  const Quorum = quorumStatus(manager, probes, permissions);
  const { Services, Rollouts } = yield* serviceStatuses(manager, permissions);
  const view = manager.view();
  const protection = { view, now: manager.storeNow(), responses: standbyResponses, permissions };
  const Failovers = Quorum.Available ? expectedFailovers(protection).map(({ progress }) => progress) : [];
  const failingOver = new Set(Failovers.map(({ NodeID }) => NodeID));
  const nodes = Array.from(view.list('node'), (node) => summarizeNode(view, withOwnHealth(node, own)));
  const Attention = nodes.filter(
    (node) => node.State !== 'ready' || node.Availability !== 'active' || node.Conditions.length > 0,
  );
  const brokenPaths = describeBrokenPaths(view);
  const ingress = ingressProblems(view, visibleView(view, permissions), environment);
  const stacks = stackProblems(view, permissions);
  const images = imageWarnings(view, permissions);
  const imageFailures = [...images.problems, ...registryProblems(view, permissions)];
  const backups = backupWarnings(view, manager.storeNow(), permissions);
  const Backups = backupAges(view, manager.storeNow(), permissions);
  const standbys = assessStandbys(protection);
  const cron = cronProblems(view, permissions, manager.storeNow());
  const deliveries = permissions?.viewsAllStacks === false ? [] : deliveryProblems(view, manager.storeNow());
  const report: Omit<ClusterStatus, 'ClusterID' | 'Health'> = {
    FeatureLevel: view.cluster()?.Internal.FeatureLevel ?? 0,
    Quorum,
    Nodes: {
      Total: nodes.length,
      Ready: nodes.filter(({ State }) => State === 'ready').length,
      ...slowedHeartbeat(view),
      Attention: Attention.sort(byName).map((node) => withoutReplacement(node, failingOver)),
    },
    Services: { ...Services, Unconverged: Services.Unconverged.map((entry) => withoutReplacement(entry, failingOver)) },
    Rollouts,
    ...(Failovers.length > 0 && { Failovers }),
    ...(standbys.length > 0 && { Standbys: standbys.map(({ summary }) => summary) }),
    ...(Backups.length > 0 && { Backups }),
    Warnings: demotePreviews(view, [
      ...withCode(
        'data-path',
        brokenPaths.map((Message) => ({ Key: 'data-path', Message })),
      ),
      ...withCode('disk-use', diskUserWarnings(view, own, permissions)),
      ...withCode('disk-growth', diskGrowthProblems(view)),
      ...withCode('overload', overloadProblems(manager)),
      ...withCode('manager-memory', heapProblems(view, manager.stats?.().heapPercents ?? new Map())),
      ...withCode('task-history', taskCapacityWarnings(view)),
      ...withCode('ingress', ingress),
      ...withCode('notification', deliveries),
      ...withCode('rebalance', rebalanceWarnings(view, permissions, manager.storeNow())),
      ...withCode('stack', stacks),
      ...withCode('stack', previewWarnings(view, permissions)),
      ...withCode('history', shortenedHistoryWarnings(view, permissions, manager.storeNow())),
      ...withCode('variables', variableWarnings(view, permissions)),
      ...withCode('stopping', stoppingTaskWarnings(view, permissions, manager.storeNow())),
      ...withCode('out-of-memory', oomKillWarnings(view, permissions, manager.storeNow())),
      ...withCode('data', protectionGapWarnings(view, permissions)),
      ...withCode('split-data', splitDataWarnings(view, permissions)),
      ...withCode('volume-pool', poolProblems(view, permissions?.viewsAllStacks !== false)),
      ...withCode('data', poolWarnings(view, permissions?.viewsAllStacks !== false)),
      ...withCode('volume-pool', earlyDeletionProblems(view)),
      ...withCode('data', conversionFindings(view, permissions)),
      ...withCode('data', failoverFindings(protection)),
      ...withCode('standby', standbyWarnings(view, standbys)),
      ...withCode('standby', comparisonWarnings(protection, standbys)),
      ...withCode('backup', backups.problems),
      ...withCode('data', backups.notes),
      ...withCode('data', recoveryNotes(view, permissions, failingOver)),
      ...withCode('cron-run', cron.problems),
      ...withCode('cron-gap', cron.warnings),
      ...withCode('autoscale', autoscaleWarnings(view, permissions)),
      ...withCode('image', imageFailures),
      ...withCode('image-copies', images.warnings),
      ...withCode('upload-ignored', accessWarnings),
      ...withCode('isolation', runtimeWarnings(view, permissions)),
      ...warnings(view, Quorum.Managers.length, manager.storeNow()),
    ]).map((warning) => withRemedies(view, warning)),
  };
  const problems = statusProblems(view, report);
  // The diagnosis quotes a problem, so it must not use the warnings that the API withholds from this user.
  const readable = report.Warnings.filter(({ Stack }) => permissions?.views(Stack) ?? true);
  const readableProblems = statusProblems(view, { ...report, Warnings: readable });
  const Diagnosis = Quorum.Available
    ? diagnose(view, Services.Unconverged, readableProblems, { Failovers, Warnings: readable }, permissions)
    : undefined;
  return {
    ClusterID: view.cluster()?.ID ?? '',
    Health: Quorum.Available ? healthOf(problems) : 'unavailable',
    ...(Diagnosis && { Diagnosis }),
    ...report,
  };
}

function slowedHeartbeat(view: View): Pick<ClusterStatus['Nodes'], 'SlowedHeartbeatMs'> {
  const periodMs = workerHeartbeatPeriodMs(view);
  return periodMs > heartbeatPeriodMs(view.cluster()?.Spec ?? {}) ? { SlowedHeartbeatMs: periodMs } : {};
}

function healthOf(problems: readonly ClusterProblem[]): ClusterStatus['Health'] {
  if (problems.some(isOutage)) return 'outage';
  return problems.length > 0 ? 'degraded' : 'healthy';
}

/** Gives warnings a code and a subject. The first part of a warning's key is more specific than `code`, so it takes precedence. */
function withCode(code: string, warnings: Readonly<ClusterStatus['Warnings']>): ClusterStatus['Warnings'] {
  return warnings.map((warning) => ({
    Code: warning.Key?.split('/')[0] ?? code,
    Subject: warning.Stack ?? 'cluster',
    ...warning,
  }));
}

function withRemedies(view: View, warning: ClusterStatus['Warnings'][number]): typeof warning {
  const { Remedies: own, ...rest } = warning;
  const ofKey = () => (warning.Key === undefined ? [] : remediesOfProblem(view, warning.Key));
  const Remedies = acceptedRemedies(view, own ?? ofKey());
  return own === undefined && Remedies.length === 0 ? rest : { ...rest, Remedies };
}

/** Moves the warnings about previews to the end, and removes the key and the code that would mark them as problems. */
function demotePreviews(view: View, warnings: Readonly<ClusterStatus['Warnings']>): ClusterStatus['Warnings'] {
  const ofPreviews = warnings
    .filter(({ Stack }) => !stackCountsFor(view, Stack, 'health'))
    .map(({ Key: _key, ...warning }) => ({ ...warning, Code: 'preview' }));
  return [...warnings.filter(({ Stack }) => stackCountsFor(view, Stack, 'health')), ...ofPreviews];
}

function overloadProblems(manager: StatusSource): ClusterStatus['Warnings'] {
  const id = manager.stats?.().overloadedManager;
  const node = id === undefined ? undefined : manager.view().get('node', id);
  if (node === undefined) return [];
  const effects = 'rolling updates are slower and dead nodes are detected later';
  const advice = 'check its CPU, memory and network, or move its tasks to other nodes';
  const Message = `manager ${nameOf('node', node)} is overloaded, so ${effects}: ${advice}`;
  return [{ Key: 'overload', Message, Remedies: inspectNode(node, 'check-host') }];
}

function byName(a: { readonly Name: string }, b: { readonly Name: string }): number {
  return compareText(a.Name, b.Name);
}

/** @param probes The result of probing the managers, if there is no leader to record their reachability. */
function quorumStatus(
  manager: StatusSource,
  probes: readonly ManagerProbe[] | undefined,
  permissions: Permissions | undefined,
): ClusterStatus['Quorum'] {
  const Available = probes === undefined;
  const unresponsive = probes?.filter(({ state }) => state === 'unreachable').map(({ node }) => node);
  const log = manager.stats?.().log;
  const nodes = [...manager.view().find('node', 'has', 'managerStatus')];
  const Managers = Array.from(nodes, (node) => {
    const follower = log?.others.find(({ id }) => id === node.ID);
    return {
      ID: node.ID,
      Name: nameOf('node', node),
      Addr: node.ManagerStatus?.Addr ?? '',
      Leader: Available && manager.leader() === node.ID,
      Reachable: unresponsive?.every(({ ID }) => ID !== node.ID) ?? node.ManagerStatus?.Reachability === 'reachable',
      ...(log && follower && { Lag: log.lastIndex - follower.match }),
    };
  }).sort(byName);
  // A promoted node has no vote until it has caught up, so its absence does not weaken the quorum.
  const voters = nodes.filter(({ ManagerStatus }) => ManagerStatus?.Reachability !== 'unknown');
  const Required = Math.floor(voters.length / 2) + 1;
  const spare = voters.filter(({ ManagerStatus }) => ManagerStatus?.Reachability === 'reachable').length - Required;
  const Problem =
    probes && `${describeNoLeader(probes)} ${describeTasksWithoutLeader(visibleView(manager.view(), permissions))}`;
  return {
    Available,
    Required,
    FailuresTolerated: Available ? Math.max(0, spare) : 0,
    Managers,
    ...(Problem !== undefined && { Problem }),
  };
}

function* serviceStatuses(
  manager: StatusSource,
  permissions: Permissions | undefined,
): Generator<undefined, Pick<ClusterStatus, 'Services' | 'Rollouts'>> {
  const Services: ClusterStatus['Services'] = { Total: 0, RunningTasks: 0, Unconverged: [] };
  const Rollouts: ServiceSummary[] = [];
  for (const { ID } of servicesFor(visibleView(manager.view(), permissions), 'status')) {
    yield;
    const view = manager.view();
    const service = view.get('service', ID);
    if (service === undefined) continue;
    const summary = summarizeService(view, service);
    Services.Total++;
    Services.RunningTasks += summary.RunningTasks;
    for (const entry of unconverged(view, service, summary, manager.storeNow()))
      Services.Unconverged.push({ ...entry, Remedies: acceptedRemedies(view, remediesOfService(view, ID)) });
    if (summary.Rollout?.UpdatedTasks !== undefined) Rollouts.push(summary);
  }
  const isOrdinary = ({ Stack }: ServiceSummary) => stackCountsFor(manager.view(), Stack, 'health');
  const previewsLast = (a: ServiceSummary, b: ServiceSummary) =>
    trueFirst(isOrdinary(a), isOrdinary(b)) || byName(a, b);
  Services.Unconverged.sort((a, b) => previewsLast(a.Service, b.Service));
  return { Services, Rollouts: Rollouts.sort(previewsLast) };
}

/**
 * Returns an entry for a service that is missing tasks, is in a crash loop, fails a probe, violates its affinity or may run
 * a wrong image.
 */
function unconverged(
  view: View,
  service: Service,
  Service: ServiceSummary,
  now: Instant,
): ClusterStatus['Services']['Unconverged'] {
  // `cronProblems` reports the runs that have ended.
  if (service.Internal.Cron !== undefined && Service.Run !== 'running') return [];
  const [memberProblem] = [...primaryProblems(view, service), ...budgetProblems(Service)];
  if (memberProblem !== undefined) return [{ Service, Problem: memberProblem }];
  const isShort = Service.RunningTasks < Service.DesiredTasks;
  const runningProblem = isShort ? undefined : problemOfRunningService(view, service, now);
  if (runningProblem !== undefined) return [{ Service, Problem: runningProblem }];
  // The counts of other modes do not reveal every failure.
  if (Service.Mode === 'replicated' && !isShort) return [];
  const observation = { since: now, now, version: 'any' } as const;
  const isWorking = (replica: ReplicaState) => isUp(replica) || isSettled(replica);
  const { replicas, desired } = replicasOf(view, service, observation);
  if (replicas.length >= desired && desired > 0 && replicas.every(isWorking)) {
    // A replica that is between two runs has no problem, unless those runs end in crashes.
    const crashes = isShort && !isJob(service.Spec) ? crashLoopOf(view, service, now) : undefined;
    return crashes === undefined ? [] : [{ Service, Problem: crashes }];
  }
  const isDown = (slot: readonly Task[]) => !isWorking(replicaState(view, service, slot, observation));
  const problems = serviceProblems(view, service, now, isDown).filter(({ Current, Count }) => Current && Count > 0);
  if (problems.length === 0) return isShort && !isJob(service.Spec) ? [{ Service }] : [];
  const Problem = problems.find(({ Reason }) => !(Reason === 'waiting' && isJob(service.Spec)));
  return Problem === undefined ? [] : [{ Service, Problem }];
}

/** Returns the most important problem of a service that has all its tasks. */
function problemOfRunningService(view: View, service: Service, now: Instant) {
  const loop = isJob(service.Spec) ? undefined : crashLoopOf(view, service, now);
  const problem = loop ?? probeProblemOf(view, service, now) ?? misplacementOf(view, service);
  if (problem !== undefined || isJob(service.Spec)) return problem;
  const [imageProblem] = imageProblems(view, service);
  return imageProblem;
}

function warnings(view: View, managers: number, now: Instant): ClusterStatus['Warnings'] {
  const cluster = view.cluster();
  const found: ClusterStatus['Warnings'] = [];
  const add = (Code: string, ...messages: Explanation[]) =>
    found.push(...messages.map((message) => ({ Code, Subject: 'cluster', ...toMessage(message) })));
  add('eviction-pause', ...evictionPauseWarnings(cluster, view.list('node'), now));
  if (managers === 2) add('two-managers', 'two managers tolerate no failure: promote a third node');
  if (cluster?.RootRotationInProgress)
    add('root-rotation', 'a root CA rotation is waiting for nodes to renew their certificates');
  add('upgrade', ...upgradeWarnings(view));
  const tolerated = toleratedConditions(view).map((type) => conditionTraits[type].label);
  if (tolerated.length > 0)
    add(
      'conditions-tolerated',
      `most nodes have conditions, so tasks that fit on no healthy node are placed despite ${formatList(tolerated)}`,
    );
  const conflicts: string[] = [];
  for (const { Description, Status } of view.list('node')) {
    if (Status.State !== 'ready') continue;
    const { ConflictingPorts = [] } = Description?.Internal ?? {};
    for (const port of ConflictingPorts) conflicts.push(`${port} on ${Description?.Hostname}`);
  }
  if (conflicts.length > 0)
    add('port-conflict', `other processes use published ports: ${formatList(conflicts.sort())}`);
  add('data-path', ...dataPathWarnings(view));
  add('requirement', ...requirementWarnings(view));
  add('recording', ...recordingWarnings(view));
  const networks = [...view.list('network')].flatMap((network) => {
    const [Message, Stack] = [addressWarning(view, network), stackOf(network)];
    return Message === undefined ? [] : { Message, ...(Stack && { Stack }) };
  });
  return [...found, ...withCode('addresses-scarce', networks)];
}

/** Describes the pairs of ready nodes that cannot reach each other, unless a condition of either node explains it. */
function describeBrokenPaths(view: View): string[] {
  const isUnexplained = (node: Node | undefined): node is Node =>
    node?.Status.State === 'ready' && !conditionsOf(node).some(({ Type }) => Type === 'data-path-unreachable');
  const pairs = new Set<string>();
  for (const node of view.find('node', 'has', 'unreachablePeers')) {
    if (!isUnexplained(node)) continue;
    for (const id of unreachablePeersOf(node)?.Nodes ?? []) {
      const peer = view.get('node', id);
      if (isUnexplained(peer)) pairs.add([nameOf('node', node), nameOf('node', peer)].sort().join(' <-> '));
    }
  }
  if (pairs.size === 0) return [];
  const { label, fix } = conditionTraits['data-path-unreachable'];
  return [`${label}: ${formatList([...pairs].sort())}. ${fix}`];
}
