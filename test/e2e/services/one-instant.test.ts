// Two services keep writing in lockstep, so any two copies of their volumes show whether they are from one instant.
// The tests build on each other.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { commandsOn, hasRestic, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

// The application appends a number to its file, and waits until the database has appended it too. Each service saves the
// file that it has found at its start. Compose turns `$$` into `$`.
const START = 'touch /data/numbers; cp /data/numbers /tmp/found';
const APP = `${START}; n=$$(tail -n 1 /data/numbers)
while :; do
  n=$$((n+1)); echo $$n >> /data/numbers
  until [ "$$(echo $$n | nc -w 2 db 9000)" = ok ]; do sleep 0.1; done
  sleep 0.05
done`;
const DB = `${START}; nc -ll -p 9000 -e sh -c 'read n && echo $$n >> /data/numbers && echo ok'`;
const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 1_000 };
const LAB = `instant-${process.pid}`;

const lastNumber = (text: string) => Number(text.trim().split('\n').at(-1));

describe('the volumes of a group', hasRestic ? requiresBtrfs : requiresRestic, () => {
  let swarm: LabSwarm;
  let root: string;
  let deployedAt: number;
  const { ruche, tryRuche } = commandsOn(() => swarm.socketOf('node1'));
  const repository = () => `${root}/repository --password-file ${root}/password`;

  function deploy(protection: object, RELEASE = '1', extra: object = {}): Promise<string> {
    const service = (script: string, volume: string) => ({
      image: 'busybox',
      command: ['sh', '-c', script],
      environment: { RELEASE },
      stop_signal: 'SIGKILL',
      volumes: [`${volume}:/data`],
      deploy: { update_config: { monitor: SHORT_WAITS.monitor } },
    });
    const services = { app: service(APP, 'files'), db: service(DB, 'rows'), ...extra };
    const file = join(root, 'compose.yaml');
    writeFileSync(
      file,
      JSON.stringify({
        name: 'shop',
        'x-ruche': protection,
        services,
        volumes: { files: {}, rows: {}, own: {}, cache: {} },
      }),
    );
    return ruche(`deploy --yes --pull never -f ${file}`);
  }

  /** Returns the newest snapshots that match and have the same time, if there are two. */
  async function newest(matches: (snapshot: BackupSnapshot) => boolean): Promise<BackupSnapshot[]> {
    const all: BackupSnapshot[] = JSON.parse(await ruche('volume snapshot ls --json'));
    const matching = all.filter((snapshot) => snapshot.Kind === 'files' && matches(snapshot));
    const pair = matching.filter(({ Time }) => Time === matching.at(-1)?.Time);
    return pair.length === 2 ? pair : [];
  }

  const isBackup = ({ Local }: BackupSnapshot) => Local === undefined;

  /** Returns the last numbers of the application and the database, which differ by at most one at any instant. */
  async function expectOneInstant(snapshots: readonly BackupSnapshot[]): Promise<number[]> {
    const sorted = snapshots.toSorted((a, b) => a.Path.localeCompare(b.Path));
    expect(sorted.map(({ Volume }) => Volume)).toEqual(['shop_files', 'shop_rows']);
    const numbers = await Array.fromAsync(sorted, async ({ ID }) => {
      const directory = mkdtempSync(join(root, 'export-'));
      await ruche(`volume restore --snapshot ${ID} --output ${directory}/data.tar`);
      await succeed('tar', ['-C', directory, '-xf', `${directory}/data.tar`]);
      return lastNumber(readFileSync(join(directory, 'numbers'), 'utf8'));
    });
    const [files = 0, rows = 0] = numbers;
    expect(rows).toBeGreaterThan(0);
    expect(files - rows).toBeOneOf([0, 1]);
    return numbers;
  }

  const foundAtStart = () =>
    Array.fromAsync(['app', 'db'], async (key) => lastNumber(await ruche(`exec shop_${key} cat /tmp/found`)));

  async function loseAllServers(): Promise<void> {
    await swarm.down();
    await labOk(['up', '--lab', LAB, '--no-swarm', '--managers', '1', '--workers', '0']);
    swarm = await LabSwarm.attach(LAB);
    await importBusybox({ socket: swarm.socketOf('node1') });
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-instant-'));
    swarm = await LabSwarm.up(LAB, { managers: 1, workers: 1, heartbeat: 'long' });
    writeFileSync(join(root, 'password'), 'correct horse battery');
    await createFastRepository(join(root, 'repository'), join(root, 'password'));
    await ruche(`backup repository set ${repository()}`);
    await deploy({ standby: '2s', backup: '* * * * *' });
    deployedAt = Date.now();
  });
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test.each([
    ['a service', 'shop_db'],
    ['a stack', 'shop'],
  ])('show one instant in a manual snapshot of %s', async (_kind, name) => {
    await expectOneInstant(JSON.parse(await ruche(`volume snapshot create ${name} --json`)));
  });

  test('show one instant in a scheduled backup, which runs once for the group', async () => {
    // An earlier backup can be from before the first write.
    const isOfRunningStack = (snapshot: BackupSnapshot) => isBackup(snapshot) && Date.parse(snapshot.Time) > deployedAt;
    await expect.poll(() => newest(isOfRunningStack), POLL).toHaveLength(2);
    await expectOneInstant(await newest(isOfRunningStack));
    const all: BackupSnapshot[] = JSON.parse(await ruche('volume snapshot ls shop_rows --json'));
    const minutes = all.filter(isBackup).map(({ Time }) => Time.slice(0, 16));
    expect(minutes).toEqual([...new Set(minutes)]);
  });

  test('show one instant in the snapshot of a release', async () => {
    await deploy({ standby: '2s', backup: '@yearly' }, '2');
    await expectOneInstant(await newest(({ Local }) => Local?.Reason === 'release'));
  });

  test('show one instant on the standby', async () => {
    // The next sync would replace the copy while it is read.
    await deploy({ standby: '1h', backup: '@yearly' }, '2');
    const isStandbyCopy = ({ Local }: BackupSnapshot) => Local?.IsStandbyCopy === true;
    // A last sync may still be running, and its snapshots arrive one after another.
    const settledCopy = async () => {
      const before = await newest(isStandbyCopy);
      await sleep(3_000);
      const after = await newest(isStandbyCopy);
      return after.length > 0 && after[0]?.Time === before[0]?.Time ? after : undefined;
    };
    await expectOneInstant(await waitFor('the standby has a complete copy', settledCopy, OPERATION_TIMEOUT_MS));
  });

  test('have all their local snapshots at the same times, including the scheduled ones', async () => {
    const all: BackupSnapshot[] = JSON.parse(await ruche('volume snapshot ls --json'));
    const timesOf = (volume: string) =>
      all.filter(({ Volume, Local }) => Volume === volume && Local?.Reason === 'automatic').map(({ Time }) => Time);
    // The first volume can have had a snapshot before the other service started.
    const [files, rows] = [timesOf('shop_files'), timesOf('shop_rows')];
    const common = Math.min(files.length, rows.length);
    expect(common).toBeGreaterThan(0);
    expect(files.slice(-common)).toEqual(rows.slice(-common));
  });

  let saved: { readonly time: string; readonly numbers: number[] };

  test('are saved together on request, and restored together on another node', async () => {
    expect(await ruche('backup now shop_db')).toMatch(/Saved volume shop_rows.*Saved volume shop_files/s);
    expect((await ruche('backup now')).match(/Saved volume/g)).toHaveLength(2);
    const backup = await newest(isBackup);
    saved = { time: backup[0]?.Time ?? '', numbers: await expectOneInstant(backup) };

    const other = backup[0]?.Hostname === 'node1' ? 'node2' : 'node1';
    const ids = backup.map(({ ID }) => `--snapshot ${ID}`).join(' ');
    expect(await ruche(`volume restore ${ids} --node ${other} --yes`)).toContain(`shop_app.1, shop_db.1 to ${other}`);
    expect(await foundAtStart()).toEqual(saved.numbers);
  });

  test('get their replaced data back in one operation, by the command that a restore has printed', async () => {
    const ids = (await newest(isBackup)).map(({ ID }) => `--snapshot ${ID}`).join(' ');
    const [, undo = ''] = /To undo this, run: ruche (.*)/.exec(await ruche(`volume restore ${ids} --yes`)) ?? [];
    const refusal = await tryRuche('restore shop_files --from-trash --yes');
    const idsIn = (text: string) => new Set(text.match(/--snapshot \w+/g));
    expect([refusal.status, idsIn(refusal.stderr)]).toEqual([1, idsIn(undo)]);
    expect(await ruche(`${undo} --yes`)).toMatch(/Restored volumes (shop_files, shop_rows|shop_rows, shop_files)/);
  });

  test('are restored to one instant with the cluster', async () => {
    await loseAllServers();
    const { status, stdout, stderr } = await tryRuche(`cluster restore ${repository()} --lab ${LAB} --yes`);
    expect(status, stderr).toBe(0);
    expect(stdout + stderr).not.toContain('apart');
    expect(await foundAtStart()).toEqual(saved.numbers);
  });

  test('are restored in one step into a new deployment on a new cluster', async () => {
    await swarm.down();
    swarm = await LabSwarm.up(LAB, { managers: 1, workers: 0, heartbeat: 'long' });
    await deploy({ snapshots: '24h' });
    await ruche(`backup repository set ${repository()}`);
    const output = await ruche(`-p shop restore --at ${saved.time} --yes`);
    expect(output).toContain('Restored volumes shop_files, shop_rows');
    expect(output).not.toMatch(/apart|steps/);
    expect(await foundAtStart()).toEqual(saved.numbers);
  });

  test('show one instant beside a member with an ignored volume, whose name is that of the stack', async () => {
    const shop = {
      image: 'busybox',
      command: ['sleep', '9999'],
      stop_signal: 'SIGKILL',
      volumes: ['own:/data', 'cache:/cache'],
      deploy: { labels: { 'ruche.volume.ignore': '/cache' }, update_config: { monitor: SHORT_WAITS.monitor } },
    };
    await deploy({ snapshots: '24h' }, '1', { shop });
    expect((await ruche('backup now shop_app')).match(/Saved volume/g)).toHaveLength(4);
    const isOfCounters = ({ Service }: BackupSnapshot) => Service !== 'shop_shop';
    await expectOneInstant(await newest((snapshot) => isBackup(snapshot) && isOfCounters(snapshot)));
    expect(await ruche('-p shop volume restore shop --at 1s --dry-run')).toMatch(/shop_files.*shop_rows/s);
  });

  test.each([
    ['with', { snapshots: '24h' }],
    ['without', { snapshots: 'off' }],
  ])('have one archive of a shared volume %s snapshots, which each service restores', async (kind, protection) => {
    const service = (...volumes: string[]) => ({
      image: 'busybox',
      command: ['sh', '-c', 'touch /shared/file; sleep 9999'],
      stop_signal: 'SIGKILL',
      volumes,
      deploy: { update_config: { monitor: SHORT_WAITS.monitor } },
    });
    const services = { a: service('shared:/shared', 'first:/a'), b: service('shared:/shared', 'second:/b') };
    const volumes = { shared: {}, first: {}, second: {} };
    const file = join(root, 'shared.yaml');
    writeFileSync(file, JSON.stringify({ 'x-ruche': { backup: '@yearly', ...protection }, services, volumes }));
    await ruche(`deploy --yes --pull never --name ${kind} -f ${file}`);
    expect((await ruche(`backup now ${kind}_a`)).match(/Saved volume/g)).toHaveLength(3);
    const saved: BackupSnapshot[] = JSON.parse(await ruche(`volume snapshot ls ${kind}_shared --json`));
    expect(saved.filter(isBackup)).toHaveLength(1);
    for (const key of ['a', 'b']) {
      const output = await ruche(`volume restore ${kind}_${key} --snapshot latest --yes`);
      expect(/Restored volumes .*/.exec(output)?.[0]).toContain(`${kind}_shared`);
    }
  });
});
