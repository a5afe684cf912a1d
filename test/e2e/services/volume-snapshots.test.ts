// A service with a named volume and a project directory in the pool. The tests build on each other.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labelRegistry } from '../../../src/model/index.ts';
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

describe('volumes with snapshots', skipUnless(LABEL in labelRegistry, `${LABEL} is not accepted yet`), () => {
  let swarm: LabSwarm;
  let root: string;
  const { ruche, runningTask } = commandsOn(() => swarm.socketOf('node1'));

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
    writeFileSync(file, JSON.stringify({ services: { app }, volumes: { data: {} } }));
    writeFileSync(join(root, 'shop/site/page'), `${page}\n`);
    for (const command of ['init', 'add']) await succeed('git', ['-C', join(root, 'shop'), command, '.']);
    return await ruche(`deploy --yes --pull never -f ${file}`);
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
    await deploy('v2', { [LABEL]: '24h' }, '/anonymous');
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
    expect(await inside('stat -f -c %t /anonymous')).toEqual([BTRFS]);
  });

  test('a move puts the data into the pool of its target', async () => {
    const { node } = await runningTask('shop_app');
    await ruche(`volume move shop_app ${node === 'node1' ? 'node2' : 'node1'} --yes`);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('a backup is restored into the pool', requiresRestic, async () => {
    const [repository, password] = [join(root, 'repository'), join(root, 'password')];
    writeFileSync(password, 'correct horse battery');
    await createFastRepository(repository, password);
    await ruche(`backup repository set ${repository} --password-file ${password}`);
    await ruche('backup now');
    await inside('rm /data/note /site/upload');
    await ruche('volume restore shop_app --snapshot latest --yes');
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('an export is imported into the pool', async () => {
    const archive = join(root, 'data.tar');
    await ruche(`volume export shop_data ${archive} --yes`);
    await inside('echo changed > /data/note');
    await ruche(`volume import shop_data ${archive} --yes`);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('the data stays in use while the daemon restarts', async () => {
    const { node } = await runningTask('shop_app');
    await swarm.kill(node);
    await swarm.start(node);
    expect(await observe()).toEqual(['note', 'upload', 'v2', BTRFS, BTRFS]);
  });

  test('a deployment that removes the label converts the data back', async () => {
    await deploy('v3', {}, '/anonymous');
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
