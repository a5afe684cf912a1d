// Releases that rewrite the data of a service with snapshots. The tests build on each other.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { skipUnless } from '../../support/skip.ts';

/** Its last write comes while it stops, so only a snapshot from after the stop has it. */
const GOOD = 'trap "echo stopped >> /log/stops; exit" TERM; touch /tmp/ready; sleep 9999 & wait';
const MIGRATE = 'echo migrated | tee /data/db /data/extra /log/stops; rm -f /data/old';

describe('rolling back data', skipUnless(existsSync('/usr/bin/btrfs'), 'btrfs-progs is not installed'), () => {
  let swarm: LabSwarm;
  let root: string;
  let original: string;
  const { ruche, docker } = commandsOn(() => swarm.socketOf('node1'));

  const inside = async (script: string) =>
    await docker(`exec ${await docker('ps -q --filter name=shop_app')} sh -ec`, [script]);
  const checksums = () => inside('sha256sum /data/*; stat -c "%n %a %u %Y" /data/*');

  function deploy(image: string, script: string, monitor = '1s'): Promise<string> {
    const app = {
      image,
      command: ['sh', '-c', script],
      healthcheck: { test: ['CMD', 'test', '-e', '/tmp/ready'], interval: '1s', retries: 30 },
      stop_grace_period: '5s',
      volumes: ['data:/data', 'log:/log'],
      deploy: { labels: { 'ruche.volume.snapshots': '1h' }, update_config: { monitor } },
    };
    const file = join(root, 'compose.yaml');
    writeFileSync(file, JSON.stringify({ name: 'shop', services: { app }, volumes: { data: {}, log: {} } }));
    return ruche(`deploy --yes --detach --pull never -f ${file}`);
  }

  async function failure(): Promise<{ State: string; Notes: string[] }> {
    await expect(ruche('stack wait shop')).rejects.toThrow();
    return JSON.parse(await ruche('stack history shop --json')).Latest;
  }

  async function exported(file: string, options = ''): Promise<string> {
    const directory = join(mkdtempSync(join(root, 'export-')), 'files');
    await ruche(`volume export shop_data ${directory} ${options}`.trim());
    return readFileSync(join(directory, file), 'utf8');
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-rollback-'));
    swarm = await LabSwarm.up('undo', { managers: 1, workers: 0, heartbeat: 'long' });
    await importImages({ socket: swarm.socketOf('node1') }, { 'app:1': ['ENV V=1'], 'app:2': ['ENV V=2'] });
    await deploy('app:1', GOOD);
    await ruche('stack wait shop');
    await inside('head -c 1000000 /dev/urandom > /data/db; echo old > /data/old');
    original = await checksums();
  });
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('a release that rewrites its data and crashes returns by itself, byte for byte', async () => {
    await expect.poll(() => ruche('volume snapshot ls shop_data --json')).toContain('automatic');
    expect(await deploy('app:2', `${MIGRATE}; exit 1`)).toContain('it returns by itself with its data');
    const { State, Notes } = await failure();
    expect(State, Notes.join('\n')).toBe('rolled-back');
    expect(await checksums()).toBe(original);
    expect(await inside('echo $V; cat /log/stops')).toBe('1\nstopped');
    const [failedState] = /--snapshot \w+/.exec(Notes.join('\n')) ?? [];
    expect(await exported('db', failedState)).toBe('migrated\n');
  });

  test('a release that has served a write does not return', async () => {
    await deploy('app:2', `${MIGRATE}; touch /tmp/ready; until test -e /tmp/crash; do sleep 1; done; exit 1`, '5m');
    const tasks = () => docker('service ps shop_app --format {{.Image}}={{.CurrentState}}');
    await expect.poll(tasks, { timeout: 60_000 }).toMatch(/app:2\S*=Running/);
    await inside('echo honey > /data/order; touch /tmp/crash');
    const { State, Notes } = await failure();
    expect(State).toBe('failed');
    expect(Notes.join('\n')).toMatch(/may have served writes.*--data/s);
    expect(await exported('order')).toBe('honey\n');
  });

  test('rollback --data says what it discards, asks, and undoes the migration', async () => {
    expect(await ruche('stack rollback shop --data --dry-run')).toMatch(/discards [\d.]+ (s|min) of writes/);
    await expect(ruche('stack rollback shop --data')).rejects.toThrow('--yes');
    expect(await ruche('stack rollback shop --data --yes')).toContain('shop_data-before-');
    expect(await checksums()).toBe(original);
    expect(await inside('echo $V')).toBe('1');
  });
});
