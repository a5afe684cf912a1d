// Releases that rewrite the data of a service with snapshots. The tests build on each other.
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

/** Its last write comes while it stops, so only a snapshot from after the stop has it. */
const GOOD = 'trap "echo stopped >> /log/stops; exit" TERM; touch /tmp/ready; sleep 9999 & wait';
const MIGRATE = 'echo migrated | tee /data/db /data/extra /log/stops; rm -f /data/old';

function serviceOf(image: string, script: string, volumes: readonly string[], monitor = '1s') {
  return {
    image,
    command: ['sh', '-c', script],
    healthcheck: { test: ['CMD', 'test', '-e', '/tmp/ready'], interval: '1s', retries: 30 },
    stop_grace_period: '5s',
    volumes,
    deploy: { labels: { 'ruche.volume.snapshots': '1h' }, update_config: { monitor } },
  };
}

describe('rolling back data', requiresBtrfs, () => {
  let swarm: LabSwarm;
  let root: string;
  let original: string;
  const { ruche, docker, runningTask } = commandsOn(() => swarm.socketOf('node1'));

  const inside = (script: string, service = 'shop_app') => ruche(`exec -n ${service} sh -ec`, [script]);
  const checksums = () => inside('sha256sum /data/*; stat -c "%n %a %u %Y" /data/*');

  function deploy(image: string, script: string, monitor = '1s'): Promise<string> {
    const app = serviceOf(image, script, ['data:/data', 'log:/log'], monitor);
    const file = join(root, 'compose.yaml');
    writeFileSync(file, JSON.stringify({ name: 'shop', services: { app }, volumes: { data: {}, log: {} } }));
    return ruche(`deploy --yes --detach --pull never -f ${file}`);
  }

  async function failure(stack = 'shop'): Promise<{ State: string; Notes: string[] }> {
    await expect(ruche(`stack wait ${stack}`)).rejects.toThrow();
    return JSON.parse(await ruche(`stack history ${stack} --json`)).Latest;
  }

  async function exported(file: string, options = ''): Promise<string> {
    const directory = join(mkdtempSync(join(root, 'export-')), 'files');
    await ruche(`volume export shop_data ${directory} ${options}`.trim());
    return readFileSync(join(directory, file), 'utf8');
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-rollback-'));
    swarm = await LabSwarm.up('undo', { managers: 1, workers: 1, heartbeat: 'long' });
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

  test('a release that rewrites its data and crashes is rolled back, byte for byte', async () => {
    await expect.poll(() => ruche('volume snapshot ls shop_data --json')).toContain('automatic');
    expect(await deploy('app:2', `${MIGRATE}; exit 1`)).toContain('that data returns too');
    const { State, Notes } = await failure();
    expect(State, Notes.join('\n')).toBe('rolled-back');
    expect(await checksums()).toBe(original);
    expect(await inside('echo $V; cat /log/stops')).toBe('1\nstopped');
    // The data of the failed release is kept, but the result offers no command that returns to it.
    expect(Notes.join('\n')).not.toContain('--snapshot');
    const [, trashedId] = /^shop_data +\w+ +(\w+)/m.exec(await ruche('volume ls --trash')) ?? [];
    expect(await exported('db', `--snapshot ${trashedId}`)).toBe('migrated\n');
  });

  test('a release that has served a write is not rolled back', async () => {
    await deploy('app:2', `${MIGRATE}; touch /tmp/ready; until test -e /tmp/crash; do sleep 1; done; exit 1`, '5m');
    const tasks = () => docker('service ps shop_app --format {{.Image}}={{.CurrentState}}');
    await expect.poll(tasks, { timeout: 60_000 }).toMatch(/app:2\S*=Running/);
    await inside('echo honey > /data/order; touch /tmp/crash');
    const { State, Notes } = await failure();
    expect(State).toBe('failed');
    expect(Notes.join('\n')).toMatch(/has changed volume.* shop_data.*--data/s);
    expect(await exported('order')).toBe('honey\n');
  });

  test('rollback --data says what it discards, asks, and undoes the migration', async () => {
    expect(await ruche('stack rollback shop --data --dry-run')).toMatch(/discards [\d.]+ (s|min) of writes/);
    await expect(ruche('stack rollback shop --data')).rejects.toThrow('--yes');
    expect(await ruche('stack rollback shop --data --yes')).toContain('stays in the trash');
    expect(await checksums()).toBe(original);
    expect(await inside('echo $V')).toBe('1');
  });

  test('rollback --data warns that an external volume, or one without snapshots, may not match the restored ones', async () => {
    const file = join(root, 'wiki.yaml');
    const idle = 'trap exit TERM; touch /tmp/ready; sleep 9999 & wait';
    const db = { ...serviceOf('app:1', idle, ['rows:/data']), deploy: {} };
    await docker('volume create photos');
    const media = serviceOf('app:1', idle, ['photos:/data']);
    const volumes = { rows: {}, files: {}, photos: { external: true } };
    for (const image of ['app:1', 'app:2']) {
      const services = { db, media, web: serviceOf(image, idle, ['files:/data']) };
      writeFileSync(file, JSON.stringify({ name: 'wiki', services, volumes }));
      await ruche(`deploy --yes --pull never -f ${file}`);
    }
    const plan = await ruche('stack rollback wiki --data --dry-run');
    expect(plan).toMatch(/wiki_rows keeps its current data.*may no longer match the restored data/);
    expect(plan).toContain('photos keeps its current data');
    await ruche('stack rm wiki --yes');
  });

  describe('of two services, one of which has a project directory', () => {
    const SERVE = 'trap exit TERM; touch /tmp/ready; sleep 9999 & wait';
    const REWRITE = 'echo migrated | tee /data/entry /data/extra';
    const BEFORE = ['1\nentry:upload\npage:app:1', '1\nentry:row'];
    const observe = () =>
      Promise.all(['blog_web', 'blog_db'].map((service) => inside('echo $V; cd /data; grep -H . *', service)));

    /** Git tracks the file `page`, which has the name of the image. */
    async function release(image: string, script: string): Promise<void> {
      const project = join(root, 'blog');
      const services = { web: serviceOf(image, script, ['./site:/data']), db: serviceOf(image, script, ['db:/data']) };
      mkdirSync(join(project, 'site'), { recursive: true });
      writeFileSync(join(project, 'compose.yaml'), JSON.stringify({ services, volumes: { db: {} } }));
      writeFileSync(join(project, 'site/page'), `${image}\n`);
      for (const command of ['init', 'add']) await succeed('git', ['-C', project, command, '.']);
      await ruche(`deploy --yes --detach --pull never -f ${project}/compose.yaml`);
    }

    beforeAll(async () => {
      await ruche('stack rm shop --yes');
      await release('app:1', SERVE);
      await ruche('stack wait blog');
      await inside('echo upload > /data/entry', 'blog_web');
      await inside('echo row > /data/entry', 'blog_db');
    });

    test('neither is restored by itself, and rollback --data returns both with the files of the previous release', async () => {
      // The delay lets both services rewrite their data before the first one fails.
      await release('app:2', `trap exit TERM; ${REWRITE}; sleep 10 & wait; exit 1`);
      const { State, Notes } = await failure('blog');
      expect(State, Notes.join('\n')).toBe('failed');
      const [command = ''] = /rollback blog \d+ --data/.exec(JSON.stringify(Notes)) ?? [];
      await ruche(`${command} --yes`);
      expect(await observe()).toEqual(BEFORE);
    });

    test('rollback --data gets the snapshots from the old node after a move', async () => {
      await release('app:2', `${REWRITE}; ${SERVE}`);
      await ruche('stack wait blog');
      const target = (await runningTask('blog_web')).node === 'node1' ? 'node2' : 'node1';
      await ruche(`volume move blog_web ${target} --yes`);
      expect(await inside('cat /data/entry /data/page', 'blog_web')).toBe('migrated\napp:2');
      await ruche('stack rollback blog --data --yes');
      expect(await observe()).toEqual(BEFORE);
      expect((await runningTask('blog_web')).node).toBe(target);
    });
  });
});
