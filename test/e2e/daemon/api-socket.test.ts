// A container's mounted Docker socket, and the other things that a running container needs, outlive the daemon.
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { globalAgent } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { serverVersion } from '../../../src/api/index.ts';
import { findHelperProcesses } from '../../../src/os/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture, engineKinds } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { bundleNextVersion, NEXT_VERSION } from '../../support/next-version.ts';

/** The ID of the group `daemon` on Debian. */
const GROUP_ID = 1;
const words = (line: string) => line.split(' ');

describe.each(engineKinds)('the %s engine', (engine) => {
  describe('the mounted Docker socket', engine === 'docker' ? requiresDockerd : {}, () => {
    let fixture: DaemonFixture;
    let daemon: Daemon;
    const docker = (line: string, ...rest: string[]) => daemon.dockerOk([...words(line), ...rest]);
    const relays = () => findHelperProcesses('api-relay', join(daemon.directory, 'state/api'));
    const pidOf = (container: string) => docker('inspect -f {{.State.Pid}}', container);
    const task = () => docker('ps -q -f label=com.docker.swarm.service.name=proxy');
    const versionAt = async (pid: string, path: string) =>
      ((await apiCallOk(`/proc/${pid}/root${path}`, 'GET', '/version')) as { Version: string }).Version;

    beforeAll(async () => {
      const network = await NetworkNamespace.create();
      fixture = await createDaemonFixture(engine, { network, configuration: { group: 'daemon' } });
      ({ daemon } = fixture);
      await daemon.initSwarm();
    });
    afterAll(() => fixture?.dispose());

    test('needs no relay process until a container mounts it', async () => {
      expect(await relays()).toEqual([]);
    });

    test('serves the API of Ruche through a restart, a crash and an upgrade', async () => {
      await daemon.dockerOk(words('secret create token -'), { input: 'hunter2' });
      await docker(
        'service create -d --name proxy --no-resolve-image --secret token --stop-grace-period 0s',
        ...words('--restart-condition on-failure --restart-delay 0s --health-interval 1s --health-cmd true'),
        ...words('--mount type=bind,src=/var/run/docker.sock,dst=/docker.sock,ro busybox sleep 86400'),
      );
      await docker(
        'run -d --name tool --network none -v /run/docker.sock:/short:ro',
        ...words(`-v ${daemon.socket}:/own --mount type=bind,src=/var/run//docker.sock,dst=/long busybox sleep 86400`),
      );
      const container = await waitFor('the task is running', async () => (await task()) || undefined);
      await waitFor('the task is healthy', async () => (await docker('service ls --format {{.Replicas}}')) === '1/1');
      await docker('exec -d', container, 'sleep', '4242');
      const [taskPid, toolPid] = [await pidOf(container), await pidOf('tool')];
      const versions = () =>
        Promise.all([
          versionAt(taskPid, '/docker.sock'),
          ...['/short', '/long', '/own'].map((path) => versionAt(toolPid, path)),
        ]);
      const { Version } = (await daemon.get('/version')).body as { Version: string };
      expect(await versions()).toEqual(Array(4).fill(Version));
      const { mode, gid } = await stat(`/proc/${taskPid}/root/docker.sock`);
      expect([mode & 0o777, gid]).toEqual([0o660, GROUP_ID]);

      const next = join(daemon.directory, 'next.mjs');
      await bundleNextVersion(next);
      const steps = [
        { end: () => daemon.stop(), program: undefined, version: Version },
        { end: () => daemon.kill(), program: undefined, version: Version },
        { end: () => daemon.stop(), program: next, version: serverVersion(NEXT_VERSION) },
      ];
      for (const { end, program, version } of steps) {
        // Idle connections end with the daemon, and a request could reuse one before the relay has closed it.
        globalAgent.destroy();
        await end();
        // These requests start while no daemon is running.
        const [found] = await Promise.all([versions(), daemon.launch(program)]);
        expect(found).toEqual(Array(4).fill(version));
      }

      expect([await task(), await pidOf(container)]).toEqual([container, taskPid]);
      expect(await docker('exec', container, ...words('cat /run/secrets/token'))).toBe('hunter2');
      expect(await docker('exec', container, 'ps')).toContain('sleep 4242');
      const healthLog = () => docker('inspect -f', '{{json .State.Health.Log}}', container);
      const before = await healthLog();
      await waitFor('another health check has run', async () => (await healthLog()) !== before);
    });

    test('is restored for tasks and containers with a restart policy after the relay is killed', async () => {
      const restarts = engine === 'docker';
      if (restarts)
        await docker(
          'run -d --name always --restart always --stop-timeout 0 --network none -v /run/docker.sock:/s busybox sleep 86400',
        );
      const [oldTask, toolPid] = [await task(), await pidOf('tool')];
      const oldPid = restarts ? await pidOf('always') : '';
      for (const pid of await relays()) process.kill(pid, 'SIGKILL');
      const replacement = await waitFor('the task is replaced', async () => {
        const id = await task();
        return id !== '' && id !== oldTask && id;
      });
      expect(await versionAt(await pidOf(replacement), '/docker.sock')).toBe(serverVersion(NEXT_VERSION));
      if (restarts) {
        await waitFor('the container has restarted', async () => ![oldPid, '0'].includes(await pidOf('always')));
        expect(await versionAt(await pidOf('always'), '/s')).toBe(serverVersion(NEXT_VERSION));
      }
      await expect.poll(() => daemon.output).toMatch(/tool.*restart the container/);
      expect(await pidOf('tool')).toBe(toolPid);
    });

    test('is removed when the daemon stops and no container mounts it', async () => {
      await daemon.clean();
      await daemon.stop();
      await waitFor('the relay has exited', async () => (await relays()).length === 0);
      expect(existsSync(join(daemon.directory, 'state/api'))).toBe(false);
    });
  });
});

test("dockerSocketMount=host leaves the host's path unchanged", async () => {
  const fixture = await createDaemonFixture('embedded', { configuration: { dockerSocketMount: 'host' } });
  try {
    const mount = '--mount type=bind,src=/var/run/docker.sock,dst=/s';
    const { stderr } = await fixture.daemon.docker(words(`create --name tool ${mount} busybox true`));
    if (existsSync('/var/run/docker.sock'))
      expect(await fixture.daemon.dockerOk(['inspect', '-f', '{{(index .Mounts 0).Source}}', 'tool'])).toBe(
        '/var/run/docker.sock',
      );
    else expect(stderr).toContain('bind source path does not exist: /var/run/docker.sock');
  } finally {
    await fixture.dispose();
  }
});
