import { expect, test } from 'vitest';
import { cluster, type NodeInput } from '../../../../test/support/store/fixtures.ts';
import type { Node, NodeId } from '../../../model/index.ts';
import { demoteNode, demotionPreconditions } from './demotion.ts';
import { type MembershipView, planMembers } from './plan.ts';

type Reachability = 'reachable' | 'unreachable' | 'unknown';

/** Builds nodes `a`, `b` and so on with the given manager reachability. Nodes without one are workers. */
function view(
  reachabilities: readonly (Reachability | undefined)[],
  roles: Readonly<Record<string, Node['Spec']['Role']>> = {},
) {
  const nodes = reachabilities.map((reachability, index): NodeInput => {
    const id = 'abcde'[index] ?? '';
    const role = reachability === undefined ? 'worker' : 'manager';
    return { id, role, spec: { Role: roles[id] ?? role } };
  });
  const store = cluster({ nodes });
  const found = [...store.list('node')].map((node, index): Node => {
    const Reachability = reachabilities[index];
    if (Reachability === undefined) return node;
    const Leader = node.ID === 'a' ? { Leader: true } : {};
    return { ...node, ManagerStatus: { ...Leader, Reachability, Addr: '127.0.0.1:2377' } };
  });
  return { nodes: found, list: () => found, get: (_table: string, id: string) => found.find(({ ID }) => ID === id) };
}

const raftMembers = (voters: string, { learners = '', unreachable = '' } = {}): MembershipView => ({
  leader: 'a',
  voters: [...voters],
  learners: [...learners],
  reachable: new Set([...voters].filter((id) => !unreachable.includes(id))),
});

function planOf({ nodes }: ReturnType<typeof view>, members: MembershipView): string[] {
  const { writes, changes, transferLeadership } = planMembers(nodes, members, 0);
  const written = writes.map(({ changes: [change] }) => {
    if (change?.kind !== 'put' || change.table !== 'node') return 'no node';
    const { ID, Internal, ManagerStatus } = change.object;
    return `${ID}: ${Internal.Role} ${ManagerStatus?.Reachability ?? ''}${ManagerStatus?.Leader ? ' leader' : ''}`.trim();
  });
  return [
    ...written,
    ...changes.map(({ member, membership }) => `${member} ${membership}`),
    ...(transferLeadership ? ['transfer leadership'] : []),
  ];
}

test('plans nothing when membership matches the roles', () => {
  expect(planOf(view(['reachable', 'reachable', undefined]), raftMembers('ab'))).toEqual([]);
});

test('a promoted worker gets the manager role, joins as a learner, and then becomes a voter', () => {
  const before = view(['reachable', undefined], { b: 'manager' });
  expect(planOf(before, raftMembers('a'))).toEqual(['b: manager unknown', 'b learner']);
  expect(planOf(view(['reachable', 'unknown']), raftMembers('a', { learners: 'b' }))).toEqual(['b voter']);
  expect(planOf(view(['reachable', 'unknown']), raftMembers('ab'))).toEqual(['b: manager reachable']);
});

test('a demoted manager leaves Raft before it loses its role, and a demoted leader transfers leadership', () => {
  const before = view(['reachable', 'reachable', 'reachable'], { b: 'worker' });
  expect(planOf(before, raftMembers('abc'))).toEqual(['b none']);
  expect(planOf(before, raftMembers('ac'))).toEqual(['b: worker']);
  expect(planOf(view(['reachable', 'reachable'], { a: 'worker' }), raftMembers('ab'))).toEqual(['transfer leadership']);
});

test('marks unreachable managers, and removes unreachable and deleted members before other changes', () => {
  const nodes = view(['reachable', 'reachable', 'reachable', undefined], { b: 'worker', c: 'worker', d: 'manager' });
  expect(planOf(nodes, raftMembers('abcx', { unreachable: 'cx' }))).toEqual([
    'c: manager unreachable',
    'd: manager unknown',
    'c none',
    'x none',
    'd learner',
    'b none',
  ]);
});

test('uses the address that a manager reports, and remembers the former one', () => {
  const { nodes } = view(['reachable']);
  const moved = nodes.map((node) => ({ ...node, Description: { Internal: { ManagerAddr: '[2001:db8::1]:4789' } } }));
  const [write] = planMembers(moved, raftMembers('a'), 7).writes;
  const Internal = { FormerManagerAddr: { Addr: nodes[0]?.ManagerStatus?.Addr, Until: 7 } };
  expect(write?.changes[0]).toMatchObject({ object: { ManagerStatus: { Addr: '[2001:db8::1]:4789' }, Internal } });
});

test.each<[string, readonly Reachability[], string, string | undefined]>([
  ['the last manager', ['reachable'], 'a', 'node-demote-last-manager'],
  ['the only voter while another manager is joining', ['reachable', 'unknown'], 'a', 'node-demote-loses-quorum'],
  [
    'one of three while another is unreachable',
    ['reachable', 'reachable', 'unreachable'],
    'b',
    'node-demote-loses-quorum',
  ],
  ['the unreachable one of three', ['reachable', 'reachable', 'unreachable'], 'c', undefined],
  ['one of three', ['reachable', 'reachable', 'reachable'], 'a', undefined],
])('allows demotion only if quorum is preserved: %s', (_name, reachabilities, id, code) => {
  const nodes = view(reachabilities);
  const node = nodes.get('node', id) as Node;
  const demote = () => demotionPreconditions(nodes as never, node);
  if (code === undefined) expect(demote()).toHaveLength(2);
  else expect(demote).toThrow(expect.objectContaining({ code }));
});

test.each<[readonly Reachability[], RegExp]>([
  [['reachable', 'unknown'], /loss of quorum.* b \(still joining\)/],
  [['reachable', 'reachable', 'unreachable'], /loss of quorum.*: c \(unreachable\)/],
])('names the managers that prevent a demotion: %j', (reachabilities, message) => {
  const nodes = view(reachabilities).nodes.map((node) => ({ ...node, Description: { Hostname: node.ID } }));
  expect(() => demotionPreconditions({ list: () => nodes } as never, nodes[0] as Node)).toThrow(message);
});

test('demoting a worker changes nothing', () => {
  expect(demoteNode(view([undefined]) as never, 'a' as NodeId).changes).toEqual([]);
});
