import { describe, expect, test } from 'vitest';
import { FailoverWorld, requestOf, STANDBY } from '../../../../test/support/control/failover-world.ts';
import { noOperationIo } from '../../../../test/support/control/operation-job.ts';
import { OperationWorld } from '../../../../test/support/control/operation-world.ts';
import {
  COMMIT_ALLOWANCE_MS,
  FENCING_DELAY_MS,
  isExclusive,
  nodesWithCopy,
  TASK_LEASE_MS,
} from '../../../model/index.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { runCreation, runStart } from '../../stacks/run/index.ts';
import { dataRelocation, listOperations } from '../../volumes/records/index.ts';
import { planSync } from '../standby/index.ts';
import { chooseCopy, findDepartureObstacle, volumeOperationJob } from './index.ts';

const KEEP = { 'ruche.unreachable.action': 'keep' };
const shipper = { image: 'app:1', restart: 'always', volumes: ['data:/data:ro'], deploy: { mode: 'global' } };

describe('a primary that is down', () => {
  test('has its copy staged when its lease ends, and promoted only after the time for the kill', () => {
    const world = new FailoverWorld();
    world.losePrimary();
    world.work(TASK_LEASE_MS / 1000 - 1);
    expect(listOperations(world.view)).toEqual([]);
    world.work((FENCING_DELAY_MS - TASK_LEASE_MS) / 1000);
    expect([world.newestOperation.Status.Phase, world.volume.NodeID]).toEqual(['stopping', world.primary]);
    world.work(3);
    expect(world.volume.NodeID).toBe(world.standby);
  });

  test('keeps its data if it returns while the copy is staged', () => {
    const world = new FailoverWorld();
    world.losePrimary();
    world.work(TASK_LEASE_MS / 1000 + 3);
    world.setState(world.primary, 'ready');
    world.work(20);
    expect([world.newestOperation.Status.Phase, world.volume.NodeID]).toEqual(['failed', world.primary]);
  });
});

describe('turning on the standby of a running stack', () => {
  const reader = { image: 'app:1', restart: 'always', volumes: ['data:/data:ro'] };

  function runningStack({ managers = 3, isPooled = false }) {
    const world = new OperationWorld();
    for (let count = 0; count < managers; count++) {
      const { ID } = world.addNode({ role: 'manager' });
      world.changeNode(ID, (node) => ({ ...node, ManagerStatus: { Reachability: 'reachable', Addr: `${ID}:2377` } }));
    }
    const labels = { 'ruche.volume.standby': undefined, ...(isPooled && { 'ruche.volume.snapshots': '24h' }) };
    world.deploy(...requestOf(labels, { reader }));
    const [volume = expect.unreachable()] = world.view.list('volumeRecord');
    world.apply([putIfUnchanged('volumeRecord', { ...volume, State: 'marked', ...(isPooled && { IsPooled: true }) })]);
    const countTasks = () => ['db', 'reader'].map((key) => [...world.view.tasksOfService(world.named(key).ID)].length);
    return { world, countTasks, taskOf: (key: string) => world.assignedTask(world.named(key).ID) };
  }

  function addLabels(world: OperationWorld, labels: Record<string, string>): void {
    world.updateService(world.named('db').ID, (spec) => ({ ...spec, Labels: { ...spec.Labels, ...labels } }));
    world.run(30);
  }

  test.each([3, 1])('restarts each service once, for the conversion, with %i managers', (managers) => {
    const { world, countTasks } = runningStack({ managers });
    world.start(...requestOf({}, { reader }));
    world.work(60);
    expect(listOperations(world.view)).toMatchObject([{ Status: { Phase: 'complete' } }]);
    expect(world.finish().State).toBe('succeeded');
    expect(countTasks()).toEqual([2, 2]);
  });

  test('restarts nothing if the data is in the pool, and gives the tasks what their templates lack', () => {
    const { world, countTasks, taskOf } = runningStack({ isPooled: true });
    addLabels(world, { ...STANDBY, 'ruche.unreachable.action': 'stop' });
    expect(countTasks()).toEqual([1, 1]);
    expect(taskOf('db').Internal).toMatchObject({ HasStandby: true, LeaseGrant: expect.any(String) });
    expect(taskOf('reader').Internal.LeaseGrant).toBeDefined();
  });
});

