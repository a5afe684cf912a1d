import { expect, test } from 'vitest';
import { ChainWorld } from '../../../../test/support/control/chain-world.ts';
import { backupStatuses, backupWarnings } from '../../../status/backups.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { type ChainExpiry, type ChainIo, findChain, findTip, HOUR_MS } from './index.ts';

function start() {
  const world = new ChainWorld();
  const now = () => world.clock.now();
  const stored: string[] = [];
  const storage = { error: '', expiry: { broken: [], hasLinks: true, unprunedLinks: 0 } as ChainExpiry };
  const io: ChainIo = {
    hourMs: HOUR_MS,
    async extend(plan) {
      if (storage.error !== '') throw new Error(storage.error);
      const kind = findTip(world.view, plan) === undefined ? 'full' : 'interval';
      stored.push(kind);
      const state = { ID: String(now()), TimeMs: now(), SnapshotIDs: [`s${now()}`] };
      return { confirmedAt: now(), link: { kind, state, sizeBytes: 1 } };
    },
    renew: () => expect.unreachable(),
    expire: async () => storage.expiry,
  };
  const runMinutes = async (minutes: number) => {
    for (let minute = 0; minute < minutes; minute++) {
      await world.runDueJobs(io);
      world.run(60);
    }
  };
  const status = () => backupStatuses(world.view, now()).find(({ Name }) => Name === 'db');
  const findings = () => backupWarnings(world.view, now(), undefined);
  return { world, stored, storage, runMinutes, status, findings };
}

test('stores a link at each interval, and a full one after the data was replaced', async () => {
  const { world, stored, runMinutes, status } = start();
  await runMinutes(3);
  expect(status()).toMatchObject({ Schedule: '1m', State: 'complete' });
  expect(Date.parse(status()?.SavedUntil ?? '')).toBe(world.clock.now() - 60_000);
  world.apply([putIfUnchanged('volumeRecord', { ...world.volume, Generation: 2 })]);
  await runMinutes(2);
  expect(stored).toEqual(['full', 'interval', 'interval', 'full', 'interval']);
});

test('tolerates one missed interval, and then reports the age with its cause', async () => {
  const { stored, storage, runMinutes, findings } = start();
  await runMinutes(1);
  storage.error = 'the storage is down';
  await runMinutes(2);
  expect(findings().problems).toEqual([]);
  await runMinutes(1);
  expect(findings().problems).toMatchObject([
    { Message: expect.stringMatching(/overdue: it lacks the writes since .*: the storage is down/) },
  ]);
  storage.error = '';
  await runMinutes(1);
  expect([findings().problems, stored]).toEqual([[], ['full', 'interval']]);
});

test('reports a broken chain until a full link has replaced it, and promises none of its states', async () => {
  const { world, stored, storage, runMinutes, status } = start();
  await runMinutes(60);
  const tip = findChain(world.view, world.chainId)?.Tip ?? expect.unreachable();
  storage.expiry = { ...storage.expiry, broken: [{ chainId: world.chainId, tip }] };
  await runMinutes(1);
  storage.error = 'the storage is down';
  await runMinutes(1);
  expect(status()).toMatchObject({ State: 'failed', Problem: expect.stringContaining('missing from the repository') });
  expect(status()?.SavedUntil).toBeUndefined();
  storage.error = '';
  await runMinutes(1);
  expect([status()?.State, stored.at(-1)]).toEqual(['complete', 'full']);
});

test('stores a link only hourly while an append-only repository has too many expired ones, and says so', async () => {
  const { stored, storage, runMinutes, findings } = start();
  storage.expiry = { ...storage.expiry, unprunedLinks: 501 };
  await runMinutes(59);
  expect([stored, findings().problems]).toEqual([['full'], []]);
  expect(findings().notes).toMatchObject([{ Message: expect.stringContaining('only hourly') }]);
  storage.expiry = { ...storage.expiry, unprunedLinks: 0 };
  await runMinutes(4);
  expect([stored.length, findings().notes]).toEqual([4, []]);
});

test('forgets the chain of a service that has gone back to a schedule', async () => {
  const { world, runMinutes } = start();
  await runMinutes(1);
  world.updateService(world.serviceId, (spec) => ({ ...spec, Labels: { 'ruche.backup.schedule': '@daily' } }));
  await runMinutes(1);
  expect(world.view.count('backupChain')).toBe(0);
});
