import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import type { ClusterVolumes } from '../../../src/contract/index.ts';
import { labHostAddress } from '../../../src/lab/index.ts';
import { LEVEL_0_8 } from '../../../src/model/index.ts';
import { commandsOn, requiresBtrfs } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { writeProjectFile } from '../../support/compose/project-directory.ts';
import { buildPreviousRelease, nodeOf, withRelease } from '../../support/previous-release.ts';
import { OPERATION_TIMEOUT_MS } from '../../support/timing.ts';
import { runningTaskIds, startOldCluster } from '../../support/upgrade-lab.ts';

const PORT = 81;
const WRITE_INTERVAL_MS = 200;
const POLL = { timeout: OPERATION_TIMEOUT_MS, interval: 1_000 };
const LONG = { timeout: 900_000 };

/** Appends its query to a file in the volume, and responds with the variable. Compose turns `$$` into `$`. */
const CGI = `#!/bin/sh
echo $$QUERY_STRING >> /data/rows && printf 'Content-Type: text/plain\\r\\n\\r\\n%s' $$GREETING`;
const SERVE = 'mkdir /cgi-bin; echo "$$CGI" > /cgi-bin/add; chmod +x /cgi-bin/add; exec httpd -f -h /';

const PROJECT = {
  name: 'shop',
  services: {
    app: {
      image: 'app:1',
      command: ['sh', '-c', SERVE],
      // biome-ignore lint/suspicious/noTemplateCurlyInString: This is a variable of Compose.
      environment: { CGI, GREETING: '${GREETING:?}' },
      stop_signal: 'KILL',
      ports: [`${PORT}:80`],
      volumes: ['data:/data'],
      deploy: { labels: { 'ruche.volume.standby': '2s' } },
    },
  },
  volumes: { data: {} },
};

/** Writes one row after another through a host. `stop` returns the rows, and the distinct responses and errors. */
function keepWriting(address: string) {
  const rows: string[] = [];
  const responses = new Set<string>();
  const stopped = new AbortController();
  onTestFinished(() => stopped.abort());

  async function write(): Promise<void> {
    while (!stopped.signal.aborted) {
      const row = `row${rows.length}`;
      rows.push(row);
      const response = fetch(`http://${address}:${PORT}/cgi-bin/add?${row}`).then((reply) => reply.text());
      responses.add(await response.catch((error) => `${new Date().toISOString()} ${row} ${error}`));
      await delay(WRITE_INTERVAL_MS);
    }
  }

  const writing = write();
  return {
    async stop() {
      stopped.abort();
      await writing;
      return { rows, responses: [...responses] };
    },
  };
}

describe('an application that version 0.7.0 has protected', { ...withRelease('0.7.0'), ...LONG }, () => {
  test('keeps its standby, snapshots and variables in an upgrade under traffic', requiresBtrfs, async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-upgrade-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const oldRelease = { version: '0.7.0', program: await buildPreviousRelease('0.7.0') };
    const newRelease = { version, program: resolve('dist/ruche.mjs') };
    const { swarm, runLab, install, featureLevel } = await startOldCluster(oldRelease, newRelease, 3, 0);
    let gateway = 'node1';
    const { ruche, tryRuche, runningTask } = commandsOn(() => swarm.socketOf(gateway));
    const oldRuche = (line: string) =>
      succeed(nodeOf(oldRelease.program), [oldRelease.program, ...line.split(' ')], {
        env: { DOCKER_HOST: `unix://${swarm.socketOf(gateway)}` },
        timeoutMs: OPERATION_TIMEOUT_MS,
      });
    const storedRows = async () => (await ruche('exec -n shop_app cat /data/rows')).split('\n');
    const standby = async () => {
      const listing: ClusterVolumes = JSON.parse((await tryRuche('volume ls --json --no-size')).stdout);
      return listing.Volumes.find(({ Services }) => Services.length > 0)?.Standby;
    };
    const deploy = `deploy --yes --pull never -f ${writeProjectFile(directory, 'shop/compose.yaml', JSON.stringify(PROJECT))}`;

    await importImages({ socket: swarm.socketOf(gateway) }, { 'app:1': [] });
    await oldRuche('env set -p shop GREETING=hello');
    const standbyHost = /The standby of shop_app on (\w+)/.exec(await oldRuche(deploy))?.[1];
    await ruche('exec -n shop_app sh -c', ['echo first > /data/rows']);
    const snapshot = await oldRuche('volume snapshot create --quiet shop_app');

    const primary = await runningTask('shop_app');
    gateway = swarm.hosts.find((host) => host !== primary.node && host !== standbyHost) ?? '';
    const writer = keepWriting(labHostAddress(swarm.lab, { name: gateway }));
    const tasks = await runningTaskIds(swarm);
    for (const host of swarm.hosts) await install(newRelease, host);
    await expect.poll(featureLevel, POLL).toBe(LEVEL_0_8);

    // The deployment fails unless the cluster still has the variable.
    await ruche(deploy);
    expect(await runningTaskIds(swarm)).toEqual(tasks);
    const { rows, responses } = await writer.stop();
    expect(responses).toEqual(['hello']);
    expect(await ruche('volume snapshot ls --quiet shop_app')).toContain(snapshot);

    // Once the standby has the last row, a failover must lose none.
    await expect.poll(standby, POLL).toMatchObject({ Hostname: standbyHost, State: 'current' });
    const lastWrite = Date.now();
    await expect.poll(async () => Date.parse((await standby())?.CopiedAt ?? ''), POLL).toBeGreaterThan(lastWrite);
    await runLab(newRelease, 'kill', primary.node);
    expect((await runningTask('shop_app', primary.id)).node).toBe(standbyHost);
    expect(await storedRows()).toEqual(['first', ...rows]);

    await swarm.start(primary.node);
    await expect
      .poll(() => tryRuche('volume snapshot ls --quiet shop_app'), POLL)
      .toMatchObject({
        stdout: expect.stringContaining(snapshot),
      });
    await ruche(`volume restore shop_app --yes --snapshot ${snapshot}`);
    expect(await storedRows()).toEqual(['first']);
  });
});
