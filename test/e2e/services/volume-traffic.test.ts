// Runs every kind of volume operation while visitors use a site. The tests build on each other.
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import type { VolumeSource } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs, requiresRestic } from '../../support/backups.ts';
import { waitFor } from '../../support/command.ts';
import { requiresMicromamba } from '../../support/conda.ts';
import { importOfficialPostgres } from '../../support/database-images.ts';
import { statusOf } from '../../support/ingress/client.ts';
import { visitDuring } from '../../support/ingress/note-visitors.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { requiresPostgres } from '../../support/postgres.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

/** The page fails unless the API responds, if the service has one. */
const PAGE = `#!/bin/sh
[ -z "$$API" ] || wget -q -O /dev/null "$$API" || echo 'Status: 500 No API'
printf 'Content-Type: text/plain\\r\\n\\r\\nok'`;
const SERVE = `mkdir -p /www/cgi-bin; printf %s "$$PAGE" > /www/cgi-bin/index.cgi; chmod +x /www/cgi-bin/*; exec httpd -f -h /www`;

const server = (fields: { environment?: object; [key: string]: unknown }) =>
  withShortMonitor({
    image: 'busybox',
    command: ['sh', '-c', SERVE],
    stop_signal: 'SIGKILL',
    deploy: { placement: { constraints: ['node.role == worker'] } },
    ...fields,
    environment: { PAGE, ...fields.environment },
  });
const route = (host: string) => ({
  'ruche.http.host': host,
  'ruche.http.port': '80',
  'ruche.http.tls': 'off',
  'ruche.http.wait': '2m',
});

const shop = {
  name: 'shop',
  services: {
    web: server({
      environment: { API: 'http://api/' },
      depends_on: ['api'],
      labels: route('shop.test'),
      volumes: ['pages:/data'],
    }),
    api: server({
      labels: { 'ruche.backup.command': 'echo rows', 'ruche.backup.restore-command': 'cat > /data/rows' },
      healthcheck: { test: 'wget -q -O /dev/null http://127.0.0.1/', start_period: '1m', start_interval: '200ms' },
      volumes: ['rows:/data'],
    }),
  },
  volumes: { pages: {}, rows: {} },
};
const protectedShop = { ...shop, 'x-ruche': { standby: '1s', backup: '@yearly' } };

const requirements = { ...requiresBtrfs, ...requiresRestic, ...requiresPostgres, ...requiresMicromamba };

