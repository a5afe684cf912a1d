// Kills and full disks on a worker with a volume pool. Its state is on a small file system. The tests build on each other.
// The simulator repeats such faults at other times, and on the leader.
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { VolumeOperationInfo } from '../../../src/contract/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { measureDisk } from '../../../src/os/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { run, succeed } from '../../support/command.ts';
import { labOk, unmountPool } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const LAB = 'pool-faults';
const WORKER = 'node2';
const BTRFS = '9123683e';
const PHASES = ['staging', 'stopping', 'finishing', 'swapping', 'starting'];
/** A kill can make an operation fail, and a busy machine can miss a phase. */
const MAX_OPERATIONS = 8;
const SLICE_MS = 5;
const LONG = { timeout: 900_000 };
const STATUS_POLL = { timeout: 120_000, interval: 3_000 };
/** The status keeps this warning for an hour after the space is back. */
const EARLY_DELETION = /^.* has deleted .* early, because .*$/gm;
const SERVE = 'until test -e /tmp/crash; do sleep 1; done; exit 1';
const FIRST_RELEASE = { image: 'busybox', script: SERVE, monitor: String(SHORT_WAITS.monitor) };

describe('a worker with a volume pool', requiresBtrfs, () => {
  let swarm: LabSwarm;
  let root: string;
  let state: string;
  let original: string;
  const { ruche, tryRuche, runningTask } = commandsOn(() => swarm.socketOf('node1'));

  async function inside(script: string): Promise<string> {
    await runningTask('shop_app');
    const { docker } = commandsOn(() => swarm.socketOf(WORKER));
    return await docker(`exec ${await docker('ps -q --filter name=shop_app')} sh -ec`, [script]);
  }
  const checksums = () => inside('sha256sum /data/* /log/*');
  const isPooled = async () => (await inside('stat -f -c %t /data')) === BTRFS;
  const history = async (): Promise<BackupSnapshot[]> => JSON.parse(await ruche('volume snapshot ls shop_app --json'));
  const operations = async () =>
    (await apiCallOk(swarm.socketOf('node1'), 'GET', '/ruche/v1/volume-operations')) as VolumeOperationInfo[];
  const status = async () => (await tryRuche('status')).stdout;
  const currentProblems = async () => (await status()).replaceAll(EARLY_DELETION, '');
  const volumesWith = (role: string) =>
    readdirSync(join(state, 'engine/volumes')).filter((name) => name.includes(`-${role}-`));

  async function deploy(labels: object, { image, script, monitor } = FIRST_RELEASE): Promise<void> {
    const app = {
      image,
      command: ['sh', '-c', script],
      stop_signal: 'SIGKILL',
      volumes: ['data:/data', 'log:/log'],
      deploy: { labels, placement: { constraints: ['node.role == worker'] }, update_config: { monitor } },
    };
    const file = join(root, 'compose.yaml');
    writeFileSync(file, JSON.stringify({ name: 'shop', services: { app }, volumes: { data: {}, log: {} } }));
    await ruche(`deploy --yes --detach --pull never -f ${file}`);
  }

  /**
   * Starts an operation, kills the worker's daemon in each of the `remaining` phases, and returns the last phase. The
   * daemon runs only in short slices, so that even the swap can be caught after it has begun.
   */
  async function killDuring(start: () => Promise<unknown>, remaining: Set<string>): Promise<string> {
    const earlier = (await operations()).map(({ ID }) => ID);
    const keptBefore = volumesWith('trash').length;
    const hasBegun = (phase: string) => {
      if (phase === 'staging') return volumesWith('staged').length > 0;
      return phase !== 'swapping' || volumesWith('trash').length > keptBefore;
    };
    let pid = await swarm.daemonPid(WORKER);
    const started = start();
    for (;;) {
      process.kill(pid, 'SIGSTOP');
      const { Phase = '' } = (await operations()).find(({ ID }) => !earlier.includes(ID)) ?? {};
      if (remaining.has(Phase) && hasBegun(Phase)) {
        remaining.delete(Phase);
        process.kill(pid, 'SIGKILL');
        await swarm.start(WORKER);
        pid = await swarm.daemonPid(WORKER);
        continue;
      }
      process.kill(pid, 'SIGCONT');
      if (Phase === 'complete' || Phase === 'failed') return await started.then(() => Phase);
      await delay(remaining.size > 0 ? SLICE_MS : 500);
    }
  }

  /** Deletes the pool's file while the worker is off, and waits until the status reports the loss. */
  async function losePool(): Promise<void> {
    await labOk(['kill', '--lab', LAB, WORKER]);
    await unmountPool(state);
    rmSync(join(state, 'pool.img'));
    await swarm.start(WORKER);
    await swarm.waitUntilRejoined(WORKER);
    await expect.poll(status, STATUS_POLL).toMatch(/shop_(data|log).*missing/);
    const { docker } = commandsOn(() => swarm.socketOf(WORKER));
    expect(await docker('ps -q --filter name=shop_app')).toBe('');
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-pool-faults-'));
    swarm = await LabSwarm.up(LAB, { managers: 1, workers: 1, heartbeat: 'long' });
    ({ state } = hostPaths(swarm.lab, { name: WORKER }));
    await labOk(['kill', '--lab', LAB, WORKER]);
    await succeed('mkfs.ext4', ['-q', '-m0', '-Elazy_journal_init', '-d', state, join(root, 'disk'), '3G']);
    await succeed('mount', ['-o', 'loop,noinit_itable', join(root, 'disk'), state]);
    await swarm.start(WORKER);
    await swarm.waitUntilRejoined(WORKER);
    await deploy({});
    await ruche('stack wait shop');
    await inside('head -c 20000000 /dev/urandom > /data/db; echo first > /log/entries');
    original = await checksums();
  });
  afterAll(async () => {
    if (state !== undefined) await labOk(['kill', '--lab', LAB, WORKER]).then(() => run('umount', ['--lazy', state]));
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('loses no data if its daemon is killed in each phase of a conversion', LONG, async () => {
    const remaining = new Set(PHASES);
    for (let attempt = 1; remaining.size > 0 || !(await isPooled()); attempt++) {
      expect(attempt, `phases without a kill: ${[...remaining]}`).toBeLessThanOrEqual(MAX_OPERATIONS);
      const wasPooled = await isPooled();
      // Only a change of the service repeats a failed conversion.
      const labels = { attempt: String(attempt), ...(!wasPooled && { 'ruche.volume.snapshots': '1h' }) };
      const phase = await killDuring(() => deploy(labels), remaining);
      await tryRuche('stack wait shop');
      expect(await checksums()).toBe(original);
      if (phase === 'complete') expect(await isPooled()).toBe(!wasPooled);
    }
  });

  test('restores both volumes or neither if its daemon is killed in each phase of a restore', LONG, async () => {
    await deploy({ 'ruche.volume.snapshots': '1h' });
    await ruche('stack wait shop');
    const [snapshot]: BackupSnapshot[] = JSON.parse(await ruche('volume snapshot create shop_app --json'));
    const remaining = new Set(PHASES);
    let phase = '';
    for (let attempt = 1; remaining.size > 0 || phase !== 'complete'; attempt++) {
      expect(attempt, `phases without a kill: ${[...remaining]}`).toBeLessThanOrEqual(MAX_OPERATIONS);
      await inside(`echo attempt ${attempt} | tee -a /data/db /log/entries`);
      const changed = await checksums();
      phase = await killDuring(() => tryRuche(`volume restore shop_app --at ${snapshot?.Time} --yes`), remaining);
      expect(await checksums()).toBe(phase === 'complete' ? original : changed);
    }
    await expect.poll(() => volumesWith('staged'), { timeout: OPERATION_TIMEOUT_MS }).toEqual([]);
  });

  test(
    'deletes only unheld snapshots that free space when its pool and disk are full, and recovers',
    LONG,
    async () => {
      await inside('head -c 50000000 /dev/urandom > /data/report');
      const withReport: BackupSnapshot[] = JSON.parse(await ruche('volume snapshot create shop_app --json'));
      const [large, small] = ['shop_data', 'shop_log'].map(
        (name) => withReport.find(({ Volume }) => Volume === name)?.ID,
      );
      await inside('rm /data/report');

      const releasedAt = new Date().toISOString();
      // A new image that has been ready with the data is not rolled back, so the stack stays in the state `failed`.
      await importImages({ socket: swarm.socketOf('node1') }, { 'app:2': ['ENV V=2'] });
      const script = `echo migrated | tee /data/db /log/entries; ${SERVE}`;
      await deploy({ 'ruche.volume.snapshots': '1h' }, { image: 'app:2', script, monitor: '10m' });
      await expect.poll(() => inside('cat /log/entries'), { timeout: OPERATION_TIMEOUT_MS }).toBe('migrated');
      await inside('touch /tmp/crash');
      await expect(ruche('stack wait shop')).rejects.toThrow();
      const ofRelease = (await history()).filter(({ Time, Local }) => Time > releasedAt && Local?.Reason === 'release');
      const needed = ofRelease.filter(({ Time }) => Time === ofRelease[0]?.Time).map(({ ID }) => ID);
      expect([needed.length, ofRelease.length]).toEqual([2, 4]);

      // A container needs a little space on the host for `exec`, so the last of it goes afterward.
      const fillHost = async (name: string, leftBytes: number) => {
        const { freeBytes } = await measureDisk(state);
        await run('fallocate', ['--length', String(freeBytes - leftBytes), join(state, name)]);
      };
      const ids = async () => (await history()).map(({ ID }) => ID);
      expect(await ids()).toContain(large);
      await runningTask('shop_app');
      await fillHost('filler', 8 * 1024 ** 2);
      await inside(
        'n=0; for size in 256M 16M 1M; do while fallocate -l $size /data/filler$((n += 1)); do :; done; done',
      );
      await fillHost('rest', 0);
      await expect.poll(ids, STATUS_POLL).not.toContain(large);
      await expect.poll(currentProblems, STATUS_POLL).toContain('nearly full');
      // Only snapshots still have the original database, so the pool would delete them too, if not for the release's hold.
      expect(await ids()).toEqual(expect.arrayContaining([...needed, small]));

      for (const name of ['filler', 'rest']) rmSync(join(state, name), { force: true });
      expect(await inside('rm /data/filler*; cat /data/db')).toBe('migrated');
      await expect.poll(currentProblems, STATUS_POLL).not.toMatch(/volume pool|disk/);
      expect(await status()).toMatch(EARLY_DELETION);
      await ruche('stack rollback shop --data --yes');
      expect(await checksums()).toBe(original);
    },
  );

  test('waits for a restore or a reset after it has lost its pool', { ...LONG, ...requiresRestic }, async () => {
    const [repository, password] = [join(root, 'repository'), join(root, 'password')];
    writeFileSync(password, 'correct horse battery');
    await createFastRepository(repository, password);
    await ruche(`backup repository set ${repository} --password-file ${password}`);
    await ruche('backup now shop_app');
    const beforeLoss = new Date().toISOString();

    await losePool();
    await ruche('volume restore shop_app --snapshot latest --yes');
    expect(await checksums()).toBe(original);
    expect(await isPooled()).toBe(true);

    await losePool();
    for (const volume of ['shop_data', 'shop_log']) await ruche(`volume reset ${volume} --yes`);
    expect(await inside('find /data /log -mindepth 1')).toBe('');
    expect(await isPooled()).toBe(true);
    await ruche('volume snapshot create shop_app');
    await expect.poll(currentProblems, STATUS_POLL).not.toMatch(/pool|missing/);

    // The backups from before and after the reset have the same names, and a time tells them apart.
    await ruche('backup now shop_app');
    await ruche(`volume restore shop_app --at ${beforeLoss} --yes`);
    expect(await checksums()).toBe(original);
  });
});
