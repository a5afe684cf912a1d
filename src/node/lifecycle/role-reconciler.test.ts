import { setImmediate } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { cluster, nodeObject, put, write } from '../../../test/support/store/fixtures.ts';
import type { NodeId, NodeRole } from '../../model/index.ts';
import { nodeRole } from '../../rpc/index.ts';
import { walError } from '../../wal/index.ts';
import { KnownManagers } from './known-managers.ts';
import type { ManagerComponent } from './manager-component.ts';
import type { MemberFile } from './member-file.ts';
import { RoleReconciler, type RoleReconcilerOptions } from './role-reconciler.ts';

const nodeId = 'self' as NodeId;
const ignore = (): void => undefined;

/** A reconciler on virtual time. `steps` records its side effects in order, and tests change `world` to control its surroundings. */
async function start(role: NodeRole) {
  const clock = new ManualClock();
  const steps: string[] = [];
  const record = (step: string) => async () => void steps.push(step);
  const world = {
    certifiedRole: role,
    roleByQuorum: 'manager' as NodeRole | undefined,
    canStart: true,
    evict: ignore,
    fail: (_error: Error): void => undefined,
  };
  const managers = [{ nodeId: 'other' as NodeId, address: '192.0.2.2:2377' }];
  const addresses = { advertiseHost: '192.0.2.1', advertisePort: 2377, listenHost: '0.0.0.0', listenPort: 2377 };
  let member: MemberFile = { nodeId, role, epoch: 1, managers, ...addresses };

  // The local store always lists this node as a manager.
  const store = cluster();
  const node = nodeObject({ id: nodeId });
  write(store, [put('node', { ...node, Internal: { ...node.Internal, Role: 'manager' } })]);
  const component = {
    manager: { view: () => store },
    isCurrent: true,
    renew: ignore,
    setManagers: ignore,
    stop: record('stop manager'),
    abort: record('abort thread'),
    closeListener: async () => undefined,
  };
  const call = async (_target: NodeId, method: unknown) => {
    expect(method).toBe(nodeRole);
    if (world.roleByQuorum === undefined) throw new Error('no quorum');
    return { isManager: world.roleByQuorum === 'manager' };
  };
  const identity = {
    get certificateInfo() {
      return { role: world.certifiedRole, fingerprint: world.certifiedRole };
    },
    unlock: record('unlock keys'),
  };

  const roles = new RoleReconciler({
    context: { clock, log: { debug: ignore, info: ignore, warn: ignore, error: ignore }, fatal: record('exit') },
    directory: { logDirectory: '/log', hasLog: async () => true, removeLog: record('remove log') },
    identity: identity as unknown as RoleReconcilerOptions['identity'],
    peers: { call } as RoleReconcilerOptions['peers'],
    knownManagers: new KnownManagers(nodeId, managers, new SeededRandom(1)),
    member: () => member,
    persist: async (change) => {
      member = { ...member, ...change };
      steps.push(`persist ${member.role}`);
    },
    startManager: async ({ onRemoved, onFatal }) => {
      if (!world.canStart) throw new Error('the port is in use');
      steps.push('start manager');
      world.evict = onRemoved;
      world.fail = onFatal;
      return component as unknown as ManagerComponent;
    },
    onCurrent: ignore,
    onDemoted: ignore,
  });
  await roles.start();
  steps.length = 0;

  /** Advances virtual time and returns the side effects since the last call. */
  const advance = async (ms: number): Promise<string[]> => {
    await setImmediate();
    clock.advance(ms);
    await setImmediate();
    return steps.splice(0);
  };
  return { roles, world, advance };
}

const PROMOTION = ['remove log', 'persist manager', 'start manager'];
const DEMOTION = ['stop manager', 'persist worker', 'remove log', 'unlock keys'];

test('promotes a worker only after it has a manager certificate', async () => {
  const { roles, world, advance } = await start('worker');
  roles.setDesired('manager', 1);
  expect(await advance(60_000)).toEqual([]);
  world.certifiedRole = 'manager';
  roles.reconcile();
  expect(await advance(0)).toEqual(PROMOTION);
});

test('retries a failed promotion after 5 s without removing the Raft log again', async () => {
  const { roles, world, advance } = await start('worker');
  Object.assign(world, { certifiedRole: 'manager', canStart: false });
  roles.setDesired('manager', 1);
  expect(await advance(0)).toEqual(['remove log', 'persist manager']);
  world.canStart = true;
  expect(await advance(4_999)).toEqual([]);
  expect(await advance(1)).toEqual(['persist manager', 'start manager']);
});

test('stops only the manager if its disk fails, and starts it again with its Raft log', async () => {
  const { roles, world, advance } = await start('manager');
  world.fail(walError('log-failed', { operation: 'write' }));
  world.fail(new Error('a consequence'));
  expect(await advance(0)).toEqual(['stop manager', 'abort thread']);
  expect(roles.component).toBeUndefined();
  expect(await advance(5_000)).toEqual(['persist manager', 'start manager']);
});

test('exits after any other failure of the manager', async () => {
  const { world, advance } = await start('manager');
  world.fail(new Error('an entry cannot be applied'));
  expect(await advance(0)).toEqual(['exit']);
});

test('waits 6 s before acting on a demotion that the local store contradicts', async () => {
  const { roles, world, advance } = await start('manager');
  world.roleByQuorum = 'worker';
  roles.setDesired('worker', 1);
  expect(await advance(5_999)).toEqual([]);
  expect(await advance(1)).toEqual(DEMOTION);
});

test.each(['manager', undefined] as const)(
  'keeps the Raft log while the role confirmed by a quorum is %s',
  async (role) => {
    const { roles, world, advance } = await start('manager');
    world.roleByQuorum = role;
    roles.setDesired('worker', 1);
    for (let round = 0; round < 5; round++) expect(await advance(6_000)).toEqual([]);
    world.roleByQuorum = 'worker';
    expect(await advance(6_000)).toEqual(DEMOTION);
  },
);

test('demotes immediately when removed from Raft, and delays the next promotion by 3 s', async () => {
  const { roles, world, advance } = await start('manager');
  world.evict();
  expect(await advance(0)).toEqual(DEMOTION);
  roles.setDesired('manager', 1);
  expect(await advance(2_999)).toEqual([]);
  expect(await advance(1)).toEqual(PROMOTION);
});

test('discards the Raft log of an earlier epoch and starts again as a manager', async () => {
  const { roles, advance } = await start('manager');
  roles.setDesired('manager', 2);
  expect(await advance(0)).toEqual([...DEMOTION, ...PROMOTION]);
});