describe('volume operations under traffic', { ...requirements, timeout: 400_000 }, () => {
  let swarm: LabSwarm;
  let root: string;
  const { ruche, docker, runningTask, snapshots } = commandsOn(() => swarm.socketOf('node1'));
  const visit = (name: string) =>
    statusOf({ name, host: labHostAddress(swarm.lab, { name: 'node1' }), signal: AbortSignal.timeout(150_000) });
  const otherWorker = async (service: string) => {
    const { node } = await runningTask(service);
    return swarm.workers.find((name) => name !== node) ?? '';
  };
  const taskCounts = () =>
    Promise.all(
      ['shop_web', 'shop_api'].map(async (name) => (await docker(`service ps -q ${name}`)).split('\n').length),
    );
  const waitForStandby = () =>
    expect
      .poll(async () => (await ruche('volume ls --no-size')).match(/\(\d+ s old\)/g), { timeout: OPERATION_TIMEOUT_MS })
      .toHaveLength(2);

  async function deploy(project: object, ...options: string[]): Promise<void> {
    await writeFile(join(root, 'compose.yaml'), JSON.stringify(project));
    await ruche(`deploy --yes --pull never -f ${root}/compose.yaml`, options);
  }

  async function expectNoFailure(change: () => Promise<unknown>, site = 'shop.test'): Promise<void> {
    const visits = await visitDuring(['node1'], () => visit(site), change);
    expect(visits.filter(({ status }) => status !== 200)).toEqual([]);
  }

  async function restoreBackup(service: string, kind: 'files' | 'dump'): Promise<void> {
    await ruche(`backup now ${service}`);
    const saved = (await snapshots(service)).findLast(({ Kind, Local }) => Kind === kind && Local === undefined);
    await expectNoFailure(() => ruche(`volume restore ${service} --yes --snapshot ${saved?.ID}`));
  }

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'ruche-e2e-volume-traffic-'));
    swarm = await LabSwarm.up(`volume-traffic-${process.pid}`, { managers: 1, workers: 2 });
    await ruche('ingress enable');
    await writeFile(join(root, 'password'), 'a long password');
    await ruche(`backup repository set ${root}/repository --password-file ${root}/password`);
    await deploy(shop);
    await waitFor('the site responds', async () => (await visit('shop.test')) === 200, OPERATION_TIMEOUT_MS);
  }, 400_000);

  afterAll(async () => {
    await swarm?.down();
    await rm(root, { recursive: true, force: true });
  });

  const operations: Record<VolumeSource['Kind'], () => Promise<void>> = {
    async node() {
      const target = await otherWorker('shop_web');
      await expectNoFailure(() => ruche(`volume move shop_api ${target} --yes`));
    },
    async conversion() {
      const before = await taskCounts();
      await expectNoFailure(() => deploy(protectedShop));
      await waitForStandby();
      expect(await taskCounts(), 'one stop for each service').toEqual(before.map((count) => count + 1));
      const standby = await otherWorker('shop_web');
      await expectNoFailure(() => ruche(`volume move shop_api ${standby} --yes`));
    },
    async 'local-snapshot'() {
      await ruche('volume snapshot create shop_api');
      await expectNoFailure(() => ruche('volume restore shop_rows --at 0s --yes'));
    },
    snapshot: () => restoreBackup('shop_web', 'files'),
    dump: () => restoreBackup('shop_api', 'dump'),
    async upload() {
      await mkdir(join(root, 'upload'));
      await writeFile(join(root, 'upload/file'), 'content');
      await expectNoFailure(() => ruche(`volume import shop_pages ${root}/upload --yes`));
    },
    async upgrade() {
      const blog = (image: string, path: string) => ({
        name: 'blog',
        services: {
          web: server({ depends_on: ['db'], labels: route('blog.test') }),
          db: withShortMonitor({ image, environment: { POSTGRES_PASSWORD: 'secret' }, volumes: [`data:${path}`] }),
        },
        volumes: { data: {} },
      });
      for (const version of [15, 18] as const) await importOfficialPostgres(swarm.socketOf('node1'), version);
      await deploy(blog('postgres:15', '/var/lib/postgresql/data'));
      const upgrade = () => deploy(blog('postgres:18', '/var/lib/postgresql'), '--upgrade-data', 'db');
      await expectNoFailure(upgrade, 'blog.test');
      await ruche('stack rm blog --volumes --yes');
    },
    // The cluster has not chosen the loss of the node, so requests wait only from the start of the switch.
    async standby() {
      await waitForStandby();
      const [{ node: primary }, standby] = await Promise.all([runningTask('shop_web'), otherWorker('shop_web')]);
      await swarm.kill(primary);
      const stateOfPrimary = () => docker(`node inspect ${primary} --format {{.Status.State}}`);
      await expect.poll(stateOfPrimary, { timeout: OPERATION_TIMEOUT_MS }).toBe('down');
      const liveTask = () =>
        docker('service ps -q --filter desired-state=running --filter desired-state=ready shop_web');
      const waiting = await liveTask();
      await ruche(`volume move shop_rows ${standby} --accept-data-loss --yes --detach`);
      await waitFor(
        'the switch has replaced the task',
        async () => (await liveTask()) !== waiting,
        OPERATION_TIMEOUT_MS,
      );
      await expectNoFailure(() => runningTask('shop_web'));
      await swarm.start(primary);
    },
  };
  for (const [kind, run] of Object.entries(operations)) test(`no request fails: ${kind}`, run);

  test('after a reboot, a task starts on its intact disk although its standby is down', async () => {
    await waitForStandby();
    const [{ id, node: primary }, standby] = await Promise.all([runningTask('shop_api'), otherWorker('shop_api')]);
    const web = await runningTask('shop_web');
    for (const host of [standby, primary]) await labOk(['kill', '--lab', swarm.lab.name, host]);
    await swarm.start(primary);
    expect((await runningTask('shop_api', id)).node).toBe(primary);
    await runningTask('shop_web', web.id);
    expect(await ruche('exec shop_web cat /data/file')).toBe('content');
  });
});
