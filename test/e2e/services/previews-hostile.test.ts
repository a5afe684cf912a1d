// Hostile previews try to exhaust each shared resource while production is released, drained and failed over. The tests of a
// cluster build on each other.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { ClusterVolumes } from '../../../src/contract/index.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { runInTask } from '../../support/compose/project-directory.ts';
import { Daemon } from '../../support/daemon.ts';
import { send } from '../../support/ingress/client.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const LONG = { timeout: 600_000 };
const SLOW = { timeout: OPERATION_TIMEOUT_MS, interval: 500 };

let root: string;
beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'ruche-e2e-hostile-'));
});
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Writes a project, and returns the command that deploys it. */
function deployment(name: string, services: Record<string, object>, rest: object = {}): string {
  const file = join(mkdtempSync(join(root, 'project-')), 'compose.yaml');
  writeFileSync(file, JSON.stringify({ name, services, volumes: { data: {} }, ...rest }).replaceAll('$', '$$$$'));
  return `deploy -f ${file} --pull never --yes`;
}

const running = (script: string, options: object = {}) =>
  withShortMonitor({ image: 'busybox', command: ['sh', '-c', script], stop_signal: 'SIGKILL', ...options });
const route = (host: string) => ({ 'ruche.http.host': host, 'ruche.http.port': '8000', 'ruche.http.tls': 'off' });
const serve = (page: string) => `mkdir -p /www; echo ${page} > /www/index.html; exec httpd -f -p 8000 -h /www`;
const on = (node: string) => ({ constraints: [`node.hostname==${node}`] });

