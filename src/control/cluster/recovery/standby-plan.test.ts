import { expect, test } from 'vitest';
import { withSyncedStandby } from '../../../../test/support/control/copies.ts';
import { FailoverWorld } from '../../../../test/support/control/failover-world.ts';
import { web } from '../../../../test/support/control/specs.ts';
import { AUTOMATIC_FAILOVER, StandbyWorld } from '../../../../test/support/control/standby-world.ts';
import { World } from '../../../../test/support/control/world.ts';
import { type BackupSnapshot, STACK_LABEL } from '../../../model/index.ts';
import { timeOfDay } from '../../runtime/write-context.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { dataRelocation } from '../../volumes/records/index.ts';
import { nodeRecovery, planNodeRecovery } from './node-plan.ts';

/** Loses a node with two independent services. Their backups are newer than their copies by `backupLeadMs`. */
function loseNode({ backupLeadMs = -1_000, generation = 1, isStandbyDown = false } = {}) {
  const world = new World();
  const primary = world.addNode().ID;
  for (const Name of ['db', 'files']) {
    const ContainerSpec = { Image: 'web:1', Mounts: [{ Type: 'volume', Source: Name, Target: '/data' } as const] };
    world.createService(web(1, { Name, Labels: { 'ruche.volume.standby': '10s' }, TaskTemplate: { ContainerSpec } }));
  }
  world.run(10);
  const standby = world.addNode().ID;
  world.run(20);
  const confirmedAt = world.clock.now();
  world.loseNode(primary);
  world.run(60);

  const records = [...world.view.list('volumeRecord')];
  const entries = records.map(({ ID }) => ({ recordId: ID, snapshotId: 's1', generation, sequence: 1, confirmedAt }));
  const inventories = new Map(isStandbyDown ? [] : [[standby, { sequence: 1, entries, snapshotIds: [] }]]);
  const Time = timeOfDay(world.view, confirmedAt + backupLeadMs);
  const backup = { Kind: 'files', Time, ClusterID: '', NodeID: primary, Hostname: '', Path: '', SizeBytes: 1 } as const;
  const snapshots = records.map(({ ID, Name }): BackupSnapshot => ({ ...backup, ID, Volume: Name, VolumeIDs: [ID] }));
  return { world, node: world.node(primary), standby, sources: { snapshots, inventories } };
}

test('the removal of a lost node starts a failover for each group, and restores no older backup', () => {
  const { world, node, standby, sources } = loseNode();
  const context = { now: world.clock.now(), random: world.random };
  world.apply([nodeRecovery(world.view, node, { ...sources, isForced: false }, context)]);
  const failover = { Spec: { Source: { Kind: 'standby' }, Target: { NodeID: standby } } };
  expect([...world.view.list('volumeOperation')]).toMatchObject([failover, failover]);
  expect([world.view.get('node', node.ID), world.view.count('recovery')]).toEqual([undefined, 0]);
});

test('promotes the volumes of a removed stack together, although they were synced separately', () => {
  const world = new StandbyWorld();
  world.setAvailability(world.standby, 'pause');
  world.addWriter('shop', 'files', AUTOMATIC_FAILOVER);
  const records = [...world.view.list('volumeRecord')];
  world.setAvailability(world.standby, 'active');
  world.loseNode(world.primary);
  world.apply(records.map((record) => putIfUnchanged('volumeRecord', withSyncedStandby(record, world.standby))));
  for (const { ID } of [...world.view.list('service')]) world.removeService(ID);
  world.run(60);

  const entries = records.map(({ ID: recordId }, sequence) => {
    return { recordId, snapshotId: 's1', generation: 1, sequence, confirmedAt: 0 };
  });
  const inventories = new Map([[world.standby, { sequence: 1, entries, snapshotIds: [] }]]);
  const { promotions, recoveries } = planNodeRecovery(world.view, world.node(world.primary), {
    snapshots: [],
    inventories,
  });
  const volumes = ['shop_db', 'shop_files'].map((Name) => ({ Volume: { Name, Labels: { [STACK_LABEL]: 'shop' } } }));
  expect(promotions).toMatchObject([{ failover: { spec: { Stack: 'shop', Volumes: volumes } } }]);
  expect(recoveries).toEqual([]);
});

test.each([
  [{ backupLeadMs: 1_000 }, 'the backups are newer'],
  [{ isStandbyDown: true }, 'is down too'],
  [{ generation: 0 }, 'before a restore or a move'],
])('uses the backups and says why, with %o', (options, reason) => {
  const { world, node, sources } = loseNode(options);
  const { promotions, recoveries, warnings } = planNodeRecovery(world.view, node, sources);
  expect([promotions.length, recoveries.length]).toEqual([0, 2]);
  expect(warnings[0]?.message).toContain(reason);
});

test.each([
  ['an abandoned restore', 0, 2],
  ['a restore of an earlier state', -3_600_000, 0],
])('after %s, uses a copy only if the data continues it', (_event, offsetMs, count) => {
  const { world, node, sources } = loseNode();
  const At = timeOfDay(world.view, world.clock.now());
  const From = { Generation: 1, Time: timeOfDay(world.view, world.clock.now() + offsetMs) };
  const restored = { Generation: 3, Branches: [{ Generation: 2, At, From }] };
  const records = [...world.view.list('volumeRecord')];
  world.apply(records.map((record) => putIfUnchanged('volumeRecord', { ...record, ...restored })));
  expect(planNodeRecovery(world.view, node, sources).promotions).toHaveLength(count);
});

test('the replacement of a standby warns only if its copy may be the newest', () => {
  const world = new FailoverWorld();
  const sources = { snapshots: [], inventories: new Map() };
  const warnings = () => planNodeRecovery(world.view, world.node(world.standby), sources).warnings;
  const atRisk = [{ code: 'data-at-risk', message: expect.stringContaining('is the standby of volume shop_data') }];
  world.loseNode(world.standby);
  expect(warnings()).toEqual([]);
  world.losePrimary();
  expect(warnings()).toMatchObject(atRisk);

  const target = world.addNode();
  const record = world.volume;
  const volume = { Name: record.Name, Driver: 'local', Labels: {}, Options: {} };
  const relocation = { nodeId: target.ID, relocated: [{ volume, record, branch: {} }], slots: [] };
  world.apply([dataRelocation(world.view, relocation, world.context)]);
  expect(world.volume.NodeID).toBe(target.ID);
  expect(warnings()).toMatchObject(atRisk);
});
