import { type ClusterStatus, commandOf, type NodeSummary } from '../contract/index.ts';
import type { ObservedProblem } from '../control/index.ts';
import type { Remedy } from '../model/index.ts';
import { stackCountsFor, type View } from '../store/index.ts';
import { isAccepted } from './accepted-remedies.ts';

/** Tasks normally take a while to pull their image and start, and a rolling update is missing some of them throughout. */
const STARTING_HOLD_MS = 5 * 60_000;
/** A dead manager is unreachable before its node is down and its tasks are missing. These belong in one notification. */
const UNREACHABLE_HOLD_MS = 60_000;

/**
 * Lists the problems in a status, most important first. This is the only definition of a problem: the cluster is healthy
 * exactly if the list is empty, and notifications report the same list. A warning counts if it has a key.
 *
 * Nothing about a preview counts, because pull requests are often broken, and every branch can deploy one.
 */
export function statusProblems(view: View, status: Omit<ClusterStatus, 'ClusterID' | 'Health'>): ObservedProblem[] {
  const { Services, Rollouts, Warnings } = status;
  const paused = Rollouts.filter(({ Rollout }) => Rollout?.State.endsWith('paused'));
  // The routes of a service that is still starting get as much time as the service.
  const holds = new Map(Services.Unconverged.map((each) => [`outage/${each.Service.ID}`, serviceProblem(each).holdMs]));
  const problems: ObservedProblem[] = [
    ...nodeProblems(status),
    ...Warnings.flatMap(({ Key, Message, Stack }) => {
      if (Key === undefined) return [];
      const holdMs = holds.get(Key);
      return { Key, Message, ...(Stack && { Stack }), ...(holdMs && { holdMs }) };
    }),
    ...paused.map(({ ID, Name, Stack, Rollout }) => ({
      Key: `rollout/${ID}`,
      Message: `service ${Name}: ${Rollout?.Message}${describeResumption(view, Name)}`,
      ...(Stack && { Stack }),
    })),
    ...Services.Unconverged.map(serviceProblem),
  ];
  return problems.filter(({ Stack }) => stackCountsFor(view, Stack, 'health'));
}

/** A restart is refused while it would spread the failed update to the old tasks. */
function describeResumption(view: View, Service: string): string {
  const restart: Remedy = { Kind: 'restart', Service };
  return isAccepted(view, restart) ? `; when the cause has gone, continue with: ${commandOf(restart)}` : '';
}

/** A node has at most one problem, so that a node that gets worse or recovers in steps is reported once. */
function nodeProblems({ Quorum, Nodes }: Pick<ClusterStatus, 'Quorum' | 'Nodes'>): ObservedProblem[] {
  // A drained node is out of service on purpose.
  const broken = Nodes.Attention.filter(
    ({ Availability, State, Conditions }) => Availability !== 'drain' && (State !== 'ready' || Conditions.length > 0),
  );
  const unreachable = Quorum.Managers.filter(
    ({ ID, Reachable }) => !Reachable && broken.every((node) => node.ID !== ID),
  );
  return [
    ...broken.map((node) => ({ Key: `node/${node.ID}`, Message: describeNode(node) })),
    ...unreachable.map(({ ID, Name }) => ({
      Key: `node/${ID}`,
      Message: `manager ${Name || ID} is unreachable`,
      holdMs: UNREACHABLE_HOLD_MS,
    })),
  ];
}

function describeNode({ ID, Name, Role, State, Conditions }: NodeSummary): string {
  const subject = `${Role === 'manager' ? 'manager' : 'node'} ${Name || ID}`;
  if (State !== 'ready') return `${subject} is ${State === 'unknown' ? 'not connected' : State}`;
  return `${subject}: ${Conditions.map(({ Label, Message }) => `${Label}: ${Message}`).join('; ')}`;
}

export function serviceProblem({
  Service,
  Problem,
}: ClusterStatus['Services']['Unconverged'][number]): ObservedProblem {
  const { ID, Name, Stack, RunningTasks, UnreadyTasks = 0, DesiredTasks } = Service;
  const cause = Problem === undefined ? '' : `: ${Problem.Message}`;
  const isStarting = Problem === undefined || Problem.Reason === 'waiting';
  return {
    Key: `service/${ID}`,
    Message: `service ${Name} (${RunningTasks - UnreadyTasks}/${DesiredTasks} tasks)${cause}`,
    ...(Stack && { Stack }),
    ...(isStarting && { holdMs: STARTING_HOLD_MS }),
  };
}
