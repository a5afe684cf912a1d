// @slow

import { describe, expect, test } from 'vitest';
import { SYNCED } from '../../test/support/control/copies.ts';
import { FailoverWorld, requestOf } from '../../test/support/control/failover-world.ts';
import { OperationWorld } from '../../test/support/control/operation-world.ts';
import { job, toImage, web } from '../../test/support/control/specs.ts';
import { AUTOMATIC_FAILOVER, StandbyWorld } from '../../test/support/control/standby-world.ts';
import { listOperations, operationCreation, planImport, planRestore } from '../control/index.ts';
import { nameOf, Permissions, STACK_LABEL } from '../model/index.ts';
import { failoverFindings, undoneJobs } from './failovers.ts';
import type { ProtectionSource } from './protection-source.ts';
import { recoveryNotes } from './recovery.ts';
import { crashLoopOf, serviceProblems } from './services/problems.ts';
import { assessStandbys, HIDDEN_REASON, standbyWarnings } from './standbys.ts';

function assess(source: ProtectionSource) {
  const standbys = assessStandbys(source);
  const warnings = standbyWarnings(source.view, standbys);
  return { ...standbys[0]?.summary.Standby, warnings, isDegraded: warnings.some(({ Key }) => Key !== undefined) };
}

test('a copy that is behind is a problem, and a first copy is not', () => {
  const world = new StandbyWorld();
  expect(assess(world.withCopy(8_000))).toMatchObject({
    State: 'current',
    AgeMs: 8_000,
    NodeID: world.standby,
    warnings: [],
  });
  expect(assess(world.withCopy(61_000))).toMatchObject({ State: 'behind', isDegraded: true });
  expect(assess(world.withCopy(undefined))).toMatchObject({
    State: 'copying',
    isDegraded: false,
    FailoverObstacle: expect.stringContaining('not complete'),
  });
});

test('an obstacle that a deployment has just removed is no problem, although it is still stored', () => {
  const world = new StandbyWorld();
  world.changeRecord({ Standby: { NodeID: world.standby, Obstacle: 'volume data has not been copied yet' } });
  const standby = assess(world.withCopy(undefined));
  expect(standby).toMatchObject({ State: 'copying', isDegraded: false });
  expect(standby.Problem).toBeUndefined();
});

test('failing syncs are a problem before the copy lags', () => {
  const world = new StandbyWorld();
  world.changeRecord({ Standby: { NodeID: world.standby, PassError: 'the disk is full' } });
  for (const ageMs of [8_000, undefined])
    expect(assess(world.withCopy(ageMs))).toMatchObject({
      isDegraded: true,
      Problem: expect.stringContaining('the disk is full'),
    });
});

test('a recent copy is not current while its syncs fail, or its pool is dead', () => {
  const failing = new StandbyWorld();
  failing.changeRecord({ Standby: { NodeID: failing.standby, PassError: 'the disk is full' } });
  const dead = new StandbyWorld();
  dead.changeNode(dead.standby, (node) => ({
    ...node,
    Description: { ...node.Description, Internal: { PoolHealth: 'dead' } },
  }));
  for (const world of [failing, dead])
    expect(assess(world.withCopy(1_000))).toMatchObject({
      State: 'behind',
      isDegraded: true,
      FailoverObstacle: expect.any(String),
    });
});

test('a failover that is off is a problem, unless a user has chosen that', () => {
  const assessWith = (labels: Record<string, string>) =>
    assess(new StandbyWorld({ 'ruche.volume.standby': '10s', ...labels }).withCopy(1_000));
  expect(assessWith({})).toMatchObject({
    isDegraded: true,
    FailoverObstacle: expect.stringContaining('three managers'),
  });
  expect(assessWith({ 'ruche.unreachable.action': 'keep' })).toMatchObject({
    isDegraded: false,
    warnings: [{ Message: expect.stringContaining('would not fail over') }],
  });
});

test('a standby that fails, is down or is missing is a problem, and a slow response is not', () => {
  const world = new StandbyWorld();
  const source = world.withCopy(0);
  expect(assess({ ...source, responses: new Map() })).toMatchObject({ State: 'unreachable', isDegraded: false });
  const responses = new Map([[world.standby, { kind: 'failed', reason: 'timed out' } as const]]);
  expect(assess({ ...source, responses })).toMatchObject({ State: 'unreachable', isDegraded: true });
  world.setState(world.standby, 'down');
  expect(assess(world.withCopy(0))).toMatchObject({ State: 'unreachable', isDegraded: true });
  world.removeNode(world.standby);
  world.run(20);
  expect(assess(world.withCopy(0))).toMatchObject({ State: 'missing', isDegraded: true });
});

