import type { SwarmMembership } from '../../api/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { MemberReport } from '../../node/index.ts';

/** A write to the disk that takes longer will not come to its end by itself, ms. */
const HUNG_DISK_MS = 10_000;

/** What is wrong, in words for people; `undefined` when nothing is. */
export type Problem = string | undefined;

/** What of a member's report says whether it can take its part. */
export interface Participation extends Pick<MemberReport, 'role' | 'sessionProblem' | 'isCurrent'> {
  readonly manager: Pick<Manager, 'leader'> | undefined;
}

/** Whether the process does its work. That it answers shows that its event loop runs; a log that failed ends it. */
export function healthProblem(diskBusyMs: number): Problem {
  if (diskBusyMs < HUNG_DISK_MS) return undefined;
  return `the disk of the cluster's log has not finished a write for ${Math.floor(diskBusyMs / 1000)} s`;
}

/** Whether the node can take its part in the swarm: a manager knows its leader and all that the cluster knows, and any node is told what to run. */
export function readinessProblem(membership: SwarmMembership, member: Participation | undefined): Problem {
  switch (membership.kind) {
    case 'inactive':
      return 'this node is in no swarm: run "docker swarm init" or "docker swarm join" here';
    case 'locked':
      return 'the swarm is locked: run "docker swarm unlock" here';
    case 'error':
      return membership.error;
    case 'pending':
    case 'active':
      if (member === undefined) return 'this node is joining or leaving a swarm';
      return (member.role === 'manager' ? managerProblem(member) : undefined) ?? agentProblem(member);
  }
}

function managerProblem({ manager, isCurrent }: Participation): Problem {
  if (manager === undefined)
    return 'this node is to be a manager, and its part as one has not started: its log says why';
  if (manager.leader() === undefined)
    return 'no manager leads: this one does not reach a majority of them, or they are choosing a leader';
  return isCurrent ? undefined : 'this manager does not have all yet that the others know';
}

function agentProblem({ sessionProblem }: Participation): Problem {
  if (sessionProblem === undefined) return undefined;
  return `no manager has a session with this node, which runs what it ran and is told nothing new: ${sessionProblem}`;
}