describe('a dead pool', () => {
  test('stops the group, and hands it to the standby when its node confirms that', () => {
    const world = new FailoverWorld();
    world.report(world.primary, { PoolHealth: 'dead' });
    world.work(10);
    expect(world.runningOn('db')).toEqual([world.standby]);
    expect(world.node(world.primary).Internal.RevokedLeases).toBeUndefined();
  });

  test('restarts a service that only reads the volume beside the promoted data', () => {
    const reader = { image: 'app:1', restart: 'always', volumes: ['data:/data:ro'] };
    const world = new FailoverWorld({ others: { reader } });
    expect(world.runningOn('reader')).toEqual([world.primary]);
    world.report(world.primary, { PoolHealth: 'dead' });
    world.work(20);
    expect(world.runningOn('reader')).toEqual([world.standby]);
  });

  test('waits for the revoked lease if its node confirms nothing', () => {
    const world = new FailoverWorld();
    const { ID } = world.task;
    world.agents.powerOff(world.primary);
    world.report(world.primary, { PoolHealth: 'dead' });
    world.work((COMMIT_ALLOWANCE_MS + FENCING_DELAY_MS) / 1000);
    expect(world.node(world.primary).Internal.RevokedLeases).toMatchObject([{ TaskID: ID }]);
    expect(world.volume.NodeID).toBe(world.primary);
    world.work(10);
    expect(world.task).toMatchObject({ NodeID: world.standby, Status: { State: 'running' } });
  });

  test('needs no lease that its node cannot store, but then waits for the report of the stop', () => {
    const world = new FailoverWorld({ managers: 2 });
    world.addManager();
    world.run(6);
    expect(world.obstacle()?.reason).toContain('has not confirmed a lease');
    world.agents.powerOff(world.primary);
    world.report(world.primary, { PoolHealth: 'dead' });
    world.work(120);
    expect([world.newestOperation.Status.Phase, world.volume.NodeID]).toEqual(['stopping', world.primary]);
    world.agents.powerOn(world.primary);
    world.work(10);
    expect(world.runningOn('db')).toEqual([world.standby]);
  });

  test('stops nothing if no failover can follow', () => {
    const world = new FailoverWorld({ labels: KEEP });
    const { ID } = world.task;
    world.report(world.primary, { PoolHealth: 'dead' });
    world.work(60);
    expect([world.task.ID, listOperations(world.view)]).toEqual([ID, []]);
  });

  test('counts the lag from the first failed write', () => {
    const world = new FailoverWorld();
    world.report(world.primary, { PoolHealth: 'dead' });
    world.run(100);
    const choose = (ageMs: number) => chooseCopy(world.view, world.newestOperation, world.inventory(ageMs), world.now);
    expect(choose(165_000)).toMatchObject({ snapshotIds: ['s1'] });
    expect(choose(175_000)).toMatchObject({
      refusal: expect.stringContaining('before the managers noticed the failure'),
    });
  });

  test('keeps the data if it recovers before the promotion', () => {
    const world = new FailoverWorld();
    world.report(world.primary, { PoolHealth: 'dead' });
    world.step();
    world.report(world.primary, {});
    world.work(10);
    expect([world.newestOperation.Status.Phase, world.runningOn('db')]).toEqual(['failed', [world.primary]]);
  });
});

test('a pool with new errors moves its group to the standby, unless that pool has errors too', () => {
  const world = new FailoverWorld();
  world.report(world.standby, { PoolHealth: 'failing' });
  world.report(world.primary, { PoolHealth: 'failing' });
  world.work(10);
  expect(listOperations(world.view)).toEqual([]);
  world.report(world.standby, {});
  world.work(10);
  expect(world.newestOperation.Spec.Source).toMatchObject({ Kind: 'node', UsesStandby: true });
  expect(world.runningOn('db')).toEqual([world.standby]);
});

describe('a broken standby', () => {
  test('is neither synced nor promised, and keeps its copy until its successor has one', () => {
    const world = new FailoverWorld();
    world.report(world.standby, { PoolHealth: 'dead' });
    expect([planSync(world.view, world.group), world.obstacle()?.kind]).toEqual([undefined, 'blocked']);
    world.run(60);
    expect(nodesWithCopy(world.volume, 'replaced')).toEqual([world.standby]);
  });

  test('is replaced for failing syncs only if it is the node that fails them, and is not tried twice', () => {
    const world = new FailoverWorld();
    world.changeAssignment({ PassError: 'a file cannot be sent' });
    world.run(400);
    expect([world.volume.Standby?.NodeID, world.obstacle()?.kind]).toEqual([world.standby, 'blocked']);
    world.changeAssignment({ IsAtFault: true });
    world.run(400);
    const successor = world.volume.Standby?.NodeID;
    expect(successor).not.toBe(world.standby);
    world.changeAssignment({ PassError: 'the pool is full', IsAtFault: true });
    world.run(400);
    expect(world.volume.Standby).toMatchObject({ NodeID: successor });
    expect(nodesWithCopy(world.volume, 'replaced')).toEqual([world.standby]);
  });
});

