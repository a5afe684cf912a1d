// Previews of a staging stack, deployed from fresh clones. The tests build on each other.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { send } from '../../support/ingress/client.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS, TEST_TIMEOUT_MS } from '../../support/timing.ts';

type Variables = Record<string, string>;

const NODES = ['node1', 'node2'];
const SERVE = `mkdir /www; cat /page /site/tracked /site/untracked /run/secrets/key > /www/index.html
echo "$$STAGE $$URL" >> /www/index.html; ln -s /uploads /www/uploads; exec httpd -f -p 8000 -h /www`;

const web = {
  build: '.',
  command: ['sh', '-ec', SERVE],
  // biome-ignore lint/suspicious/noTemplateCurlyInString: Compose substitutes these variables.
  environment: { STAGE: '${STAGE:?}', URL: '${RUCHE_PREVIEW:+$RUCHE_PREVIEW.}shop.test' },
  secrets: ['key'],
  ports: ['0.0.0.0:8000:8000'],
  volumes: ['uploads:/uploads', './site:/site:ro'],
  depends_on: { migrate: { condition: 'service_completed_successfully' } },
  deploy: {
    labels: {
      'ruche.http.host': 'shop.test',
      'ruche.http.port': '8000',
      'ruche.http.tls': 'internal',
      'ruche.volume.snapshots': '1h',
    },
  },
};
const db = {
  image: 'busybox',
  command: ['sh', '-c', 'touch /db/rows; exec httpd -f -p 8000 -h /db'],
  volumes: ['rows:/db'],
  deploy: {
    labels: {
      'ruche.backup.schedule': '@yearly',
      'ruche.backup.command': 'cat /db/rows',
      'ruche.backup.dump-only': 'true',
      'ruche.backup.restore-command': 'cat > /db/rows',
    },
  },
};
/** It records the rows that the database had when it ran. */
const migrate = {
  image: 'busybox',
  command: ['sh', '-c', 'until wget -O /uploads/migrated http://db:8000/rows; do sleep 0.2; done'],
  volumes: ['uploads:/uploads'],
  depends_on: ['db'],
};
const PROJECT = {
  name: 'shop',
  services: {
    web: withShortMonitor({ ...web, stop_signal: 'SIGKILL' }),
    db: withShortMonitor({ ...db, stop_signal: 'SIGKILL' }),
    migrate,
  },
  volumes: { uploads: { name: 'shop-uploads' }, rows: {} },
  secrets: { key: { file: './key.txt' } },
};

