// Two services write the same marks to their volumes. The tests build on each other.
import { cp, mkdir, mkdtemp, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { BackupStatus } from '../../../src/contract/index.ts';
import type { BackupSnapshot } from '../../../src/model/index.ts';
import type { ResticSnapshot } from '../../../src/volumes/backups/snapshot-tags.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { encodeStream, type StreamCommand } from '../../support/btrfs-stream.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';

const LAB = 'continuous';
const WAIT_MS = 180_000;
const POLL = { timeout: WAIT_MS, interval: 1_000 };

describe('a continuous backup', { ...requiresRestic, ...requiresBtrfs, timeout: 400_000 }, () => {
  let swarm: LabSwarm;
  let root: string;
  const { ruche, tryRuche, snapshots, runningTask } = commandsOn(() => swarm.socketOf('node1'));
  const repository = (name = 'repository') => `${root}/${name} --password-file ${root}/password`;
  const resticEnvironment = (name = 'repository') => ({
    RESTIC_REPOSITORY: join(root, name),
    RESTIC_PASSWORD_FILE: join(root, 'password'),
    RESTIC_CACHE_DIR: join(root, 'cache'),
  });
  const restic = (...args: string[]) => succeed('restic', ['--quiet', ...args], { env: resticEnvironment() });
  const links = async (): Promise<ResticSnapshot[]> =>
    JSON.parse(await restic('snapshots', '--json', '--no-lock', '--tag=kind=chain'));
  const linkOf = async ({ Time }: BackupSnapshot) =>
    (await links()).find(({ time }) => Date.parse(time) === Date.parse(Time)) ?? expect.unreachable();
  const tagOf = ({ tags = [] }: ResticSnapshot, name: string) => new URLSearchParams(tags.join('&')).get(name) ?? '';
  const states = async () => (await snapshots('shop_rows')).filter(({ Chain }) => Chain !== undefined);
  const marks = () => Array.fromAsync(['app', 'db'], (key) => ruche(`exec -n shop_${key} cat /data/mark`));
  const backupOfDb = async () =>
    (JSON.parse(await ruche('backup ls --json')) as BackupStatus[]).find(({ Name }) => Name === 'shop_db');

  async function deploy(protection: object): Promise<string> {
    const service = (volume: string) => ({
      image: 'busybox',
      command: 'sleep 1d',
      stop_signal: 'SIGKILL',
      volumes: [`${volume}:/data`],
      deploy: { update_config: { monitor: SHORT_WAITS.monitor } },
    });
    const services = { app: service('files'), db: service('rows') };
    const project = { name: 'shop', 'x-ruche': protection, services, volumes: { files: {}, rows: {} } };
    await writeFile(join(root, 'compose.yaml'), JSON.stringify(project));
    return await ruche(`deploy --yes --pull never -f ${root}/compose.yaml`);
  }

  async function write(mark: string): Promise<void> {
    const script = `echo ${mark} > /data/mark; [ -e /data/big ] || head -c 3000000 /dev/urandom > /data/big; cp /data/big /data/${mark}`;
    for (const key of ['app', 'db']) await ruche(`exec -n shop_${key} sh -c`, [script]);
  }

  /** Waits until the repository has all earlier writes, and returns the state with them. */
  async function saved(): Promise<BackupSnapshot> {
    const since = Date.now();
    await waitFor(
      'the writes are saved',
      async () => Date.parse((await backupOfDb())?.SavedUntil ?? '') > since,
      WAIT_MS,
    );
    return (await states()).at(-1) ?? expect.unreachable();
  }

  async function save(mark: string): Promise<BackupSnapshot> {
    await write(mark);
    return await saved();
  }

  async function exportedMark({ ID }: BackupSnapshot): Promise<string> {
    const file = join(await mkdtemp(join(root, 'export-')), 'data.tar');
    await ruche(`volume restore --snapshot ${ID} --output ${file}`);
    return await succeed('tar', ['-xOf', file, './mark']);
  }

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-continuous-'));
    swarm = await LabSwarm.up(LAB, { managers: 1, workers: 1, heartbeat: 'long' });
    await writeFile(join(root, 'password'), 'correct horse battery');
    await createFastRepository(join(root, 'repository'), join(root, 'password'));
    await ruche(`backup repository set ${repository()}`);
  }, 300_000);
  afterAll(async () => {
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  });

  let first: BackupSnapshot;
  let second: BackupSnapshot;

  test('needs snapshots, and an interval from 10 seconds to an hour', async () => {
    await expect(deploy({ backup: '9s' })).rejects.toThrow('a duration from 10s to 1h');
    await expect(deploy({ backup: '1m', snapshots: 'off' })).rejects.toThrow('needs snapshots');
  });

  test('saves each interval with changes, shows its age, and uploads nothing while idle', async () => {
    await deploy({ backup: '10s', standby: '2s' });
    first = await save('first');
    second = await save('second');
    expect([await exportedMark(first), await exportedMark(second)]).toEqual(['first', 'second']);
    expect((await tryRuche('status')).stdout).toMatch(
      /Backups: losing all servers now would lose the last \d+ s.*shop_db +10s/s,
    );
    expect(await ruche('backup ls')).toMatch(/shop_db +shop_rows +10s +complete/);
    expect((await tryRuche('what-if --lose node1 --lose node2')).stdout).toMatch(
      /its backup lacks the writes of the last \d+ s/,
    );

    // Reading a file can update its access time once.
    await saved();
    const before = await links();
    await saved();
    await saved();
    expect(await links()).toEqual(before);
  });

  test('can be restored with only restic and btrfs, as the reference says', async () => {
    const page = await readFile('docs/reference/continuous-backups.md', 'utf8');
    const [, script = expect.unreachable()] = /## Restore without Ruche.*?```sh\n(.*?)```/s.exec(page) ?? [];
    const [image, directory] = [join(root, 'spare.img'), join(root, 'spare')];
    await mkdir(directory);
    await succeed('truncate', ['-s', '256M', image]);
    await succeed('mkfs.btrfs', ['-q', image]);
    const env = { ...resticEnvironment(), STATE: tagOf(await linkOf(second), 'state') };
    const inSpare = `mount -o loop ${image} ${directory}; cd ${directory}\n${script}\ncat shop_files/mark shop_rows/mark`;
    expect(await succeed('unshare', ['--mount', 'sh', '-ec', inSpare], { env })).toBe('second\nsecond');
  });

  test('is restored beside a standby that has the same snapshots, and continues on the new node', async () => {
    const other = (await runningTask('shop_db')).node === 'node1' ? 'node2' : 'node1';
    const ofInstant = (await snapshots('shop_files')).find(({ Chain, Time }) => Chain && Time === first.Time);
    await ruche(`volume restore --snapshot ${first.ID} --snapshot ${ofInstant?.ID} --node ${other} --yes`);
    expect(await marks()).toEqual(['first', 'first']);
    const next = await save('restored');
    expect([next.Hostname, await exportedMark(next)]).toEqual([other, 'restored']);
  });

  test('continues after a move, and after a restart of the leader', async () => {
    const { node } = await runningTask('shop_db');
    await ruche(`volume move shop_db ${node === 'node1' ? 'node2' : 'node1'} --yes`);
    await save('moved');
    await swarm.kill('node1');
    await labOk(['start', '--lab', LAB, 'node1']);
    await expect.poll(() => marks().catch(() => []), POLL).toEqual(['moved', 'moved']);
    const next = await save('restarted');
    expect(await exportedMark(next)).toBe('restarted');
    expect((await linkOf(next)).paths).toEqual(['/changes.btrfs']);
  });

  test('makes the cluster degraded during an outage of the storage, and continues its chain afterward', async () => {
    await rename(join(root, 'repository'), join(root, 'away'));
    await write('outage');
    const status = async () => (await tryRuche('status')).stdout;
    await expect.poll(status, POLL).toMatch(/degraded.*the backup of shop_db is overdue: it lacks the writes since/s);
    await rename(join(root, 'away'), join(root, 'repository'));
    const next = await saved();
    expect(await exportedMark(next)).toBe('outage');
    expect((await linkOf(next)).paths).toEqual(['/changes.btrfs']);
  });

  test.each<[string, (outside: string) => StreamCommand[]]>([
    [
      'writes through a link',
      (outside) => [
        ['mkdir', { path: 'data', ino: 257 }],
        ['symlink', { path: 'out', ino: 258, pathLink: outside }],
        ['mkfile', { path: 'out/forged', ino: 259 }],
      ],
    ],
    ['makes its data a link', (outside) => [['symlink', { path: 'data', ino: 257, pathLink: outside }]]],
    ['climbs out', (outside) => [['mkfile', { path: `${'../'.repeat(12)}${outside}/forged`, ino: 257 }]]],
  ])('refuses a forged stream that %s', async (_kind, commandsFor) => {
    const outside = await mkdtemp(join(root, 'outside-'));
    const full = (await links()).findLast(({ paths }) => paths[0] === '/full.btrfs') ?? expect.unreachable();
    const streams = [0, 1].map((index) => {
      const start = { path: tagOf(full, `subvolume.${index}`), uuid: Buffer.alloc(16, 1), ctransid: 1 };
      return encodeStream([['subvol', start], ...commandsFor(outside), ['end', {}]]);
    });
    await writeFile(join(root, 'forged'), Buffer.concat(streams));
    const state = Date.now().toString(16).padStart(16, '0');
    const tags = full.tags?.map((tag) => (tag.startsWith('state=') ? `state=${state}` : tag)).join(',');
    const time = '2020-01-02 03:04:05';
    const options = [
      '--stdin',
      '--stdin-filename=full.btrfs',
      `--host=${full.hostname}`,
      `--tag=${tags}`,
      `--time=${time}`,
    ];
    await succeed('sh', ['-c', `restic backup "$@" < ${root}/forged`, 'sh', ...options], { env: resticEnvironment() });
    onTestFinished(async () => void (await restic('forget', (await links())[0]?.id ?? '')));

    const [forged = expect.unreachable()] = await states();
    expect(forged.Time).toMatch(/^2020/);
    const { status, stderr } = await tryRuche(`volume restore --snapshot ${forged.ID} --yes`);
    expect([status, await readdir(outside)], stderr).toEqual([1, []]);
    expect(stderr).toMatch(/receiving the snapshot failed|does not contain a volume/);
    expect(await marks()).toEqual(['outage', 'outage']);
  });

  let lastGood: BackupSnapshot;

  test('lists no state after a missing link, and then starts a new chain', async () => {
    lastGood = await save('good');
    const [missing, orphan] = [await save('missing'), await save('orphan')];
    const { id } = await linkOf(missing);
    await rm(join(root, 'repository/snapshots', id));
    await cp(join(root, 'repository'), join(root, 'incomplete'), { recursive: true });
    const listed = (await states()).map(({ ID }) => ID);
    expect([lastGood, missing, orphan].map(({ ID }) => listed.includes(ID))).toEqual([true, false, false]);

    await ruche('backup verify');
    const isReplaced = async () => Date.parse((await states()).at(-1)?.Time ?? '') > Date.parse(orphan.Time);
    await waitFor('a full link replaces the chain', isReplaced, WAIT_MS);
    expect(await exportedMark(await saved())).toBe('orphan');
  });

  test('fails a restore with a damaged link before it changes anything, and a verification finds that', async () => {
    const damaged = await save('damaged');
    const { tree } = JSON.parse(await restic('cat', 'snapshot', (await linkOf(damaged)).id));
    const [blob] = JSON.parse(await restic('cat', 'blob', tree)).nodes[0].content;
    const [, pack = ''] = /belongs to pack (\w+)/.exec(await restic('find', '--show-pack-id', '--blob', blob)) ?? [];
    const file = join(root, 'repository/data', pack.slice(0, 2), pack);
    await writeFile(file, Buffer.alloc((await stat(file)).size));
    const later = await save('later');

    const { status, stderr } = await tryRuche(`volume restore --snapshot ${later.ID} --yes`);
    expect(status).toBe(1);
    expect(stderr).toContain('the continuous backup cannot be read from');
    expect(await marks()).toEqual(['later', 'later']);
    const verification = await tryRuche('backup verify');
    expect(verification.stdout + verification.stderr).toContain('changes.btrfs');
    await ruche('backup verify --repair --yes');
    const isReplaced = async () => Date.parse((await states()).at(-1)?.Time ?? '') > Date.parse(later.Time);
    await waitFor('a full link replaces the chain', isReplaced, WAIT_MS);
    expect(await exportedMark(await saved())).toBe('later');
  });

  test('offers the last complete state after the loss of all servers, and asks first', async () => {
    await swarm.down();
    await labOk(['up', '--lab', LAB, '--no-swarm', '--managers', '1', '--workers', '0']);
    swarm = await LabSwarm.attach(LAB);
    await importBusybox({ socket: swarm.socketOf('node1') });
    const restore = `cluster restore ${repository('incomplete')} --lab ${LAB}`;
    const question = await tryRuche(restore);
    expect(question.status).toBe(1);
    expect(question.stdout + question.stderr).toMatch(/shop_rows.tar from .* cannot be read, so it is not used/);
    expect(question.stdout).toContain(lastGood.ID.slice(0, 8));
    await ruche(`${restore} --yes`);
    expect(await marks()).toEqual(['good', 'good']);
  });

  test('serves exec, export and restore at a time for which the node has no snapshot, and a drill', async () => {
    const at = `--at ${second.Time}`;
    const query = await tryRuche(`-p shop exec -n ${at} db cat /data/mark`);
    expect(query.stdout.trim(), query.stderr).toBe('second');
    await ruche(`volume export shop_rows ${at} ${root}/at.tar`);
    expect(await succeed('tar', ['-xOf', `${root}/at.tar`, './mark'])).toBe('second');
    expect(await ruche(`-p shop restore ${at} --yes`)).toContain('Restored volumes shop_files, shop_rows');
    expect(await marks()).toEqual(['second', 'second']);
    expect(await ruche('-p shop backup drill')).toContain('passed');
  });
});