test('a copy stops aging when its primary is lost, but not when only the daemon is', () => {
  const ageAfterLoss = (HasLostDaemon?: true) => {
    const world = new StandbyWorld();
    world.setState(world.primary, 'down', { By: world.standby, LostCount: 1, ...(HasLostDaemon && { HasLostDaemon }) });
    world.run(20);
    return assess(world.withCopy(25_000)).AgeMs;
  };
  expect([ageAfterLoss(), ageAfterLoss(true)]).toEqual([5_000, 25_000]);
});

test('a user learns nothing about the other stacks of a group', () => {
  const world = new StandbyWorld();
  const ContainerSpec = { Image: 'web:1', Mounts: [{ Type: 'volume', Source: 'shop_db', Target: '/data' }] } as const;
  const Labels = { [STACK_LABEL]: 'bank', 'ruche.volume.affinity': 'require' };
  world.createService(web(1, { Name: 'bank_ledger', Labels, TaskTemplate: { ContainerSpec } }));
  world.run(20);
  const seenBy = (Stack: string) =>
    assessStandbys({ ...world.withCopy(0), permissions: new Permissions([{ Role: 'viewer', Stack }]) }).map(
      ({ summary }) => summary,
    );
  expect(assess(world.withCopy(0)).FailoverObstacle).toContain('bank_ledger');
  expect(seenBy('shop')).toMatchObject([{ Services: ['shop_db'], Standby: { FailoverObstacle: HIDDEN_REASON } }]);
  expect(JSON.stringify(seenBy('shop'))).not.toContain('bank');
  expect(seenBy('blog')).toEqual([]);
});

test.each([
  ['takes over if', AUTOMATIC_FAILOVER],
  ['does not take over', { 'ruche.volume.standby': '10s' }],
])('the hint of a task on a lost node says that its standby %s', (phrase, labels) => {
  const world = new StandbyWorld(labels);
  world.setState(world.primary, 'down');
  world.run(10);
  const [service = expect.unreachable()] = world.view.list('service');
  expect(serviceProblems(world.view, service, world.clock.now())).toMatchObject([
    { Hint: expect.stringContaining(phrase) },
  ]);
});

test('the status does not suggest the backups of a lost node whose standby has a copy', () => {
  const world = new StandbyWorld();
  world.addBackup(0);
  world.setState(world.primary, 'down');
  expect(recoveryNotes(world.view, undefined, new Set())).toHaveLength(1);
  expect(recoveryNotes(world.view, undefined, new Set([world.primary]))).toEqual([]);
  world.changeRecord({ Standby: { NodeID: world.standby } }, SYNCED);
  expect(recoveryNotes(world.view, undefined, new Set())).toEqual([]);
});

const outageOf = (world: StandbyWorld) => failoverFindings(world.withCopy(1_000))[0]?.Message;

test.each([
  ['should be back in about', AUTOMATIC_FAILOVER],
  ['--accept-data-loss', { 'ruche.volume.standby': '10s' }],
])('the status counts down only to a failover that can happen: %s', (phrase, labels) => {
  const world = new StandbyWorld(labels);
  world.setState(world.primary, 'down');
  expect(outageOf(world)).toContain(phrase);
});

test('the status offers no promotion that would be refused', () => {
  const world = new StandbyWorld({ 'ruche.volume.standby': '10s' });
  world.setState(world.primary, 'down');
  const finding = () => failoverFindings(world.withCopy(1_000))[0];
  expect(finding()?.Remedies).toMatchObject([{ Kind: 'switch-to-standby' }]);
  world.setState(world.standby, 'down');
  expect(finding()?.Remedies).toBeUndefined();
  expect(finding()?.Message).toMatch(/or else wait until \S+ can take over$/);
});

