import { expect, test } from 'vitest';
import { cluster, type NodeInput } from '../../../test/support/store/fixtures.ts';
import type { Node, NodeId } from '../../model/index.ts';
import { demotion, demotionConditions } from './demotion.ts';
import { type LogMembers, planMembers } from './plan.ts';

type Reach = 'reachable' | 'unreachable' | 'unknown';

/** `a`, `b`, … by what a manager's status says; those without one are workers. */
function view(reaches: readonly (Reach | undefined)[], roles: Readonly<Record<string, Node['Spec']['Role']>> = {}) {
  const nodes = reaches.map((reach, at): NodeInput => {
    const id = 'abcde'[at] ?? '';
    const role = reach === undefined ? 'worker' : 'manager';
    return { id, role, spec: { Role: roles[id] ?? role } };
  });
  const store = cluster({ nodes });
  const found = [...store.list('node')].map((node, at): Node => {
    const Reachability = reaches[at];
    if (Reachability === undefined) return node;
    const Leader = node.ID === 'a' ? { Leader: true } : {};
    return { ...node, ManagerStatus: { ...Leader, Reachability, Addr: '127.0.0.1:2377' } };
  });
  return { nodes: found, list: () => found, get: (_table: string, id: string) => found.find(({ ID }) => ID === id) };
}

const log = (voters: string, { learners = '', silent = '' } = {}): LogMembers => ({
  leader: 'a',
  voters: [...voters],
  learners: [...learners],
  reachable: new Set([...voters].filter((id) => !silent.includes(id))),
});

function planOf({ nodes }: ReturnType<typeof view>, members: LogMembers): string[] {
  const { writes, changes, handsOver } = planMembers(nodes, members);
  const written = writes.map(({ changes: [change] }) => {
    if (change?.kind !== 'put' || change.table !== 'node') return 'no node';
    const { ID, Internal, ManagerStatus } = change.object;
    return `${ID}: ${Internal.Role} ${ManagerStatus?.Reachability ?? ''}${ManagerStatus?.Leader ? ' leads' : ''}`.trim();
  });
  return [...written, ...changes.map(({ member, part }) => `${member} ${part}`), ...(handsOver ? ['hands over'] : [])];
}

test('members that are as their roles say stay as they are', () => {
  expect(planOf(view(['reachable', 'reachable', undefined]), log('ab'))).toEqual([]);
});

test('a worker that is to be a manager gets its role, then the log, then a say in it', () => {
  const before = view(['reachable', undefined], { b: 'manager' });
  expect(planOf(before, log('a'))).toEqual(['b: manager unknown', 'b learner']);
  expect(planOf(view(['reachable', 'unknown']), log('a', { learners: 'b' }))).toEqual(['b voter']);
  expect(planOf(view(['reachable', 'unknown']), log('ab'))).toEqual(['b: manager reachable']);
});

test('a manager that is to be a worker leaves the log first, and one that leads hands over', () => {
  const before = view(['reachable', 'reachable', 'reachable'], { b: 'worker' });
  expect(planOf(before, log('abc'))).toEqual(['b none']);
  expect(planOf(before, log('ac'))).toEqual(['b: worker']);
  expect(planOf(view(['reachable', 'reachable'], { a: 'worker' }), log('ab'))).toEqual(['hands over']);
});

test('who is silent shows so, and leaves before others come or go; whose node is gone leaves', () => {
  const nodes = view(['reachable', 'reachable', 'reachable', undefined], { b: 'worker', c: 'worker', d: 'manager' });
  expect(planOf(nodes, log('abcx', { silent: 'cx' }))).toEqual([
    'c: manager unreachable',
    'd: manager unknown',
    'c none',
    'x none',
    'd learner',
    'b none',
  ]);
});

test('an address that a manager tells is its address from then on', () => {
  const { nodes } = view(['reachable']);
  const moved = nodes.map((node) => ({ ...node, Description: { Internal: { ManagerAddr: '[2001:db8::1]:4789' } } }));
  const [write] = planMembers(moved, log('a')).writes;
  expect(write?.changes[0]).toMatchObject({ object: { ManagerStatus: { Addr: '[2001:db8::1]:4789' } } });
});

test.each<[string, readonly Reach[], string, string | undefined]>([
  ['the last manager', ['reachable'], 'a', 'node-demote-last-manager'],
  ['the last but one that joins', ['reachable', 'unknown'], 'a', 'node-demote-loses-quorum'],
  ['one of three of which another is dead', ['reachable', 'reachable', 'unreachable'], 'b', 'node-demote-loses-quorum'],
  ['the dead one of three', ['reachable', 'reachable', 'unreachable'], 'c', undefined],
  ['one of three', ['reachable', 'reachable', 'reachable'], 'a', undefined],
])('%s: whether it can become a worker', (_name, reaches, id, code) => {
  const nodes = view(reaches);
  const node = nodes.get('node', id) as Node;
  const demote = () => demotionConditions(nodes as never, node);
  if (code === undefined) expect(demote()).toHaveLength(2);
  else expect(demote).toThrow(expect.objectContaining({ code }));
});

test('who is a worker already is left alone', () => {
  expect(demotion(view([undefined]) as never, 'a' as NodeId).changes).toEqual([]);
});
