import { formatList, trueFirst } from '../base/index.ts';
import type { ClusterStatus, FailoverProgress } from '../contract/index.ts';
import { describeRejoinedData, findRejoinedNode, isUnusedButRequired, outageOf } from '../control/index.ts';
import {
  advise,
  type ClusterProblem,
  conditionsOf,
  conditionTraits,
  type Explanation,
  httpRoutes,
  isOutage,
  isTerminal,
  type Node,
  nameOf,
  type Permissions,
  type Remedy,
  remediesOf,
  type ServiceId,
} from '../model/index.ts';
import { stackCountsFor, type View } from '../store/index.ts';
import { describeProgress } from './failover-progress.ts';
import { describeAuthOutage, hasLostOnlyDaemon } from './outages.ts';
import { locksAtStart, remediesOfProblem } from './remedies.ts';
import { serviceProblem } from './status-problems.ts';
import { formerManagerAddresses } from './stranded-workers.ts';

interface Diagnosis {
  readonly Cause: string;
  readonly Remedy?: Explanation;
}

type Warnings = Readonly<ClusterStatus['Warnings']>;
type Unconverged = ClusterStatus['Services']['Unconverged'][number];

/**
 * Names the likely cause of the worst problem, and one thing to do about it. A site often fails because of another service of
 * its stack, and that service because of its node.
 *
 * @param problems The result of `statusProblems`.
 */
export function diagnose(...inputs: Parameters<typeof findDiagnosis>): ClusterStatus['Diagnosis'] {
  const diagnosis = findDiagnosis(...inputs);
  if (diagnosis === undefined) return undefined;
  const { Cause, Remedy: advice } = diagnosis;
  return { Cause, ...(advice !== undefined && { Remedy: String(advice) }), ...remediesOf(advice) };
}

function findDiagnosis(
  view: View,
  unconverged: readonly Unconverged[],
  problems: readonly ClusterProblem[],
  { Failovers: failovers, Warnings }: { readonly Failovers: readonly FailoverProgress[]; readonly Warnings: Warnings },
  permissions: Permissions | undefined,
): Diagnosis | undefined {
  const outage = problems.find(isOutage);
  const failover = failovers.find(({ Stack }) => outage?.Stack === undefined || outage.Stack === Stack);
  if (failover !== undefined) return diagnoseFailover(view, failover);

  const isOwn = ({ Service }: Unconverged) => outage?.Key === `outage/${Service.ID}`;
  const isRelated = (entry: Unconverged) =>
    outage === undefined || isOwn(entry) || (outage.Stack !== undefined && outage.Stack === entry.Service.Stack);
  const stopped = unconverged
    .filter((entry) => isStopped(entry) && isRelated(entry) && stackCountsFor(view, entry.Service.Stack, 'health'))
    .sort((a, b) => trueFirst(!isOwn(a), !isOwn(b)));
  const [lostNode] = stopped.flatMap(({ Service }) => lostNodesOf(view, Service.ID as ServiceId));
  if (lostNode !== undefined) {
    const related = Warnings.filter(({ Stack }) => outage?.Stack === undefined || outage.Stack === Stack);
    return diagnoseLostNode(view, lostNode, permissions, findPromotion(view, lostNode, related));
  }
  const [culprit] = stopped;
  const canary = problems.find(({ Key }) => Key === outage?.Key.replace('outage/', 'canary/'));
  const problem = culprit === undefined ? (canary ?? outage ?? problems[0]) : serviceProblem(culprit);
  return problem && diagnoseProblem(view, problem, permissions);
}

function isStopped({ Service: { Mode, RunningTasks, UnreadyTasks = 0 } }: Unconverged): boolean {
  return !Mode.endsWith('job') && RunningTasks === UnreadyTasks;
}

function lostNodesOf(view: View, id: ServiceId): Node[] {
  const tasks = [...view.tasksOfService(id)];
  // A task that has been replaced on another node no longer explains anything.
  const isReplaced = tasks.some(
    ({ DesiredState, NodeID = '' }) =>
      DesiredState !== 'shutdown' && view.get('node', NodeID)?.Status.State === 'ready',
  );
  if (isReplaced) return [];
  return tasks
    .filter(({ Status }) => !isTerminal(Status.State))
    .flatMap(({ NodeID = '' }) => view.get('node', NodeID) ?? [])
    .filter(({ Status }) => Status.State === 'down');
}

function diagnoseFailover(view: View, failover: FailoverProgress): Diagnosis {
  const { NodeID, Hostname } = failover;
  const node = view.get('node', NodeID);
  const loss = node === undefined ? `node ${Hostname} was removed` : describeLoss(view, node);
  const Cause = outageOf(node)?.cause === 'pool' ? `the disk of node ${Hostname} has failed` : loss;
  return { Cause, Remedy: `wait for the automatic failover: ${describeProgress(failover)}` };
}

