// The tests follow the data of one cluster through its losses, so they run in order.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdtemp, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { BackupStatus } from '../../../src/contract/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import { commandsOn, recoveryScripts, requiresRestic } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';

const TIMEOUT_MS = 600_000;
const LAB = `rehearsal-${process.pid}`;
const DUMP = {
  'ruche.backup.dump-only': 'true',
  'ruche.backup.command': 'cat /data/table',
  'ruche.backup.restore-command': 'cat > /data/table',
};

describe('recovery from backups', { ...requiresRestic, timeout: TIMEOUT_MS }, () => {
  let swarm: LabSwarm;
  let directory: string;
  let repositoryFiles: string;
  const { ruche, tryRuche, docker, snapshots } = commandsOn(() => swarm.socketOf('node1'));
  const inTask = (service: string, script: string) => ruche(`exec -n ${service} sh -c`, [script]);
  const status = async () => (await tryRuche('status')).stdout;
  const source = () => `${directory}/repository --password-file ${directory}/password`;
  const restore = () => `cluster restore ${source()} --lab ${LAB} --yes`;
  const listRepository = () => succeed('find', [join(directory, 'repository'), '-printf', '%p %T@\n']);

  function runGuide(heading: string, options = '') {
    const script = recoveryScripts(heading)
      .join('\n')
      .replace(/s3:.* secret/, source())
      // A lab's hosts have no SSH.
      .replace(/ root@\S+/, '')
      .replaceAll('--lab rehearsal', `--lab ${LAB}`);
    const env = { DOCKER_HOST: `unix://${swarm.socketOf('node1')}` };
    return succeed('sh', ['-ec', `${script} ${options}`], { env, timeoutMs: TIMEOUT_MS });
  }

  async function deploy(stack: string, labels: object): Promise<void> {
    const db = {
      image: 'busybox',
      command: 'sleep 1d',
      stop_signal: 'SIGKILL',
      environment: ['DB_PASSWORD'],
      volumes: ['data:/data'],
      deploy: { labels },
    };
    await writeFile(
      join(directory, 'compose.yaml'),
      JSON.stringify({ services: { db: withShortMonitor(db) }, volumes: { data: {} } }),
    );
    await ruche(`deploy --yes --pull never --name ${stack} -f ${directory}/compose.yaml`);
    await inTask(`${stack}_db`, `echo ${stack} > /data/table`);
  }

  /** Overwrites the first piece of a snapshot's file. */
  async function damage(repository: string, snapshot: string): Promise<void> {
    const restic = (...args: string[]) =>
      succeed('restic', [
        `--repo=${repository}`,
        `--password-file=${directory}/password`,
        '--no-lock',
        '--no-cache',
        '--quiet',
        ...args,
      ]);
    const { tree } = JSON.parse(await restic('cat', 'snapshot', snapshot));
    const [blob] = JSON.parse(await restic('cat', 'blob', tree)).nodes[0].content;
    const [, pack = ''] = /belongs to pack (\w+)/.exec(await restic('find', '--show-pack-id', '--blob', blob)) ?? [];
    const file = join(repository, 'data', pack.slice(0, 2), pack);
    await writeFile(file, Buffer.alloc((await stat(file)).size));
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-recovery-'));
    await writeFile(join(directory, 'password'), 'sesame');
    await createFastRepository(join(directory, 'repository'), join(directory, 'password'));
    swarm = await LabSwarm.up('recovery', { managers: 3, workers: 0 });
    await ruche('backup repository set', source());
    await ruche('-p shop env set --generate DB_PASSWORD');
    await deploy('shop', { ...DUMP, 'ruche.volume.nodes': 'node2' });
    await deploy('blog', { 'ruche.volume.nodes': 'node2' });
    await ruche('backup now');
  }, TIMEOUT_MS);
  afterAll(async () => {
    await swarm?.down();
    await tryRuche(`lab down --lab ${LAB}`);
    await rm(directory, { recursive: true, force: true });
  });

  test('replaces a lost manager with the command that the status names', async () => {
    await expect(runGuide('Replace one node')).rejects.toThrow('node2 is not down');
    await swarm.kill('node2');
    await waitFor('the status has advice', async () => (await status()).includes('ruche node replace node2'));
    expect(await runGuide('Replace one node')).toContain('ruche node add --role manager USER@HOST');
    for (const stack of ['shop', 'blog']) expect(await inTask(`${stack}_db`, 'cat /data/table')).toBe(stack);
    expect(await docker('node ls --format {{.Hostname}}')).toBe('node1\nnode3');
  });

  test('saves the state after a deployment, and lists the data that has no backup', async () => {
    await inTask('blog_db', 'echo newer > /data/table');
    await ruche('backup now blog_db');
    await writeFile(join(directory, 'url'), 'http://127.0.0.1:1/hook');
    await ruche(`notify create ops --url-file ${directory}/url`);
    await docker('swarm update --autolock');
    await deploy('wiki', {});
    const deployedAt = Date.parse(JSON.parse(await ruche('stack history wiki --json')).History.at(-1).EndedAt);
    const isSaved = async () => {
      const statuses: BackupStatus[] = JSON.parse(await ruche('backup ls --json'));
      return statuses.some(
        ({ Name, SucceededAt = '' }) => Name === 'the cluster state' && Date.parse(SucceededAt) >= deployedAt,
      );
    };
    await expect.poll(isSaved, { timeout: 180_000, interval: 5_000 }).toBe(true);
    expect(await ruche('backup ls')).toMatch(/wiki_data +node\d +no backup +wiki_db has no label/);
  });

  test('changes nothing for a plan, a wrong password or a damaged state', async () => {
    const all: BackupSnapshot[] = JSON.parse(await ruche('volume snapshot ls --json'));
    expect(all.filter(({ Kind }) => Kind === 'image')).toHaveLength(1);
    await swarm.down();
    await cp(join(directory, 'repository'), join(directory, 'damaged'), { recursive: true });
    await damage(join(directory, 'damaged'), all.findLast(({ Kind }) => Kind === 'cluster')?.ID ?? '');
    await damage(join(directory, 'repository'), all.findLast(({ Volume }) => Volume === 'blog_data')?.ID ?? '');
    repositoryFiles = await listRepository();

    const plan = await runGuide('Rehearse', '--dry-run');
    swarm = await LabSwarm.attach(LAB);
    expect(plan).toMatch(/wiki_data of node\d +no backup/);
    await expect(ruche(restore(), `--password-file ${directory}/url`)).rejects.toThrow(
      'wrong password for the backup repository',
    );
    const fromDamaged = restore().replace('/repository', '/damaged');
    const { stderr } = await tryRuche(fromDamaged);
    expect(stderr).toContain('of the cluster state is damaged');
    expect(await ruche(fromDamaged, '--dry-run', /--before \S+/.exec(stderr)?.[0] ?? '')).toContain('shop_data');
    expect(await docker('info --format {{.Swarm.LocalNodeState}}')).toBe('inactive');
  });

  test('continues after an interruption, and starts no stack while the disks are full', async () => {
    const disks = swarm.hosts.map((name) => join(hostPaths(swarm.lab, { name }).state, 'engine/volumes'));
    for (const disk of disks)
      await succeed('sh', ['-c', 'mount -t tmpfs -o size=1m tmpfs "$0" && fallocate -l 1MiB "$0/filler"', disk]);
    const child = spawn(process.execPath, ['dist/ruche.mjs', ...restore().split(' ')], {
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    child.stderr.on('data', (chunk) => String(chunk).includes('restoring the image') && child.kill('SIGKILL'));
    expect(await once(child, 'exit')).toEqual([null, 'SIGKILL']);
    expect(await status()).toContain('the cluster is being restored');

    const result = await tryRuche(restore());
    for (const disk of disks) await succeed('mount', ['-o', 'remount,size=20g', disk]);
    expect(result).toMatchObject({
      status: 1,
      stderr: expect.stringMatching(/shop_data is not restored: .*(space|full)/),
    });
    expect(await docker('service ls --format {{.Replicas}}')).toBe('0/1\n0/1\n0/1');
  });

  test('starts each stack when its data is back or given up', async () => {
    const { stderr } = await tryRuche(restore());
    expect(stderr).toMatch(/blog_data is not restored: .*is damaged/);
    expect(stderr).toContain('ruche volume reset wiki_data');
    expect(await inTask('shop_db', 'cat /data/table')).toBe('shop');
    expect(await docker('service ls --format {{.Name}}={{.Replicas}}')).toBe('blog_db=0/1\nshop_db=1/1\nwiki_db=0/1');

    const [older] = await snapshots('blog_data');
    await ruche(`volume restore blog_data --snapshot ${older?.ID} --node node2 --yes`);
    await ruche('volume reset wiki_data --yes');
    expect(await ruche(restore())).toContain('all services are running');
    expect(await inTask('blog_db', 'cat /data/table')).toBe('blog');
    expect(await inTask('wiki_db', 'ls /data')).toBe('');
  });

  test('brings the variables back', async () => {
    const Value = await inTask('shop_db', 'echo $DB_PASSWORD');
    expect(Value).toHaveLength(64);
    const variables = JSON.parse(await ruche('env ls -p shop --show-values --json'));
    expect(variables).toMatchObject([{ Name: 'DB_PASSWORD', State: 'deployed', Value }]);
  });

  test('a task of a rehearsal cannot connect to another machine', async () => {
    const manager = await docker('info --format {{.Swarm.NodeAddr}}');
    // This task runs on the worker, which is connected to that port itself.
    expect(await inTask('blog_db', `nc -w 5 ${manager} 2377 < /dev/null 2>&1 || true`)).toContain('refused');
  });

  test('a rehearsal has no notifications, and never writes to the repository', async () => {
    expect(await ruche('notify ls --quiet')).toBe('');
    for (const command of ['backup now', 'backup verify'])
      await expect(ruche(command)).rejects.toThrow('only reads the backup repository');
    await expect(ruche(restore(), '--no-rehearsal')).rejects.toThrow('with other options');
    expect(await listRepository()).toBe(repositoryFiles);
  });
});
