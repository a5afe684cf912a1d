import type { Instant } from '../../../base/index.ts';
import { equalCanonical, type Node } from '../../../model/index.ts';
import type { Transaction } from '../../../store/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';

/** Default port of a manager that has not reported an address. */
const MANAGER_PORT = 2377;

/** Raft membership as the leader sees it. Member IDs are node IDs. */
export interface MembershipView {
  readonly leader: string;
  readonly voters: readonly string[];
  /** Non-voting members that receive the Raft log. */
  readonly learners: readonly string[];
  /** Members that responded recently and are persisting entries, including the leader. */
  readonly reachable: ReadonlySet<string>;
}

export interface MemberChange {
  readonly member: string;
  readonly membership: 'voter' | 'learner' | 'none';
}

export interface MemberPlan {
  /** Node status updates, as independent transactions. */
  readonly writes: readonly Transaction[];
  /** Membership changes in the order to try them, one at a time. A blocked change does not block later ones. */
  readonly changes: readonly MemberChange[];
  /** Whether the leader is being demoted. It must transfer leadership, so that the next leader can remove it. */
  readonly transferLeadership: boolean;
}

/**
 * Plans the changes that make Raft membership match the node roles. `nodes` must include all current and desired
 * managers, and may include others.
 *
 * A node has the manager role from before it joins Raft until after it leaves, so that its peers accept its messages
 * throughout.
 */
export function planMembers(nodes: Iterable<Node>, members: MembershipView, now: Instant): MemberPlan {
  const writes: Transaction[] = [];
  const ids = new Set<string>();
  const changes: MemberChange[] = [];
  let transferLeadership = false;
  for (const node of nodes) {
    const { ID, Spec } = node;
    ids.add(ID);
    const isMember = members.voters.includes(ID) || members.learners.includes(ID);
    const desired = Spec.Role === 'manager' || isMember ? asManager(node, members, now) : asWorker(node);
    if (!equalCanonical(desired, node)) writes.push(putIfUnchanged('node', desired));
    if (Spec.Role === 'manager' && !members.voters.includes(ID))
      changes.push({ member: ID, membership: isMember ? 'voter' : 'learner' });
    else if (Spec.Role !== 'manager' && ID === members.leader) transferLeadership = true;
    else if (Spec.Role !== 'manager' && isMember) changes.push({ member: ID, membership: 'none' });
  }
  for (const member of [...members.voters, ...members.learners])
    if (!ids.has(member)) changes.push({ member, membership: 'none' });
  return { writes, changes: changes.sort((a, b) => rank(a, members) - rank(b, members)), transferLeadership };
}

/** Removing an unreachable member strengthens quorum and goes first. Removing a reachable one goes last. */
function rank({ member, membership }: MemberChange, { reachable }: MembershipView): number {
  if (membership !== 'none') return 1;
  return reachable.has(member) ? 2 : 0;
}

function asManager(node: Node, { leader, voters, reachable }: MembershipView, now: Instant): Node {
  const { ID, Description, Status, ManagerStatus, Internal } = node;
  const isVoter = voters.includes(ID);
  const Reachability = !isVoter ? 'unknown' : reachable.has(ID) ? 'reachable' : 'unreachable';
  const reported = Description?.Internal?.ManagerAddr ?? ManagerStatus?.Addr;
  const Addr = reported ?? withPort(Status.Addr ?? '');
  // Until a new manager can vote, its address is only a guess.
  const hasMoved =
    ManagerStatus !== undefined && ManagerStatus.Reachability !== 'unknown' && ManagerStatus.Addr !== Addr;
  return {
    ...node,
    ManagerStatus: { ...(ID === leader ? { Leader: true } : {}), Reachability, Addr },
    Internal: {
      ...Internal,
      Role: 'manager',
      ...(hasMoved && { FormerManagerAddr: { Addr: ManagerStatus.Addr, Until: now } }),
    },
  };
}

function asWorker({ ManagerStatus: _status, ...node }: Node): Node {
  return { ...node, Internal: { ...node.Internal, Role: 'worker' } };
}

function withPort(host: string): string {
  return host.includes(':') ? `[${host}]:${MANAGER_PORT}` : `${host}:${MANAGER_PORT}`;
}

/** Returns whether a node is a manager by desired role, current role or Raft membership, which can differ. */
export function affectsMembership({ Spec, Internal, ManagerStatus }: Node): boolean {
  return Spec.Role === 'manager' || Internal.Role === 'manager' || ManagerStatus !== undefined;
}