/** Returns the remedy that promotes a standby of a lost node, if a warning offers it because there is no automatic failover. */
function findPromotion(view: View, node: Node, warnings: Warnings): Remedy | undefined {
  const keys = new Set(Array.from(view.find('volumeRecord', 'node', node.ID), ({ ID }) => `failover/${ID}`));
  const remedies = warnings.flatMap(({ Key = '', Remedies = [] }) => (keys.has(Key) ? Remedies : []));
  return remedies.find(({ Kind }) => Kind === 'switch-to-standby');
}

function diagnoseLostNode(view: View, node: Node, permissions: Permissions | undefined, promotion?: Remedy): Diagnosis {
  const name = nameOf('node', node);
  const Cause = describeLoss(view, node);
  const hasRejoined = findRejoinedNode(view, node) !== undefined;
  if (node.Internal.HasLeft || hasRejoined) {
    const records = [...view.find('volumeRecord', 'node', node.ID)];
    const hasData = records.some(
      (record) =>
        isUnusedButRequired(record) || (record.IsRequired && record.Claims.some(({ Slot }) => Slot !== undefined)),
    );
    if (!hasData) return { Cause, Remedy: advise`run: ${{ Kind: 'remove-node', Node: node.ID }}` };
    const otherwise = advise`otherwise, run: ${{ Kind: 'replace-node', NodeID: node.ID }}`;
    if (!hasRejoined) return { Cause, Remedy: advise`to keep its data, join ${name} again; ${otherwise}` };
    const rejoined = describeRejoinedData(
      view,
      records.filter(({ Stack }) => permissions?.views(Stack) ?? true),
    );
    return { Cause, ...(rejoined && { Remedy: advise`${rejoined.remedy}; ${otherwise}` }) };
  }
  const formerAddresses = formerManagerAddresses(view, node);
  if (formerAddresses.length > 0)
    return {
      Cause: `node ${name} still calls ${formatList(formerAddresses)}, where there is no manager any more`,
      Remedy: advise`run "${{ Kind: 'print-join-command' }}", and then its command on ${name}, which keeps its identity and its data`,
    };
  const isLockable = locksAtStart(view, node);
  if (hasLostOnlyDaemon(view, node)) {
    const unlock = isLockable ? advise` && ${{ Kind: 'unlock-manager', RunsOn: name }}` : '';
    const advice = advise`run on ${name}: ${{ Kind: 'start-daemon', RunsOn: name }}${unlock}`;
    return { Cause: `the daemon on node ${name} has stopped${isLockable ? ' or is locked' : ''}`, Remedy: advice };
  }
  const fallback =
    promotion === undefined ? '' : advise`; if it stays down, continue from its standby with: ${promotion}`;
  const check = advise`check the power and the network of ${name}${fallback}`;
  const unlock = advise`if ${name} has restarted, it is locked, so run there: ${{ Kind: 'unlock-manager' }}`;
  return { Cause, Remedy: isLockable ? advise`${unlock}; otherwise, ${check}` : check };
}

function describeLoss(view: View, node: Node): string {
  const subject = `node ${nameOf('node', node)}`;
  if (findRejoinedNode(view, node) !== undefined) return `${subject} has joined the cluster again as a new node`;
  return node.Internal.HasLeft ? `${subject} has left the cluster` : `${subject} does not respond`;
}

/** The first parts of the keys whose messages have no advice of their own. */
const SERVICE_PROBLEMS = ['service', 'rollout', 'outage', 'canary'];

function diagnoseProblem(
  view: View,
  { Key, Message: Cause }: ClusterProblem,
  permissions: Permissions | undefined,
): Diagnosis {
  const [remedy] = remediesOfProblem(view, Key);
  const withCommand = { Cause, ...(remedy && { Remedy: advise`run: ${remedy}` }) };
  if (Key === 'outage/ingress') return withCommand;
  const [kind = '', id = ''] = Key.split('/');
  const node = kind === 'node' ? view.get('node', id) : undefined;
  if (node?.Status.State === 'down') return diagnoseLostNode(view, node, permissions);
  const [condition] = node === undefined ? [] : conditionsOf(node);
  if (condition !== undefined) return { Cause, Remedy: conditionTraits[condition.Type].fix };
  const service = view.get('service', id);
  if (!SERVICE_PROBLEMS.includes(kind) || service === undefined) return { Cause };
  // The service itself works, and the cause includes the advice.
  const isAuthDown = httpRoutes(service.Spec.Labels).some((route) => describeAuthOutage(view, service, route));
  if (kind === 'outage' && isAuthDown) return { Cause };
  return withCommand;
}