describe('production on three nodes', { ...requiresBtrfs, ...LONG }, () => {
  let swarm: LabSwarm;
  /** The node through which the requests and the commands go. */
  let gateway = 'node1';
  const { ruche, tryRuche, docker, runningTask } = commandsOn(() => swarm.socketOf(gateway));
  const stacks = async () => (await ruche('stack ls -q')).split('\n');

  async function get(name: string, path = '/'): Promise<string> {
    const { status, body } = await send({ name, path, host: labHostAddress(swarm.lab, { name: gateway }), port: 80 });
    return status === 200 ? body.trim() : String(status);
  }

  /** It needs more than half of a node's memory, so a failover fails if a preview has reserved much. */
  function production(version: string, hosts: string): string {
    const labels = { ...route(hosts), 'ruche.volume.standby': '10s' };
    const script = `[ -e /data/order ] || echo ${version} > /data/order; mkdir -p /www; ln -sf /data/order /www; ${serve(version)}`;
    const deploy = { labels, resources: { reservations: { memory: '600m' } } };
    return deployment('live', { app: running(script, { volumes: ['data:/data'], deploy }) });
  }

  /** Takes all the CPU time, memory and processes that it can get, and does not stop when it is asked to. */
  function hog(node: string, labels: object = {}): object {
    const script = `trap '' TERM
      (while :; do :; done) &
      (while :; do tail /dev/zero; sleep 2; done) &
      (while sleep 9999 & do :; done) 2> /dev/null &
      ${serve('hostile')}`;
    return running(script, {
      stop_signal: 'SIGTERM',
      stop_grace_period: '1h',
      pre_stop: [{ command: ['sleep', '3600'] }],
      deploy: {
        placement: on(node),
        resources: { limits: { memory: '128m', pids: 100 }, reservations: { memory: '128m', cpus: '1' } },
        update_config: { order: 'start-first', monitor: '1s' },
        labels: { ...labels, 'ruche.max-unavailable': '0', 'ruche.drain.timeout': '1h' },
      },
    });
  }

  /** Runs an operation of production beside a preview that writes past its disk budget, and waits for its eviction. */
  async function whileFillingDisk(name: string, script: string, operation: () => Promise<unknown>): Promise<void> {
    const logging = { driver: 'json-file', options: { 'max-size': '100g' } };
    const options = { volumes: ['data:/data'], logging, mem_limit: '64m', deploy: { placement: on(gateway) } };
    await ruche(
      `${deployment('shop', { fill: running(`${script}; sleep 9999`, options) })} --preview ${name} --detach`,
    );
    await operation();
    await expect.poll(stacks, SLOW).not.toContain(`shop--preview-${name}`);
    expect(await docker('volume ls -q')).not.toContain(`preview-${name}`);
    // The other preview is small, so it stays.
    expect(await stacks()).toContain('shop--preview-hogs');
  }

  async function waitForStandby(): Promise<void> {
    const isProtected = async () => {
      const { Volumes }: ClusterVolumes = JSON.parse(await ruche('volume ls --json --no-size'));
      const standby = Volumes.find(({ Name, Standby }) => Name === 'live_data' && Standby)?.Standby;
      return standby?.State === 'current' && standby.FailoverObstacle === undefined;
    };
    await waitFor('the standby would take over', isProtected, OPERATION_TIMEOUT_MS);
  }

  beforeAll(async () => {
    swarm = await LabSwarm.up('hostile', { managers: 3, workers: 0 });
    await ruche('ingress enable');
    await ruche(production('first', 'live.test'));
    await ruche(deployment('shop', { web: running(serve('staging'), { deploy: { labels: route('shop.test') } }) }));
    const primary = (await runningTask('live_app')).node;
    gateway = swarm.hosts.find((host) => host !== primary) ?? '';
  }, LONG.timeout);
  afterAll(() => swarm?.down());

  test('a preview cannot ask for more than the budget', async () => {
    const settings = await ruche('stack previews enable shop --memory 512m --max-networks 3 --disk 50m --yes');
    expect(settings).toMatch(/3 networks and 512 MiB of memory.*50 MiB of a node's disk/s);
    const networks = { a: {}, b: {}, c: {}, d: {} };
    const attempts: Array<[string, object, object?]> = [
      ['--memory 1g', { mem_limit: '600m' }],
      ['--max-networks 4', { networks: Object.keys(networks) }, { networks }],
      ['pids limit', { pids_limit: 1_000_000 }],
      ['--max-replicas 50', { hostname: 'web{{.Task.Slot}}', scale: 50 }],
    ];
    for (const [error, options, rest] of attempts) {
      const greedy = deployment('shop', { web: running('sleep 9999', options) }, rest);
      expect((await tryRuche(`${greedy} --preview greedy`)).stderr).toContain(error);
    }
  });

  test('a release succeeds, and takes the host name of a preview', async () => {
    const hogs = Object.fromEntries(swarm.hosts.map((host) => [host, hog(host)]));
    const web = running(serve('hostile'), { mem_limit: '64m', deploy: { labels: route('shop.test') } });
    await ruche(`${deployment('shop', { ...hogs, web })} --preview hogs`);
    await expect.poll(() => get('hogs.shop.test'), SLOW).toBe('hostile');

    await whileFillingDisk('volume', 'dd if=/dev/zero of=/data/fill bs=1M count=400', async () => {
      expect(await ruche(production('second', 'live.test,hogs.shop.test'))).toContain('previews yield to other stacks');
    });
    expect([await get('live.test'), await get('hogs.shop.test')]).toEqual(['second', 'second']);
    expect(await ruche('history')).toContain(`(disk limit on ${gateway})`);
  });

  test('a drain moves production with its data, and stops the preview', async () => {
    await waitForStandby();
    const { id, node } = await runningTask('live_app');
    await whileFillingDisk('layer', 'dd if=/dev/zero of=/fill bs=1M count=400', async () => {
      await ruche(`node update ${node} --availability drain --yes`);
      await expect.poll(() => commandsOn(() => swarm.socketOf(node)).docker('ps -q'), SLOW).toBe('');
    });
    expect((await runningTask('live_app', id)).node).not.toBe(node);
    await expect.poll(() => get('live.test', '/order'), SLOW).toBe('first');
    await docker(`node update --availability active ${node}`);
    await runningTask(`shop--preview-hogs_${node}`);
  });

  test('production fails over with its data', async () => {
    await waitForStandby();
    const { id, node } = await runningTask('live_app');
    gateway = swarm.hosts.find((host) => host !== node) ?? '';
    await whileFillingDisk('log', `yes ${'x'.repeat(4_000)} | head -c 80000000`, async () => {
      await labOk(['kill', '--lab', swarm.lab.name, node]);
      await expect.poll(() => get('live.test', '/order').catch(String), SLOW).toBe('first');
    });
    expect((await runningTask('live_app', id)).node).not.toBe(node);
  });
});

describe('production on a disk that is smaller than the budget', LONG, () => {
  let networks: readonly NetworkNamespace[] = [];
  let daemon: Daemon;
  const { ruche } = commandsOn(() => daemon.socket);
  const state = () => join(root, 'state');
  const production = (version: string) =>
    deployment('live', { app: running(`echo ${version} >> /data/releases; sleep 9999`, { volumes: ['data:/data'] }) });

  beforeAll(async () => {
    mkdirSync(state(), { recursive: true });
    await succeed('mkfs.ext4', ['-q', '-b', '4096', '-N', '8000', join(root, 'disk'), '400M']);
    await succeed('mount', ['-o', 'loop', join(root, 'disk'), state()]);
    networks = await NetworkNamespace.createBridged(1);
    const [network = expect.unreachable()] = networks;
    daemon = await Daemon.start({ engine: 'embedded', directory: root, network });
    await importBusybox(daemon);
    await daemon.initSwarm();
    await ruche(deployment('old', { db: running('echo row > /data/row; sleep 9999', { volumes: ['data:/data'] }) }));
    await ruche('stack rm old --volumes --yes');
    await ruche(production('0'));
    await ruche('stack previews enable live --yes');
  }, LONG.timeout);
  afterAll(async () => {
    await daemon?.clean();
    await daemon?.stop();
    await succeed('umount', [state()]);
    await daemon?.dispose();
    for (const network of networks) await network.dispose();
  });

  test.each([
    ['volume', 'cat /dev/zero > /data/fill'],
    // The measurement sees neither of these, so only the disk pressure reveals them.
    ['deleted-file', 'exec 3> /fill; rm /fill; cat /dev/zero >&3'],
    ['inodes', 'n=0; while : > /data/$n; do n=$((n + 1)); done'],
  ])('a preview that fills it is evicted, and production keeps its data and its trash: %s', async (name, script) => {
    const fill = running(`sleep 1; (${script}; sleep 9999); sleep 9999`, { volumes: ['data:/data'] });
    await ruche(`${deployment('live', { fill })} --preview ${name} --detach`);
    const isEvicted = async () => !(await ruche('stack ls -q')).includes('preview');
    await waitFor('the preview is evicted', isEvicted, OPERATION_TIMEOUT_MS);

    await ruche(production(name));
    await expect
      .poll(() => runInTask(daemon.socket, 'live_app', 'cat /data/releases'))
      .toMatch(new RegExp(`^0\n.*${name}$`, 's'));
    expect(await ruche('volume ls --trash')).toContain('old_data');
  });
});