describe('something in the way on the standby', () => {
  test('a global reader is restarted with the promoted data', () => {
    const world = new FailoverWorld({ others: { shipper } });
    const readerOnStandby = () =>
      world.running(world.named('shipper').ID).find(({ NodeID }) => NodeID === world.standby);
    const before = readerOnStandby();
    expect(world.obstacle()).toBeUndefined();
    world.loseNode(world.primary);
    world.work(70);
    expect([world.newestOperation.Status.Phase, world.task.NodeID]).toEqual(['complete', world.standby]);
    expect(readerOnStandby()?.ID).toEqual(expect.not.stringMatching(before?.ID ?? ''));
  });

  test.each([
    ['a drain', (world: FailoverWorld) => world.setAvailability(world.primary, 'drain')],
    ['a failing pool', (world: FailoverWorld) => world.report(world.primary, { PoolHealth: 'failing' })],
  ])('a global reader does not prevent the move after %s', (_cause, leave) => {
    const world = new FailoverWorld({ others: { shipper } });
    const readerOnStandby = () =>
      world.running(world.named('shipper').ID).find(({ NodeID }) => NodeID === world.standby);
    const before = readerOnStandby();
    leave(world);
    world.work(70);
    expect(listOperations(world.view)).toMatchObject([
      { Spec: { Source: { Kind: 'node', UsesStandby: true } }, Status: { Phase: 'complete' } },
    ]);
    expect(world.runningOn('db')).toEqual([world.standby]);
    expect(readerOnStandby()?.ID).toEqual(expect.not.stringMatching(before?.ID ?? ''));
  });

  test('a standalone container is predicted, and delays the failover without ending it', () => {
    const world = new FailoverWorld();
    const obstacles = [{ recordId: world.volume.ID, reason: 'container abc uses volume shop_data' }];
    const inventory = { ...world.inventory(1_000), obstacles };
    expect(world.obstacle(inventory)).toEqual({ kind: 'blocked', reason: expect.stringContaining('container abc') });
    world.loseNode(world.primary);
    world.run(40);
    expect(() => chooseCopy(world.view, world.newestOperation, inventory, world.now)).toThrow('container abc');
  });

  test('a swap that the standby refuses is tried again', async () => {
    const world = new FailoverWorld();
    world.loseNode(world.primary);
    world.run(40);
    while (world.newestOperation.Status.Phase !== 'swapping') world.step();
    const { ID } = world.newestOperation;
    const job = volumeOperationJob({ ...noOperationIo, swap: async () => ({ refusal: 'a container uses it' }) });
    const input = job.input(world.view, ID) ?? expect.unreachable();
    const error: unknown = await job.perform(input, new AbortController().signal).catch((thrown) => thrown);
    world.commit(job.record(world.view, ID, { kind: 'failed', error, failures: 10 }, world.context));
    expect(world.newestOperation.Status).toMatchObject({ Phase: 'swapping', Error: 'a container uses it' });
  });
});

test('no failover is promised for a copy that would be too old once the failure is noticed', () => {
  const world = new FailoverWorld();
  expect(world.obstacle(world.inventory(39_000))).toBeUndefined();
  expect(world.obstacle(world.inventory(41_000))?.kind).toBe('blocked');
});

describe('the leases of a group', () => {
  test('are granted without a restart once there are three managers, and count when the node confirms them', () => {
    const world = new FailoverWorld({ managers: 2 });
    const { ID } = world.task;
    expect(world.obstacle()).toEqual({ kind: 'final', reason: expect.stringContaining('three managers') });
    world.addManager();
    world.run(6);
    expect(world.obstacle()?.kind).toBe('pending');
    world.report(world.primary, { LeaseGrants: [world.task.Internal.LeaseGrant ?? ''] });
    expect(world.obstacle()).toBeUndefined();
    world.deploy(...requestOf({}, {}));
    expect(world.task.ID).toBe(ID);
  });

  test('do not count a confirmation of an earlier grant', () => {
    const world = new FailoverWorld({ managers: 2 });
    world.addManager();
    world.run(6);
    world.report(world.primary, { LeaseGrants: [world.task.Internal.LeaseGrant ?? ''] });
    const setLabels = (labels: object) =>
      world.updateService(world.named('db').ID, (spec) => ({ ...spec, Labels: { ...STANDBY, ...labels } }));
    setLabels(KEEP);
    world.run(6);
    expect([world.task.Internal.LeaseGrant, world.obstacle()?.kind]).toEqual([undefined, 'chosen']);
    setLabels({});
    world.run(6);
    expect(world.obstacle()?.kind).toBe('pending');
  });

  test('survive a deployment while a manager is being replaced', () => {
    const world = new FailoverWorld();
    const { ID } = world.task;
    world.removeManager();
    world.deploy(...requestOf({}, {}));
    expect([isExclusive(world.named('db').Spec.Labels), world.task.ID]).toEqual([true, ID]);
  });
});

