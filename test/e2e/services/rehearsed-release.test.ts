// A site without data is released with rehearsals. The tests build on each other.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { withShortMonitor } from '../../support/short-waits.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';

const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 200 };

describe('a rehearsed release', { timeout: 300_000 }, () => {
  let swarm: LabSwarm;
  let root: string;
  const { ruche, tryRuche } = commandsOn(() => swarm.socketOf('node1'));

  /** Deploys a site on node1, whose home page has a status after the task has waited for some seconds. */
  function deploy(options: string, { image = 'busybox', status = 200, seconds = 0 }) {
    const page = `#!/bin/sh\nprintf "Status: ${status} Home\\r\\n\\r\\n"`;
    const script = `mkdir -p /www/cgi-bin; echo '${page}' > /www/cgi-bin/index.cgi; chmod +x /www/cgi-bin/index.cgi
      sleep ${seconds}; exec httpd -f -p 8000 -h /www`;
    const route = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '8000', 'ruche.http.tls': 'off' };
    const web = withShortMonitor({
      image,
      command: ['sh', '-c', script],
      stop_signal: 'SIGKILL',
      deploy: {
        labels: { ...route, ...(status === 500 && { 'ruche.update.deadline': '5s' }) },
        placement: { constraints: ['node.hostname == node1'] },
      },
    });
    writeFileSync(join(root, 'compose.yaml'), JSON.stringify({ name: 'shop', services: { web } }));
    return tryRuche(`deploy --yes --pull never -f ${root}/compose.yaml ${options}`.trim());
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-rehearsed-'));
    swarm = await LabSwarm.up('rehearsed', { managers: 3, workers: 0 });
    const { status, stdout, stderr } = await deploy('', {});
    expect(status, stdout + stderr).toBe(0);
  }, 300_000);
  afterAll(async () => {
    await swarm?.down();
    rmSync(root, { recursive: true, force: true });
  });

  test('is stopped in the clone if its home page fails', async () => {
    const history = await ruche('stack history shop');
    const { status, stdout } = await deploy('--rehearse', { status: 500 });
    expect(stdout).toMatch(/The rehearsal failed: shop_web: GET shop.test\/ worked .* HTTP status 500/);
    expect([status, await ruche('stack history shop')]).toEqual([1, history]);
  });

  test('succeeds although the manager with the tag of its image dies during the rehearsal', async () => {
    const { docker } = commandsOn(() => swarm.socketOf('node3'));
    await docker('run --name source busybox touch /new');
    await docker('commit source site:2');
    await expect.poll(() => ruche('stack ls'), POLL).not.toContain('--clone-');
    const deployment = deploy('--rehearse', { image: 'site:2', seconds: 10 });
    const tasks = () => commandsOn(() => swarm.socketOf('node1')).docker('ps --format {{.Image}}');
    await expect.poll(tasks, POLL).toContain('site:2');
    await labOk(['kill', '--lab', swarm.lab.name, 'node3']);
    const { status, stdout, stderr } = await deployment;
    expect(status, stdout + stderr).toBe(0);
    expect(await ruche('exec -n shop_web ls /new')).toBe('/new');
  });
});
