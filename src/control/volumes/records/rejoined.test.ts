import { expect, test } from 'vitest';
import { StandbyWorld } from '../../../../test/support/control/standby-world.ts';
import type { NodeId } from '../../../model/index.ts';
import { timeOfDay } from '../../runtime/write-context.ts';
import { recordReassignment, volumeReset } from './discard.ts';
import { verifyCopy } from './holders.ts';
import { describeRecordProblem } from './problems.ts';
import { describeRejoinedData, hasRejoinedWithoutTasks, mayBeSameHost } from './rejoined.ts';

function setUp() {
  const world = new StandbyWorld({ 'ruche.volume.affinity': 'require' });
  const nodeOf = (id: NodeId) => world.view.get('node', id) ?? expect.unreachable();
  const Description = { ...nodeOf(world.primary).Description };
  const takeIdentity = (id: NodeId, BootID: string, Addr = '192.0.2.1') =>
    world.changeNode(id, (node) => ({
      ...node,
      Description,
      Status: { ...node.Status, Addr },
      Internal: { ...node.Internal, BootID },
    }));
  takeIdentity(world.primary, 'first');
  world.run(120);
  world.loseNode(world.primary);
  const join = (bootId: string, address?: string) => {
    const { ID } = world.addNode();
    world.changeNode(ID, (node) => ({ ...node, CreatedAt: timeOfDay(world.view, world.clock.now()) }));
    takeIdentity(ID, bootId, address);
    return ID;
  };
  const records = () => [...world.view.list('volumeRecord')];
  const advice = () => describeRejoinedData(world.view, records())?.advice;
  const isFenced = () => hasRejoinedWithoutTasks(world.view, nodeOf(world.primary));
  return { world, nodeOf, takeIdentity, join, records, advice, isFenced };
}

test('neither an existing worker nor a new node at another address can pose as a lost host', () => {
  const { world, takeIdentity, join, advice, isFenced } = setUp();
  takeIdentity(world.standby, 'other');
  join('other', '192.0.2.2');
  expect([advice(), isFenced()]).toEqual([undefined, false]);
  expect(mayBeSameHost(world.view, world.primary, world.standby)).toBe(false);
});

test('a host that has joined again without a leave or a reboot may still run its old tasks', () => {
  const { world, join, advice, isFenced } = setUp();
  const id = join('first');
  expect(isFenced()).toBe(false);
  expect(advice()).toContain('remove the containers of its old tasks');
  world.changeNode(world.primary, (node) => ({ ...node, Internal: { ...node.Internal, HasLeft: true } }));
  expect(isFenced()).toBe(true);
  expect(advice()).toContain(`has the data, continue without a loss: ruche volume reset shop_db --to ${id}`);
});

test('a reset to the same host leaves no data behind on its former node', () => {
  const { world, nodeOf, join, records } = setUp();
  const id = join('second');
  const [record = expect.unreachable()] = records();
  world.apply([volumeReset(world.view, record, nodeOf(id), { now: world.clock.now(), random: world.random })]);
  expect(records().map(({ NodeID }) => NodeID)).toEqual([id]);
});

test('a record that is handed to its rejoined host keeps its identity, and the snapshots there are verified', () => {
  const { world, nodeOf, join, records } = setUp();
  const id = join('second');
  const [record = expect.unreachable()] = records();
  const { ID, Name, Generation, Claims } = record;
  const times = { takenAt: 0, unchangedUntil: 0, expiresAt: 0 };
  const snapshot = { id: 's', volume: Name, recordId: ID, generation: Generation, reason: 'manual', ...times } as const;
  expect(verifyCopy(world.view, id, snapshot).isVerified).toBe(false);
  world.apply([recordReassignment(world.view, record, nodeOf(id), { now: world.clock.now(), random: world.random })]);
  expect(records()).toMatchObject([{ ID, NodeID: id, Generation: Generation + 1, Claims }]);
  expect(verifyCopy(world.view, id, snapshot).isVerified).toBe(true);
});

test('the advice keeps the data of a removed stack, also after the removal of the former node', () => {
  const { world, join, records } = setUp();
  const id = join('second');
  const [record = expect.unreachable()] = records();
  const unused = { ...record, Claims: [], Standby: undefined };
  expect(describeRejoinedData(world.view, [unused])?.reset).toEqual({
    Kind: 'use-copy',
    Volumes: ['shop_db'],
    Node: id,
  });
  expect(describeRejoinedData(world.view, [{ ...unused, IsRequired: false }])).toBeUndefined();
  const onRemovedNode = { ...unused, NodeID: 'removed' as NodeId };
  expect(describeRecordProblem(world.view, onRemovedNode)).toContain(`reset shop_db --to ${id}`);
  expect(describeRecordProblem(world.view, { ...onRemovedNode, Hostname: 'other' })).not.toContain('--to');
});