describe('a job that uses the volume of a group', () => {
  const labels = { 'ruche.cron.schedule': '* * * * *' };
  const nightly = { image: 'app:1', volumes: ['data:/data'], labels, deploy: { mode: 'replicated-job' } };

  function withScheduledRun() {
    const world = new FailoverWorld({ others: { nightly } });
    world.run(61);
    return { world, id: world.assignedTask(world.named('nightly').ID).ID };
  }

  function withOneOffTask() {
    const world = new FailoverWorld();
    const request = { command: ['import'], env: [], hasTerminal: false, hasInput: false };
    const run = runCreation(world.view, world.named('db'), request, world.context);
    world.commit(run.transaction);
    world.run(2);
    const { ID, ServiceID } =
      [...world.view.list('task')].find((task) => task.ServiceID === run.id) ?? expect.unreachable();
    world.commit(runStart(world.view, world.service(ServiceID), ID));
    world.run(2);
    return { world, id: ID };
  }

  describe.each([withScheduledRun, withOneOffTask])('%o', (setUp) => {
    test('gets a lease, but does not prevent the failover while that is unconfirmed', () => {
      const { world, id } = setUp();
      expect(world.view.get('task', id)?.Internal.LeaseGrant).toBeDefined();
      expect(world.obstacle()).toBeUndefined();
    });

    test('does not hold up the failover from a hung disk, which can store no lease and report no stop', () => {
      const { world } = setUp();
      world.agents.powerOff(world.primary);
      world.report(world.primary, { PoolHealth: 'dead' });
      world.work(120);
      expect(world.task).toMatchObject({ NodeID: world.standby, Status: { State: 'running' } });
    });

    test('is stopped before a drain moves the data', () => {
      const { world, id } = setUp();
      world.setAvailability(world.primary, 'drain');
      expect(findDepartureObstacle(world.view, world.group)).toBeUndefined();
      for (let second = 0; second < 15 && world.volume.NodeID === world.primary; second++) world.step();
      expect([world.volume.NodeID, world.view.get('task', id)?.Status.State]).toEqual([world.standby, 'shutdown']);
    });

    test('delays the move of a drain until it has stopped, even if its service is removed first', () => {
      const { world, id } = setUp();
      const { ServiceID } = world.view.get('task', id) ?? expect.unreachable();
      const image = world.service(ServiceID).Spec.TaskTemplate?.ContainerSpec?.Image ?? '';
      world.agents.setBehavior(image, { stopMs: 9_000 });
      world.removeService(ServiceID);
      world.run(0.5);
      // The database may have the same image, and must stop sooner than the job.
      world.agents.setBehavior(image, {});
      world.setAvailability(world.primary, 'drain');
      for (let second = 0; second < 30 && world.volume.NodeID === world.primary; second++) world.step();
      expect([world.volume.NodeID, world.view.get('task', id)?.Status.State ?? 'shutdown']).toEqual([
        world.standby,
        'shutdown',
      ]);
    });

    test('is stopped if the data leaves without a hold on it', () => {
      const { world, id } = setUp();
      const relocated = [{ volume: { Name: 'shop_data', Labels: {} }, record: world.volume }];
      world.commit(dataRelocation(world.view, { nodeId: world.standby, relocated, slots: [] }, world.context));
      world.run(1);
      expect(world.view.get('task', id)?.DesiredState).toBe('shutdown');
    });
  });

  test('is repeated on the standby after a failover', () => {
    const { world, id } = withScheduledRun();
    world.losePrimary();
    world.work(40);
    expect(world.view.get('task', id)?.DesiredState).toBe('shutdown');
    const repeated = world.running(world.named('nightly').ID).filter(({ ID }) => ID !== id);
    expect(repeated.map(({ NodeID }) => NodeID)).toEqual([world.standby]);
  });
});

test.each([
  ['shares its volume', { volumes: ['data:/data'] }],
  ['has no data', { deploy: { labels: { 'ruche.placement.with': 'db' } } }],
])('a drain stops the database after a dependent that %s', (_, options) => {
  const world = new FailoverWorld({
    others: { web: { image: 'web:1', restart: 'always', depends_on: ['db'], ...options } },
  });
  world.agents.setBehavior('web:1', { stopMs: 8_000 });
  world.updateService(world.named('web').ID, (spec) => ({
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 },
  }));
  world.run(30);
  const [db, web] = [world.task, world.assignedTask(world.named('web').ID)];
  const stateOf = ({ ID }: typeof db) => world.view.get('task', ID);
  world.setAvailability(world.primary, 'drain');
  for (let second = 0; second < 30; second++) {
    world.step();
    if (stateOf(web)?.Status.State === 'running') expect(stateOf(db)?.DesiredState).toBe('running');
  }
  expect(world.runningOn('db')).toEqual([world.standby]);
});
