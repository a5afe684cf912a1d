// @slow

import { expect, test } from 'vitest';
import { job, Labels, StackWorld, service } from '../../../../test/support/control/stack-world.ts';
import { gateOnly } from '../../../../test/support/skip.ts';
import { type BackupSnapshot, KEPT_REVISIONS, payloadOf, stackVariablesId, TRASH_MS } from '../../../model/index.ts';
import { imageUses } from '../../cluster/image-catalog/uses.ts';
import { planNodeRecovery } from '../../cluster/recovery/index.ts';
import {
  describeRecordProblem,
  itemsOf,
  type TrashedStack,
  trashedRecordsOf,
  trashedStacks,
} from '../../volumes/records/index.ts';
import { baseRevision } from './revisions/lookup.ts';
import { keptVolumeWarnings, nextRestoreWrite, trashPurge, volumesRemovedLater } from './trash.ts';
import { decideVariableChange } from './variables.ts';

const databaseMounts = {
  Mounts: [{ Type: 'volume' as const, Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }],
  Secrets: [{ SecretName: 'shop_key', File: { Name: 'key', UID: '0', GID: '0', Mode: 0o400 } }],
};
const database = service('db', 'db:1', { container: databaseMounts });
const migration = job('migrate', 'job:1', { after: { db: 'started' } });
const web = service('web', 'web:1', { after: { migrate: 'completed' } });

class TrashWorld extends StackWorld {
  get removals(): TrashedStack[] {
    return trashedStacks(this.view, 'shop');
  }

  /** Returns the stored password, and the content of each secret. */
  get credentials() {
    const variables = this.view.get('stackVariables', stackVariablesId('shop'))?.Internal.Variables ?? [];
    const secrets = Array.from(this.view.list('secret'), (secret) => atob(payloadOf(secret).Data));
    return [...variables.map(({ Value }) => Value), ...secrets];
  }

  deployWith(password: string): void {
    const change = { values: new Map([['PASSWORD', { Value: password }]]), keepsExisting: false, author: undefined };
    this.apply([decideVariableChange(this.view, 'shop', change, this.clock.now()).transaction]);
    expect(this.release([database, migration, web], password)).toBe('succeeded');
  }

  /** Deploys some services with the secret that belongs to a password, and returns the result. */
  release(services: Parameters<StackWorld['deploy']>[0], password = 'first') {
    const Secrets = [{ Name: 'shop_key', Labels, Data: btoa(`${password} key`) }];
    return this.deploy(services, { Secrets }).State;
  }

  /** Sends the two requests of `ruche stack rm --volumes`. */
  removeWithVolumes(): void {
    this.remove();
    this.submit({ kind: 'removal', stack: 'shop', forgetsVolumes: true });
    this.run(5);
  }

  restore(removal: TrashedStack = this.removals.at(-1) ?? expect.unreachable()): void {
    const next = () =>
      nextRestoreWrite(this.view, removal, trashedRecordsOf(removal), { now: this.clock.now(), random: this.random });
    for (let write = next(); write !== undefined; write = next()) this.apply([write]);
  }

  /** Does the rest of `ruche restore`: it brings the data back, and starts the revision. */
  finishRestore() {
    for (const { Problem: _restored, ...object } of [...this.view.list('volumeRecord')])
      this.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'volumeRecord', object }] }]);
    const [revision] = itemsOf(this.removals.at(-1) ?? expect.unreachable(), 'revision');
    return this.rollBack(revision?.Record.Number);
  }

  wait(durationMs: number): void {
    this.clock.advance(durationMs);
    this.run(1);
  }
}

function removed(): TrashWorld {
  const world = new TrashWorld();
  world.deployWith('first');
  world.removeWithVolumes();
  return world;
}

test('a removed stack returns with its credentials, its records and its last revision', () => {
  const world = removed();
  expect([world.credentials, world.view.count('volumeRecord'), world.removals.length]).toEqual([[], 0, 1]);
  expect(Array.from(imageUses(world.view), ({ reference }) => reference)).toEqual(['db:1', 'job:1', 'web:1']);

  world.restore();
  expect(world.credentials).toEqual(['first', 'first key']);
  const [record = expect.unreachable()] = world.view.list('volumeRecord');
  expect(record).toMatchObject({ Name: 'shop_data', Problem: 'missing', IsRequired: true });

  expect(world.finishRestore().State).toBe('succeeded');
  expect(world.images).toMatchObject({ db: 'db:1', web: 'web:1' });
});

