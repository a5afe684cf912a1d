// A service with a named volume and a project directory in the pool. The tests build on each other.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { skipUnless } from '../../support/skip.ts';

const LABEL = 'ruche.volume.snapshots';
const BTRFS = '9123683e';

describe('volumes with snapshots', skipUnless(existsSync('/usr/bin/btrfs'), 'btrfs-progs is not installed'), () => {
  let swarm: LabSwarm;
  let root: string;
  /** A time at which the volumes had their first data. */
  let earlier: string;
  const { ruche, tryRuche, runningTask } = commandsOn(() => swarm.socketOf('node1'));

  async function inside(script: string): Promise<string[]> {
    const { node } = await runningTask('shop_app');
    const { docker } = commandsOn(() => swarm.socketOf(node));
    const container = await docker('ps -q --filter name=shop_app');
    return (await docker(`exec ${container} sh -ec`, [script])).split('\n');
  }
  const observe = () => inside('cat /data/note /site/upload /site/page; stat -f -c %t /data /site');

  async function deploy(page: string, labels: object, ...moreVolumes: string[]): Promise<string> {
    const { monitor } = SHORT_WAITS;
    const app = {
      image: 'busybox',
      command: ['sleep', '9999'],
      stop_signal: 'SIGKILL',
      volumes: ['data:/data', './site:/site', ...moreVolumes],
      deploy: { labels, update_config: { monitor }, rollback_config: { monitor } },
    };
    const file = join(root, 'shop/compose.yaml');
    writeFileSync(file, JSON.stringify({ services: { app }, volumes: { data: {}, cache: {} } }));
    writeFileSync(join(root, 'shop/site/page'), `${page}\n`);
    for (const command of ['init', 'add']) await succeed('git', ['-C', join(root, 'shop'), command, '.']);
    return await ruche(`deploy --yes --pull never -f ${file}`);
  }

  const list = async (name: string): Promise<BackupSnapshot[]> =>
    JSON.parse(await ruche(`volume snapshot ls ${name} --json`));

  async function exportedNote(volumeAndOptions: string): Promise<string> {
    const directory = join(mkdtempSync(join(root, 'export-')), 'files');
    await ruche(`volume export ${volumeAndOptions} ${directory}`);
    return readFileSync(join(directory, 'note'), 'utf8').trim();
  }

  async function useRepository(name: string): Promise<void> {
    const [repository, password] = [join(root, name), join(root, 'password')];
    writeFileSync(password, 'correct horse battery');
    await createFastRepository(repository, password);
    await ruche(`backup repository set ${repository} --password-file ${password}`);
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-snapshots-'));
    mkdirSync(join(root, 'shop/site'), { recursive: true });
    swarm = await LabSwarm.up('snapshots', { managers: 1, workers: 1, heartbeat: 'long' });
  });
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('a deployment that adds the label converts the data, and creates new volumes in the pool', async () => {
    await deploy('v1', {});
    await inside('echo note > /data/note; echo upload > /site/upload');
    expect(await deploy('v2', { [LABEL]: '24h' }, '/anonymous')).toMatch(/ruche volume rm --purge .*shop_data/);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
    expect(await inside('stat -f -c %t /anonymous')).toEqual([BTRFS]);
  });

  test('the history starts by itself', async () => {
    await expect
      .poll(() => list('shop_data'))
      .toContainEqual(expect.objectContaining({ Local: expect.objectContaining({ Reason: 'automatic' }) }));
  });

  test("a service goes back in time with the project's current files, and that can be undone", async () => {
    await deploy('old', { [LABEL]: '24h' }, '/anonymous');
    await ruche('volume snapshot create shop_app');
    earlier = new Date().toISOString();
    await deploy('v2', { [LABEL]: '24h' }, '/anonymous');
    await inside('echo later | tee /data/note /site/upload');
    await expect(ruche('volume restore shop_app --at 1h --yes')).rejects.toThrow('there is no snapshot');
    const output = await ruche(`volume restore shop_app --at ${earlier} --yes`);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
    const [, undo] = /To undo this, run: ruche (.*)/.exec(output) ?? [];
    await ruche(`${undo} --yes`);
    expect(await observe()).toEqual(['later', 'later', 'v2', BTRFS, BTRFS]);
  });

  test('a snapshot is exported, and restored into another volume or stack', async () => {
    expect(await exportedNote(`shop_data --at ${earlier}`)).toBe('note');
    await ruche(`volume restore shop_data --at ${earlier} --as shop_copy`);
    await ruche(`volume restore shop_app --at ${earlier} --to-stack staging`);
    expect(await Array.fromAsync(['shop_copy', 'staging_data', 'shop_data'], exportedNote)).toEqual([
      'note',
      'note',
      'later',
    ]);
    expect(JSON.parse(await ruche('volume inspect staging_data'))).toMatchObject([{ Stack: 'staging' }]);
    const copies: Array<{ Name: string }> = JSON.parse(await ruche('volume inspect'));
    await ruche(
      'volume rm --yes shop_copy',
      copies.map(({ Name }) => Name).filter((name) => name.startsWith('staging_')),
    );
  });

  test('a move puts the data into the pool of its target, and the history on the old node stays usable', async () => {
    const { node } = await runningTask('shop_app');
    await ruche(`volume move shop_app ${node === 'node1' ? 'node2' : 'node1'} --yes`);
    expect(await observe()).toEqual(['later', 'later', 'v2', BTRFS, BTRFS]);
    await ruche(`volume restore shop_app --at ${earlier} --yes`);
    expect((await runningTask('shop_app')).node).not.toBe(node);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('a backup reads only changed data, and is restored into the pool', requiresRestic, async () => {
    await useRepository('repository');
    const countSaved = async () => (await list('shop_data')).filter(({ Local }) => Local === undefined).length;
    await inside('echo draft > /data/note');
    await ruche('backup now shop_app');
    await ruche('backup now shop_app');
    expect(await countSaved()).toBe(1);
    await inside('echo note > /data/note');
    await ruche('backup now');
    expect(await countSaved()).toBe(2);
    await inside('rm /data/note /site/upload');
    await ruche('volume restore shop_app --snapshot latest --yes');
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('a btrfs subvolume stops the snapshots, but no backup or export', requiresRestic, async () => {
    // The default seccomp filter keeps the container from creating one.
    const { node } = await runningTask('shop_app');
    const { docker } = commandsOn(() => swarm.socketOf(node));
    const volume = await docker('volume inspect --format {{.Mountpoint}} shop_data');
    await succeed('env', [...swarm.nsenterPrefix(node), 'btrfs', 'subvolume', 'create', join(volume, 'nested')]);
    await inside('echo inner > /data/nested/file');
    await expect(ruche('volume snapshot create shop_app')).rejects.toThrow('subvolume at "nested" in shop_data');

    const directory = join(root, 'nested-export');
    await ruche(`volume export shop_data ${directory} --yes`);
    expect(readFileSync(join(directory, 'nested/file'), 'utf8')).toBe('inner\n');
    await ruche('backup now shop_app');
    await inside('rm -r /data/nested');
    await ruche('volume restore shop_app --snapshot latest --yes');
    expect(await inside('cat /data/nested/file')).toEqual(['inner']);
    await ruche('volume snapshot create shop_app');
  });

  test('a backup saves everything but a path that is too long, and the status names that', requiresRestic, async () => {
    // No path in these commands is too long, because the tree grows at its top.
    const name = 'd'.repeat(250);
    await inside(`cd /data; mkdir deep; for i in $(seq 17); do mkdir top; mv deep top/${name}; mv top deep; done`);
    await inside('echo saved > /data/deep/file');
    await ruche('backup now shop_app');
    const status = async () => (await tryRuche('status')).stdout;
    expect(await status()).toMatch(/the backup of shop_app lacks the paths .* starts with \.\/deep\/d+/);

    const unwind = `cd /data; while mv deep/${name} top; do rm -r deep; mv top deep; done 2>/dev/null; rm -r deep`;
    await inside(unwind);
    await ruche('volume restore shop_app --snapshot latest --yes');
    expect(await inside('cat /data/deep/file')).toEqual(['saved']);
    await inside(unwind);
    await ruche('backup now shop_app');
    expect(await status()).not.toContain('lacks the paths');
  });

  test('an export is imported into the pool', async () => {
    const archive = join(root, 'data.tar');
    await ruche(`volume export shop_data ${archive} --yes`);
    await inside('echo changed > /data/note');
    await ruche(`volume import shop_data ${archive} --yes`);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('the data and its history stay while the daemon restarts', async () => {
    const { node } = await runningTask('shop_app');
    await swarm.kill(node);
    await swarm.start(node);
    await expect
      .poll(() => list('shop_data'))
      .toContainEqual(
        expect.objectContaining({ Hostname: node, Local: expect.objectContaining({ Reason: 'before-restore' }) }),
      );
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('a backup also has an ignored volume, and a dump is loaded into the pool', requiresRestic, async () => {
    // The cluster restore below must not find these backups.
    await useRepository('other-repository');
    const labels = {
      [LABEL]: '24h',
      'ruche.volume.ignore': '/cache',
      'ruche.backup.command': 'cat /data/note',
      'ruche.backup.restore-command': 'cat > /data/note',
    };
    await deploy('v2', labels, '/anonymous', 'cache:/cache');
    expect(await ruche('backup now shop_app --files')).toMatch(/Saved volume shop_cache.*Saved volume shop_data/s);
    const [, dump] = /output from \S+ as snapshot (\w+)/.exec(await ruche('backup now shop_app')) ?? [];
    await inside('echo changed > /data/note');
    await ruche(`volume restore --snapshot ${dump} --volume shop_data --yes`);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('a deployment that turns the label off converts the data back', async () => {
    await deploy('v3', { [LABEL]: 'off' }, '/anonymous');
    const plain = expect.not.stringContaining(BTRFS);
    expect(await observe()).toEqual(['note', 'upload', 'v3', plain, plain]);
  });

  test('a cluster restore creates a pool on a new node', requiresRestic, async () => {
    await swarm.down();
    await labOk(['up', '--lab', 'snapshots', '--no-swarm', '--managers', '1', '--workers', '0']);
    swarm = await LabSwarm.attach('snapshots');
    await importBusybox({ socket: swarm.socketOf('node1') });
    await ruche(`cluster restore ${root}/repository --password-file ${root}/password --lab snapshots --yes`);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });
});