describe('previews', { ...requiresBtrfs, ...requiresRestic }, () => {
  let swarm: LabSwarm;
  let root: string;
  let ca: string;
  /** The environment of a CI job that may deploy only the previews of `shop`. */
  let job: Variables;

  const asAdmin = () => ({ DOCKER_HOST: `unix://${swarm.socketOf('node1')}` });
  const git = (checkout: string, line: string) =>
    succeed('git', ['-C', join(root, checkout), '-c', 'user.name=Ada', '-c', 'user.email=a@b', ...line.split(' ')]);

  function ruche(checkout: string, line: string, env: Variables = asAdmin()) {
    const script = `cd ${join(root, checkout)} && exec ${process.execPath} ${resolve('dist/ruche.mjs')} ${line}`;
    const isolated = { DOCKER_CONFIG: join(root, 'docker'), DOCKER_HOST: `unix://${root}/none.sock` };
    return run('sh', ['-c', script], { env: { ...isolated, ...env }, timeoutMs: TEST_TIMEOUT_MS });
  }

  async function ok(...args: Parameters<typeof ruche>): Promise<string> {
    const { status, stdout, stderr } = await ruche(...args);
    expect(status, stdout + stderr).toBe(0);
    return stderr + stdout;
  }

  async function get(name: string, path = '/'): Promise<string> {
    const { status, body } = await send({
      name,
      path,
      host: labHostAddress(swarm.lab, { name: 'node2' }),
      port: 443,
      ca,
    });
    return status === 200 ? body.trim().replaceAll('\n', ', ') : String(status);
  }

  async function volumesOf(prefix: string): Promise<string[]> {
    const lists = await Promise.all(NODES.map((node) => commandsOn(() => swarm.socketOf(node)).docker('volume ls -q')));
    return lists.flatMap((list) => list.split('\n')).filter((name) => name.startsWith(prefix));
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-previews-'));
    mkdirSync(join(root, 'shop/site'), { recursive: true });
    const files = {
      'compose.yaml': JSON.stringify(PROJECT),
      Dockerfile: 'FROM busybox\nCOPY page /page\n',
      '.gitignore': 'key.txt\nuntracked\n',
      page: 'main\n',
      'key.txt': 'the key\n',
      'site/tracked': 'tracked\n',
      'site/untracked': 'untracked\n',
    };
    for (const [name, content] of Object.entries(files)) writeFileSync(join(root, 'shop', name), content);
    for (const line of ['init', 'add .', 'commit -m first', 'clone . ../pr-1', 'clone . ../pr-2'])
      await git('shop', line);

    swarm = await LabSwarm.up('previews', { managers: 1, workers: 1, heartbeat: 'long' });
    await importBusybox({ socket: swarm.socketOf('node1') });
    await ok('shop', 'ingress enable');
    await ok('shop', 'env set STAGE=staging');
    await ok('shop', 'deploy --yes --pull never');
    ca = (await ruche('shop', 'ingress ca')).stdout;

    await ok('shop', 'endpoint enable');
    await ok(
      'shop',
      "user create ci --no-password --role operator --stack shop --previews-only --allow 'host:*.shop.test'",
    );
    const created = await ruche('shop', 'token create ci --user ci');
    const endpoint = await ok('shop', 'endpoint status');
    job = {
      RUCHE_URL: `https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378`,
      RUCHE_TOKEN: created.stdout.trim(),
      RUCHE_FINGERPRINT: /sha256:\S+/i.exec(endpoint)?.[0] ?? expect.unreachable(endpoint),
    };
  }, 2 * TEST_TIMEOUT_MS);
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('an administrator enables previews after a warning', async () => {
    expect((await ruche('pr-1', 'deploy --preview pr-1', job)).stderr).toContain('ruche stack previews enable shop');
    expect((await ruche('shop', 'stack previews enable --yes', job)).status).toBe(1);
    expect(await ok('shop', 'stack previews enable --limit 2 --yes')).toMatch(/Previews get the .*secrets.*7 days/s);
  });

  test("a job deploys a clone with the stack's image, variables, secrets and untracked files, and with empty volumes", async () => {
    await ok('shop', "exec web sh -c 'echo photo > /uploads/photo'");
    await ok('shop', "exec db sh -c 'echo order > /db/rows'");
    const output = await ok('pr-1', 'deploy --preview pr-1 --pull never', job);
    expect(output).toMatch(/The image of web is unchanged.*https:\/\/pr-1\.shop\.test.*are removed in 7 days/s);
    expect(await get('pr-1.shop.test')).toBe('main, tracked, untracked, the key, staging pr-1.shop.test');
    expect(await get('pr-1.shop.test', '/uploads/photo')).toBe('404');
  });

  test('a second preview gets its own image, and copies of a snapshot and a dump before its job runs', async () => {
    const [repository, password] = [join(root, 'repository'), join(root, 'password')];
    writeFileSync(password, 'correct horse battery');
    await createFastRepository(repository, password);
    await ok('shop', `backup repository set ${repository} --password-file ${password}`);
    await ok('shop', 'backup now db');
    await ok('shop', 'volume snapshot create web');

    const withData = 'deploy --preview pr-2 --with-data --pull never --yes';
    expect((await ruche('pr-2', withData, job)).stderr).toContain('requires the operator role for that stack');
    writeFileSync(join(root, 'pr-2/page'), 'branch\n');
    await ok('pr-2', withData);
    expect(await get('pr-2.shop.test')).toBe('branch, tracked, untracked, the key, staging pr-2.shop.test');
    expect(await get('pr-2.shop.test', '/uploads/photo')).toBe('photo');
    expect(await get('pr-2.shop.test', '/uploads/migrated')).toBe('order');

    await ok('pr-2', "exec --preview pr-2 web sh -c 'echo changed > /uploads/photo'", job);
    expect(await ok('pr-2', withData)).toContain('The preview keeps its data');
    expect(await get('pr-2.shop.test', '/uploads/photo')).toBe('changed');
    expect(await get('shop.test', '/uploads/photo')).toBe('photo');
    expect(await get('shop.test')).toBe('main, tracked, untracked, the key, staging shop.test');
    expect(await get('pr-1.shop.test')).toMatch(/^main,/);
  });

  test('the everyday commands select a preview', async () => {
    expect(await ok('pr-1', 'ps --preview pr-1 -q', job)).not.toMatch(/pr-2|shop_/);
    expect(await ok('pr-1', 'ps --preview pr-1', job)).toContain('shop--preview-pr-1_web');
    expect(await ok('pr-1', 'logs --preview pr-1', job)).toContain('Connecting to db');
    expect(await ok('pr-1', 'run --preview pr-1 web cat /run/secrets/key', job)).toContain('the key');
    expect(await ok('pr-1', 'stack history --preview pr-1', job)).toMatch(/^1\* .* ci /m);
    expect((await ruche('pr-1', "stack rm --yes --preview ''")).stderr).toContain('cannot name a preview');
  });

  test("the job can change neither its stack nor another stack's previews, and it cannot exceed the limit", async () => {
    const denied = ['deploy --yes', 'stack rm --yes shop', 'env set STAGE=x', 'deploy --yes -p blog --preview pr-1'];
    for (const line of [...denied, 'stack rm --yes blog --preview pr-1'])
      expect((await ruche('pr-1', line, job)).stderr, line).toContain('permission denied');
    for (const line of ['exec web true', 'scale web=0', 'volume export shop-uploads stolen'])
      expect((await ruche('pr-1', line, job)).status, line).not.toBe(0);
    expect((await ruche('pr-1', 'deploy --preview pr-3', job)).stderr).toContain('limit of previews (2)');
  });

  test("an administrator's preview gets an external secret only after it was allowed, and moves to a domain", async () => {
    const { docker } = commandsOn(() => swarm.socketOf('node1'));
    await docker(`secret create license ${join(root, 'shop/page')}`);
    // biome-ignore lint/suspicious/noTemplateCurlyInString: Compose substitutes these variables.
    const [URL, host] = ['${PREVIEW_HOST:-shop.test}', '${RUCHE_PREVIEW:+$RUCHE_PREVIEW.previews.test}'];
    const override = {
      services: { web: { secrets: ['license'], environment: { URL } } },
      secrets: { license: { external: true } },
    };
    writeFileSync(join(root, 'pr-2/compose.override.yaml'), JSON.stringify(override));
    writeFileSync(join(root, 'pr-2/.env'), `PREVIEW_HOST=${host}\n`);
    const deploy = 'deploy --preview pr-2 --pull never --yes';
    expect((await ruche('pr-2', deploy)).stderr).toContain('ruche stack previews enable shop --allow secret:license');

    const enable = 'stack previews enable --allow secret:license --domain previews.test';
    expect((await ruche('shop', enable)).stderr).toMatch(/able to use secret:license.*--yes/s);
    await ok('shop', `${enable} --yes`);
    expect(await ok('pr-2', deploy)).toContain('https://pr-2.previews.test');
    expect(await get('pr-2.previews.test')).toMatch(/^branch, .* pr-2\.previews\.test$/);
    expect(await ok('pr-2', 'exec --preview pr-2 web cat /run/secrets/license')).toContain('main');
    expect((await ruche('pr-2', 'scale --preview pr-2 --yes db=2')).stderr).toContain('can have 1 replica');
    expect(await ok('shop', 'stack previews enable --no-allow --no-domain')).toContain('no longer get secret:license');

    // Without that privilege, the job could not remove the preview.
    for (const file of ['compose.override.yaml', '.env']) rmSync(join(root, 'pr-2', file));
    await ok('pr-2', deploy);
    await docker('secret rm license');
  });

  test('the job removes a preview with its volumes, and the leader removes one that has expired', async () => {
    expect(await volumesOf('shop--preview-pr-2')).not.toEqual([]);
    await ok('pr-2', 'stack rm --preview pr-2 --yes', job);
    expect(await volumesOf('shop--preview-pr-2')).toEqual([]);
    expect(await ok('pr-2', 'stack rm --preview pr-2 --yes', job)).toContain('There is no preview');

    await ok('shop', 'stack previews enable --ttl 5s');
    await ok('pr-1', 'deploy --preview pr-1 --pull never --detach', job);
    await waitFor('the preview has expired', async () => (await ok('shop', 'stack ls -q')) === 'shop\n');
    expect(await volumesOf('shop--preview-')).toEqual([]);
    const { docker } = commandsOn(() => swarm.socketOf('node1'));
    for (const kind of ['service', 'network', 'secret', 'config'])
      expect(await docker(`${kind} ls`)).not.toContain('preview');
    expect(await get('shop.test', '/uploads/photo')).toBe('photo');
  });

  test('a worker evicts a preview that exceeds its disk budget', async () => {
    await ok('shop', 'stack previews enable --ttl 7d --disk 10m');
    const command = ['sh', '-c', 'dd if=/dev/zero of=/fill bs=1M count=300; sleep 9999'];
    const fill = { image: 'busybox', command, deploy: { placement: { constraints: ['node.role==worker'] } } };
    writeFileSync(join(root, 'pr-1/fill.yaml'), JSON.stringify({ name: 'shop', services: { fill } }));
    await ok('pr-1', 'deploy -f fill.yaml --preview pr-1 --pull never --detach --yes', job);
    const isEvicted = async () => (await ok('shop', 'stack ls -q')) === 'shop\n';
    await waitFor('the preview is evicted', isEvicted, OPERATION_TIMEOUT_MS);
    expect(await ok('shop', 'history')).toContain('(disk limit on node2)');
  });
});