test.each([1, KEPT_REVISIONS])('a removed stack returns without the %i releases that were rolled back', (count) => {
  const world = new TrashWorld();
  world.deployWith('first');
  for (let attempt = 0; attempt < count; attempt++)
    expect(world.release([database, service('web', 'crash:1')])).toBe('rolled-back');
  world.removeWithVolumes();
  world.restore();
  expect(world.finishRestore().State).toBe('succeeded');
  expect(world.images).toMatchObject({ db: 'db:1', web: 'web:1' });
});

test('the return of a removed stack does not claim that it leaves the work of a job in place', () => {
  const world = new TrashWorld();
  world.agents.setBehavior('job:1', { exitsAfterMs: 1_000, exitCode: 0 });
  world.deployWith('first');
  world.removeWithVolumes();
  world.restore();
  const { State, Notes = [] } = world.finishRestore();
  expect([State, Notes]).toEqual(['succeeded', []]);
});

test('a removed stack returns with a failed release that had stayed, because its image may have converted the data', () => {
  const world = new TrashWorld();
  world.deployWith('first');
  const upgraded = service('db', 'db:2', { container: databaseMounts });
  expect(world.release([upgraded, service('web', 'crash:1', { after: { db: 'started' } })])).toBe('failed');
  world.removeWithVolumes();
  world.restore();
  world.finishRestore();
  expect(world.images).toMatchObject({ db: 'db:2' });
});

test('the status says how to finish a removal that has kept the records, instead of advising an older copy', () => {
  const world = new TrashWorld();
  world.deployWith('first');
  world.remove();
  const [record = expect.unreachable()] = world.view.list('volumeRecord');
  expect(describeRecordProblem(world.view, { ...record, Problem: 'missing' })).toContain(
    'ruche stack rm shop --volumes',
  );
});

test('the status says how to finish an interrupted restore, instead of advising a reset', () => {
  const world = removed();
  world.restore();
  const [record = expect.unreachable()] = world.view.list('volumeRecord');
  const command = `ruche restore shop --from-trash --at ${world.removals[0]?.removedAt}`;
  expect(describeRecordProblem(world.view, record)).toContain(command);

  const lostAfterRestore = { ...record, Generation: record.Generation + 1 };
  expect(describeRecordProblem(world.view, lostAfterRestore)).toContain('is missing');
});

test('a new deployment neither uses nor replaces what the trash has', () => {
  const world = removed();
  world.deployWith('second');
  expect(world.credentials).toEqual(['second', 'second key']);
  expect(() => world.restore()).toThrow('ruche stack rm shop --volumes && ruche restore shop --from-trash --at');

  world.removeWithVolumes();
  world.restore(world.removals[0]);
  expect(world.credentials).toEqual(['first', 'first key']);
});

test('a generated password does not replace one that the remaining volumes of a removed stack need', () => {
  const world = new TrashWorld();
  const Secrets = [{ Name: 'shop_key', Labels, Data: btoa('key') }];
  world.deploy([database], { Secrets, Variables: { Generation: 0, Names: [], WithValues: ['FROM_FILE'] } });
  const generate = (name: string) => {
    const change = { values: new Map([[name, { Value: 'random' }]]), keepsExisting: true, author: undefined };
    return decideVariableChange(world.view, 'shop', change, world.clock.now());
  };
  world.remove();
  expect(generate('FROM_FILE')).toMatchObject({ changed: [], warnings: [expect.stringContaining('not stored')] });
  expect(generate('NEW')).toMatchObject({ changed: ['NEW'], warnings: [] });

  world.wait(TRASH_MS + 3_600_000);
  expect(generate('FROM_FILE').warnings).toEqual([expect.stringContaining('not stored')]);
  world.removeWithVolumes();
  expect(generate('FROM_FILE')).toMatchObject({ changed: ['FROM_FILE'], warnings: [] });
});

