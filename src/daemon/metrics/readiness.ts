import type { SwarmMembership } from '../../api/index.ts';
import type { Manager } from '../../manager/index.ts';
import { COMMAND, quoteCommand } from '../../model/index.ts';
import type { MemberReport } from '../../node/index.ts';

/** A disk write that takes longer than this many milliseconds is considered hung. */
const HUNG_DISK_MS = 10_000;

/** A human-readable description of a problem, or `undefined` if there is none. */
export type Problem = string | undefined;

/** The fields of a member report that determine readiness. */
export interface ReadinessInput extends Pick<MemberReport, 'role' | 'sessionProblem' | 'isCurrent'> {
  readonly manager: Pick<Manager, 'leader'> | undefined;
}

/**
 * The liveness check, which detects a hung disk. Nothing else needs checking: a response proves that the event loop
 * runs, and a Raft log failure terminates the process.
 */
export function healthProblem(diskBusyMs: number): Problem {
  if (diskBusyMs < HUNG_DISK_MS) return undefined;
  return `a write to the Raft log has been stuck for ${Math.floor(diskBusyMs / 1000)} s; check the disk`;
}

/**
 * The readiness check. Every node needs a session with a manager, and a manager must also know the leader and have
 * caught up with the Raft log.
 */
export function readinessProblem(membership: SwarmMembership, member: ReadinessInput | undefined): Problem {
  switch (membership.kind) {
    case 'inactive':
      return `this node is not part of a swarm; run ${quoteCommand({ Kind: 'create-cluster' })} or "${COMMAND.join}"`;
    case 'locked':
      return `the swarm is locked; run ${quoteCommand({ Kind: 'unlock-manager' })} on this node`;
    case 'error':
      return membership.error;
    case 'pending':
    case 'active':
      if (member === undefined) return 'this node is joining or leaving a swarm';
      return (member.role === 'manager' ? managerProblem(member) : undefined) ?? agentProblem(member);
  }
}

function managerProblem({ manager, isCurrent }: ReadinessInput): Problem {
  if (manager === undefined)
    return 'this node has the manager role, but its manager has not started; see the daemon log for details';
  if (manager.leader() === undefined)
    return 'this manager has no leader; it cannot reach the leader or a quorum, or an election is in progress';
  return isCurrent ? undefined : 'this manager has not caught up with the Raft log yet';
}

function agentProblem({ sessionProblem }: ReadinessInput): Problem {
  if (sessionProblem === undefined) return undefined;
  return `this node has no session with a manager, so its tasks keep running but it receives no updates: ${sessionProblem}`;
}
