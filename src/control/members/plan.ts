import { equalCanonical, type Node } from '../../model/index.ts';
import type { Transaction } from '../../store/index.ts';

/** Where a manager listens that has told no other address. */
const MANAGER_PORT = 2377;

/** The managers' log as its leader sees it. Members have the ids of their nodes. */
export interface LogMembers {
  readonly leader: string;
  readonly voters: readonly string[];
  /** They get the log, and have no say yet. */
  readonly learners: readonly string[];
  /** Heard of lately, and storing what they are sent; the leader itself included. */
  readonly reachable: ReadonlySet<string>;
}

export interface MemberChange {
  readonly member: string;
  readonly part: 'voter' | 'learner' | 'none';
}

export interface MemberPlan {
  /** What nodes are to show, each on its own. */
  readonly writes: readonly Transaction[];
  /** In the order in which to try them: one is made at a time, and one that can't be made now keeps none behind it. */
  readonly changes: readonly MemberChange[];
  /** The leader is to be no manager any more: another one takes it out. */
  readonly handsOver: boolean;
}

/**
 * What brings the members of the log to the roles of `nodes`, which are all that are managers or should be, and some others. A node has a
 * manager's role from before it joins the log until it is out of it: others listen to it meanwhile.
 */
export function planMembers(nodes: Iterable<Node>, log: LogMembers): MemberPlan {
  const writes: Transaction[] = [];
  const ids = new Set<string>();
  const changes: MemberChange[] = [];
  let handsOver = false;
  for (const node of nodes) {
    const { ID, Spec } = node;
    ids.add(ID);
    const isMember = log.voters.includes(ID) || log.learners.includes(ID);
    const wanted = Spec.Role === 'manager' || isMember ? asManager(node, log) : asWorker(node);
    if (!equalCanonical(wanted, node)) writes.push(writeOf(wanted));
    if (Spec.Role === 'manager' && !log.voters.includes(ID))
      changes.push({ member: ID, part: isMember ? 'voter' : 'learner' });
    else if (Spec.Role !== 'manager' && ID === log.leader) handsOver = true;
    else if (Spec.Role !== 'manager' && isMember) changes.push({ member: ID, part: 'none' });
  }
  for (const member of [...log.voters, ...log.learners]) if (!ids.has(member)) changes.push({ member, part: 'none' });
  return { writes, changes: changes.sort((a, b) => rank(a, log) - rank(b, log)), handsOver };
}

/** Who is gone leaves first, for it counts against the others; who leaves them fewer goes last. */
function rank({ member, part }: MemberChange, { reachable }: LogMembers): number {
  if (part !== 'none') return 1;
  return reachable.has(member) ? 2 : 0;
}

function asManager(node: Node, { leader, voters, reachable }: LogMembers): Node {
  const { ID, Description, Status, ManagerStatus, Internal } = node;
  const isVoter = voters.includes(ID);
  const Reachability = !isVoter ? 'unknown' : reachable.has(ID) ? 'reachable' : 'unreachable';
  const told = Description?.Internal?.ManagerAddr ?? ManagerStatus?.Addr;
  const Addr = told ?? withPort(Status.Addr ?? '');
  return {
    ...node,
    ManagerStatus: { ...(ID === leader ? { Leader: true } : {}), Reachability, Addr },
    Internal: { ...Internal, Role: 'manager' },
  };
}

function asWorker({ ManagerStatus: _over, ...node }: Node): Node {
  return { ...node, Internal: { ...node.Internal, Role: 'worker' } };
}

function withPort(host: string): string {
  return host.includes(':') ? `[${host}]:${MANAGER_PORT}` : `${host}:${MANAGER_PORT}`;
}

function writeOf(node: Node): Transaction {
  const { ID, Internal } = node;
  return {
    preconditions: [{ kind: 'revision', table: 'node', id: ID, revision: Internal.Revision }],
    changes: [{ kind: 'put', table: 'node', object: node }],
  };
}

/** Whether a node has to do with the managers' log. */
export function concernsMembers({ Spec, Internal, ManagerStatus }: Node): boolean {
  return Spec.Role === 'manager' || Internal.Role === 'manager' || ManagerStatus !== undefined;
}