test('the secrets and the last revision stay for as long as the volumes, and a rotation is not undone', () => {
  const world = new TrashWorld();
  world.deployWith('older');
  world.deployWith('leaked');
  world.startRotation('new key');
  world.finishOperation();
  for (const _time of ['first', 'second']) {
    world.remove();
    world.wait(2 * TRASH_MS);
  }
  expect([world.credentials, world.removals]).toEqual([['leaked', 'new key'], []]);
  expect(baseRevision(world.view, 'shop')?.number).toBe(2);

  expect(world.release([database], 'leaked')).toBe('succeeded');
  expect(world.credentials).toEqual(['leaked', 'new key']);
});

test('a retired content is refused after a removal too, if a file has replaced its rotation', () => {
  const world = new TrashWorld();
  world.deployWith('leaked');
  world.startRotation('new key');
  world.finishOperation();
  world.deployWith('edited');
  for (const _time of ['first', 'second']) world.remove();
  expect(() => world.release([database], 'leaked')).toThrow('content that a rotation has retired');
  expect(world.release([database], 'edited')).toBe('succeeded');
});

test('a rotation outlives the removal of a failed release that did not use its secret', () => {
  const world = new TrashWorld();
  world.deployWith('leaked');
  world.startRotation('new key');
  world.finishOperation();
  world.remove();
  expect(world.deploy([service('other', 'crash:1')]).State).toBe('failed');
  world.remove();
  expect(world.release([database], 'leaked')).toBe('succeeded');
  expect(world.credentials).toEqual(['leaked', 'new key']);
});

test('volumes that are removed long after their stack go to the trash with its secrets', () => {
  const world = new TrashWorld();
  world.deployWith('first');
  world.remove();
  world.wait(2 * TRASH_MS);
  world.removeWithVolumes();
  expect(world.credentials).toEqual([]);
  world.restore();
  expect(world.credentials).toEqual(['first', 'first key']);
});

test('an earlier removal is not restored while its volumes have the data of a later run', () => {
  const world = removed();
  world.restore();
  world.finishRestore();
  world.remove();
  expect(() => world.restore(world.removals[0])).toThrow('has other volumes now');

  world.removeWithVolumes();
  world.restore(world.removals[0]);
  // An interrupted restore can still be repeated.
  world.restore(world.removals[0]);
  expect([...world.view.list('volumeRecord')]).toMatchObject([{ Problem: 'missing' }]);
});

test('a removal that has left the volumes in place gets a warning once the stack has run again', () => {
  const world = new TrashWorld();
  const warnings = () => world.removals.map((removal) => keptVolumeWarnings(world.view, removal, []).length);
  world.deployWith('first');
  world.remove();
  expect(warnings()).toEqual([0]);
  world.deployWith('first');
  world.remove();
  expect(warnings()).toEqual([1, 0]);
});

test('a volume that was removed after its stack is restored with that stack', () => {
  const world = new TrashWorld();
  world.deployWith('first');
  world.remove();
  const [removal = expect.unreachable()] = world.removals;
  const copy = (ID: string, Volume: string, delayMs: number, fields: Partial<BackupSnapshot> = {}): BackupSnapshot => ({
    ...{ ID, Volume, Stack: 'shop', Kind: 'files', ClusterID: '', NodeID: 'a', Hostname: 'a', Path: '', SizeBytes: 0 },
    Time: new Date(Date.parse(removal.removedAt) + delayMs).toISOString(),
    Local: { Reason: 'removed', UnchangedUntil: '', ExpiresAt: '' },
    ...fields,
  });
  const copies = [
    copy('removed before the stack', 'shop_old', -1_000),
    copy('restored meanwhile', 'shop_files', 1_000),
    copy('last', 'shop_files', 2_000),
    copy('still has a record', 'shop_data', 3_000),
    copy('of another stack', 'blog_files', 4_000, { Stack: 'blog' }),
  ];
  expect(volumesRemovedLater(world.view, removal, copies)).toMatchObject([{ ID: 'last' }]);

  const ofRecord = (recordId: string, NodeID: string, Generation: number, delayMs: number) => {
    const Local = { Reason: 'removed', UnchangedUntil: '', ExpiresAt: '', Generation } as const;
    return copy(`on-${NodeID}`, 'shop_files', delayMs, { VolumeIDs: [recordId], NodeID, Local });
  };
  const current = ofRecord('files', 'a', 2, 1_000);
  // A former primary was down at first, so its outdated volume was removed last.
  expect(volumesRemovedLater(world.view, removal, [current, ofRecord('files', 'b', 1, 2_000)])).toEqual([current]);
  expect(() => volumesRemovedLater(world.view, removal, [current, ofRecord('other', 'b', 1, 2_000)])).toThrow(
    /--snapshot on-a.*--snapshot on-b/s,
  );
});