test.each([
  { cause: 'has not received its first copy', events: [], isRemoved: false },
  { cause: 'has released a copy that the store lists', events: [SYNCED], isRemoved: false },
  { cause: 'has released the copy of a removed service', events: [SYNCED], isRemoved: true },
])('the status offers no promotion on a standby that $cause', ({ events, isRemoved }) => {
  const world = new StandbyWorld({ 'ruche.volume.standby': '10s' });
  world.changeRecord({}, ...events);
  if (isRemoved) {
    for (const { ID } of [...world.view.list('service')]) world.removeService(ID);
    world.run(30);
  }
  world.setState(world.primary, 'down');
  const [finding] = failoverFindings(world.withCopy(undefined));
  expect(finding?.Remedies).toMatchObject([{ Kind: 'list-snapshots', Volume: 'shop_db' }, { Kind: 'reset-volume' }]);
  expect(finding?.Message).not.toContain('--accept-data-loss');
});

test('after a second failure without a copy, the status names the volume of the previous primary', () => {
  const world = new StandbyWorld({ 'ruche.volume.standby': '10s' });
  world.setState(world.primary, 'down');
  world.changeRecord({ Standby: { NodeID: world.standby } }, { kind: 'moved-away', nodeId: world.standby });
  expect(outageOf(world)).toContain('ruche volume reset shop_db --to ');
  expect(failoverFindings(world.withCopy(1_000))[0]?.Remedies).toEqual([
    { Kind: 'use-copy', Volumes: ['shop_db'], Node: expect.any(String) },
  ]);
  world.changeRecord({ Standby: { NodeID: world.standby } }, SYNCED);
  expect(outageOf(world)).toContain('--accept-data-loss');
});

test('a job that completed after the promoted copy is a problem until it is repeated', () => {
  const world = new StandbyWorld();
  const beforeJob = world.clock.now();
  const { ID } = world.createService(job(1, 1, { Name: 'shop_migrate', Labels: { [STACK_LABEL]: 'shop' } }));
  const completeJob = () => {
    world.run(5);
    for (const task of world.running(ID)) world.agents.exit(task, 0);
    world.run(5);
  };
  const promoteCopyFrom = (CopiedAt: number) => {
    const [failover = expect.unreachable()] = listOperations(world.view);
    const object = { ...failover, Status: { ...failover.Status, CopiedAt, PromotedAt: world.clock.now() } };
    world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'volumeOperation', object }] }]);
  };
  completeJob();
  const afterJob = world.clock.now();
  world.setState(world.primary, 'down');
  world.run(40);

  promoteCopyFrom(afterJob);
  expect(undoneJobs(world.view)).toEqual([]);
  promoteCopyFrom(beforeJob);
  expect(failoverFindings(world.withCopy(1_000))).toContainEqual(
    expect.objectContaining({
      Key: 'failover/job/shop_migrate',
      Stack: 'shop',
      Remedies: [{ Kind: 'restart', Service: 'shop_migrate' }],
    }),
  );
  world.updateService(ID, toImage('web:2'));
  completeJob();
  expect(undoneJobs(world.view)).toEqual([]);
});

describe('a restore to before a migration', () => {
  const migrate = (image: string) => ({ migrate: { image, depends_on: ['db'], deploy: { mode: 'replicated-job' } } });

  function afterMigration() {
    const world = new OperationWorld();
    for (const image of ['migrate:1', 'migrate:2', 'migrate:3'])
      world.agents.setBehavior(image, { exitsAfterMs: 2_000, exitCode: 0 });
    const release = (image: string) =>
      expect(world.deploy(...requestOf({ 'ruche.volume.standby': undefined }, migrate(image))).State).toBe('succeeded');
    release('migrate:1');
    world.run(5);
    const before = world.snapshot('db', 'files');
    world.run(5);
    release('migrate:2');
    world.run(5);
    const restore = (snapshot = before) => {
      const warnings = world.startRestore(snapshot);
      world.work(30);
      return warnings.join();
    };
    const rollBack = (revision: number) => {
      world.submit({ kind: 'rollback', stack: 'shop', revision });
      world.finish();
    };
    return { world, release, restore, rollBack, undone: () => undoneJobs(world.view).map(({ Key }) => Key) };
  }

  test.each([false, true])('is reported until the job is repeated (after a rollback to it: %s)', (isRolledBack) => {
    const { world, release, restore, rollBack, undone } = afterMigration();
    if (isRolledBack) {
      release('migrate:3');
      rollBack(2);
    }
    expect(restore()).toContain('the job shop_migrate ran after');
    expect(undone()).toEqual(['failover/job/shop_migrate']);
    world.updateService(world.named('migrate').ID, (spec) => ({
      ...spec,
      TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 9 },
    }));
    world.run(10);
    expect(undone()).toEqual([]);
  });

  test('is reported for the data of another stack too, however new it is', () => {
    const { world, release, undone } = afterMigration();
    const own = world.snapshot('db', 'files');
    const Volume = own.Volume?.replace('shop', 'prod') ?? '';
    const foreign = { ...own, Stack: 'prod', Service: 'prod_db', Volume, VolumeIDs: ['other'] };
    const plan = planRestore(world.view, { snapshots: [foreign], node: undefined, name: undefined, stack: 'shop' });
    const imported = planImport(world.view, { name: own.Volume ?? '', node: undefined, stack: undefined });
    const advice = expect.objectContaining({ code: 'job-not-repeated', subject: 'shop_migrate' });
    for (const { warnings } of [plan, imported]) expect(warnings).toContainEqual(advice);
    world.commit(operationCreation(world.view, 'op', plan, world.now));
    world.work(30);
    expect(undone()).toEqual(['failover/job/shop_migrate']);
    release('migrate:3');
    expect(undone()).toEqual([]);
  });

  test('is no problem if the job goes back to its earlier version too', () => {
    const { restore, rollBack, undone } = afterMigration();
    rollBack(1);
    restore();
    expect(undone()).toEqual([]);
  });
});

test('names the copy of a lost volume whose service was removed, and the command that promotes it', () => {
  const world = new StandbyWorld();
  world.changeRecord({ Standby: { NodeID: world.standby } }, SYNCED);
  for (const { ID } of [...world.view.list('service')]) world.removeService(ID);
  world.run(30);
  const findings = () => failoverFindings(world.withCopy(1_000));
  expect(findings()).toEqual([]);
  world.loseNode(world.primary);
  const command = `ruche volume move shop_db ${nameOf('node', world.node(world.standby))} --accept-data-loss`;
  expect(findings()).toMatchObject([{ Stack: 'shop', Message: expect.stringContaining(command) }]);
});

test('the crashes on a failed disk no longer count once the service runs on its standby', () => {
  const world = new FailoverWorld();
  const crashLoop = () => crashLoopOf(world.view, world.service(world.task.ServiceID), world.now);
  function crashTwice(): void {
    for (let count = 0; count < 2; count++) {
      world.agents.exit(world.task, 1);
      world.work(10);
    }
  }
  crashTwice();
  expect(crashLoop()?.Message).toContain('failing repeatedly');
  world.report(world.primary, { PoolHealth: 'dead' });
  world.work(10);
  expect([world.runningOn('db'), crashLoop()]).toEqual([[world.standby], undefined]);
  crashTwice();
  expect(crashLoop()?.Message).toContain('failing repeatedly');
});

test('says why the move from a drained node has failed', () => {
  const world = new FailoverWorld();
  world.setAvailability(world.primary, 'drain');
  while (listOperations(world.view).length === 0) world.step();
  const [move = expect.unreachable()] = listOperations(world.view);
  const Status = { ...move.Status, Phase: 'failed', Error: 'container abc still uses volume shop_data' } as const;
  world.apply([
    { preconditions: [], changes: [{ kind: 'put', table: 'volumeOperation', object: { ...move, Status } }] },
  ]);
  const [finding] = failoverFindings({ view: world.view, now: world.now, responses: new Map() });
  expect(finding?.Message).toMatch(/cannot move from the drained node .*: container abc still uses/);
});

test('a drained standby is named as such, with both ways out', () => {
  const world = new StandbyWorld();
  world.setAvailability(world.standby, 'drain');
  world.run(20);
  expect(assess(world.withCopy(1_000)).FailoverObstacle).toMatch(/is drained; .* --availability active /);
  expect(assess(world.withCopy(1_000)).warnings[0]?.Message).toContain('another node becomes the standby');
});

test('a copy that would be too old by the time of a failover is a problem', () => {
  const { isDegraded, FailoverObstacle } = assess(new StandbyWorld().withCopy(45_000));
  expect([isDegraded, FailoverObstacle]).toEqual([true, expect.stringContaining('too much lag')]);
});