test('the plan to replace a node names the removed stacks in its trash', () => {
  const world = removed();
  const [record = expect.unreachable()] = world.removals.flatMap(trashedRecordsOf);
  const node = world.view.get('node', record.NodeID) ?? expect.unreachable();
  const { warnings } = planNodeRecovery(world.view, node, { snapshots: [], inventories: new Map() });
  expect(warnings).toMatchObject([{ message: expect.stringContaining('is lost too, with volume shop_data') }]);
});

test('the seven days count from the removal of the volumes', () => {
  const world = new TrashWorld();
  world.deployWith('first');
  world.remove();
  world.wait(TRASH_MS / 2);
  world.removeWithVolumes();
  world.wait(TRASH_MS);
  expect(world.removals.map(trashedRecordsOf)).toMatchObject([[{ Name: 'shop_data' }]]);
  world.wait(3_600_000);
  expect(world.removals).toEqual([]);
});

test('the passwords of a removed stack stay in the trash, however often it is removed again', gateOnly, () => {
  const world = removed();
  for (let round = 0; round < 21; round++) {
    world.deployWith('later');
    world.removeWithVolumes();
  }
  world.restore(world.removals[0]);
  expect(world.credentials).toEqual(['first', 'first key']);
});

test('nothing expires while the node with the data is away', () => {
  const world = removed();
  const [record = expect.unreachable()] = world.removals.flatMap(trashedRecordsOf);
  world.loseNode(record.NodeID);
  world.wait(2 * TRASH_MS);
  expect(world.removals).toHaveLength(1);
});

test('the purge of its last volume deletes the rest of a stack', () => {
  const world = removed();
  expect(trashPurge(world.view, ({ Name }) => Name === 'other').changes).toEqual([]);
  world.apply([trashPurge(world.view, ({ Name }) => Name === 'shop_data')]);
  expect(world.view.count('trashedObject')).toBe(0);
});

test('the restore of a stack names a volume that was purged', () => {
  const world = new TrashWorld();
  const Mounts = [{ Type: 'volume' as const, Source: 'shop_files', Target: '/files', VolumeOptions: { Labels } }];
  expect(world.release([database, service('files', 'files:1', { container: { Mounts } })])).toBe('succeeded');
  world.removeWithVolumes();
  const warnings = () => world.removals.flatMap((removal) => keptVolumeWarnings(world.view, removal, []));
  expect(warnings()).toEqual([]);
  world.apply([trashPurge(world.view, ({ Name }) => Name === 'shop_files')]);
  expect(warnings()).toMatchObject([{ message: 'volume shop_files is not in the trash, so it starts empty' }]);
});

test('a restored stack does not repeat a one-shot service that had completed, until that changes', () => {
  const world = new TrashWorld();
  const seed = (image: string) => service('seed', image, { TaskTemplate: { RestartPolicy: { Condition: 'none' } } });
  expect(world.release([database, seed('job:1')])).toBe('succeeded');
  for (const _round of ['first', 'second']) {
    world.removeWithVolumes();
    world.restore();
    expect(world.finishRestore().State).toBe('succeeded');
    expect(world.release([database, seed('job:1')])).toBe('succeeded');
    expect([world.taskIds('db').length, world.tasks(world.named('seed').ID)]).toEqual([1, []]);
  }

  expect(world.release([database, seed('job:2')])).toBe('succeeded');
  expect(world.tasks(world.named('seed').ID)).toMatchObject([{ Status: { State: 'complete' } }]);
});
