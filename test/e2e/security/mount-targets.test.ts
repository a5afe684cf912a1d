// With a volume on /dev, runc would take the volume's `null` for /dev/null, and open the file that it links to for the container.
import { chown, readFile } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { isHardenedRunc } from '../../../src/model/index.ts';
import { parseRuncVersion } from '../../../src/os/index.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture } from '../../support/engines.ts';
import { buildArchive, dockerSaveArchive, member } from '../../support/images/archive.ts';

/** A setting of the container's own network namespace. */
const SETTING = '/proc/sys/net/ipv4/ip_default_ttl';
const NOBODY = 65_534;
const LAYERS = [
  [
    'link -> /dev',
    'hard => link',
    'root -> /',
    'run/',
    'var/',
    'var/run -> ../run',
    'old/',
    'old/link -> /dev',
    'gone -> /dev',
    'sbin/',
    'sbin/docker-init -> /dev/null',
  ],
  ['var/', 'var/other', 'old/', 'old/.wh..wh..opq', '.wh.gone', 'é -> /dev'].map((line) =>
    Buffer.from(line).toString('latin1'),
  ),
];
/** A Docker Engine applies these attributes. The kernel ignores the first one, and the second can make /moved show /forged. */
const FORGED_LAYERS = [
  ['forged/', 'forged/link -> /dev'].map(member),
  [
    { ...member('forged/'), xattrs: new Map([['trusted.overlay.opaque', 'y\n']]) },
    { ...member('moved/'), xattrs: new Map([['trusted.overlay.redirect', '/forged']]) },
  ],
];

/** A daemon without root cannot read the layers of its Docker Engine, so it exports the container, unless runc defends itself. */
const exportsContainers = !isHardenedRunc(parseRuncVersion(await succeed('runc', ['--version'])) ?? '');

describe.each(['embedded', 'docker', ...(exportsContainers ? (['docker without root'] as const) : [])] as const)(
  'mount targets on %s',
  requiresDockerd,
  (engine) => {
    const cleanup = new AsyncDisposableStack();
    let daemon: Daemon;
    const docker = (line: string, ...rest: string[]) => daemon.dockerOk([...line.split(' '), ...rest]);
    const run = (flags: string, script: string) =>
      docker(`run --rm --network none ${flags} links /busybox sh -c`, script);

    async function startDaemon(): Promise<Daemon> {
      if (engine !== 'docker without root')
        return cleanup.adopt(await createDaemonFixture(engine), (fixture) => fixture.dispose()).daemon;
      const dockerd = cleanup.adopt(await startDockerd('mounts'), (started) => started.stop());
      for (const path of [dockerd.directory, dockerd.socket]) await chown(path, NOBODY, NOBODY);
      const options = { dockerSocket: dockerd.socket, user: NOBODY, configuration: { group: 'nogroup' } };
      return cleanup.adopt(await Daemon.start({ engine: 'docker', ...options }), (started) => started.dispose());
    }

    beforeAll(async () => {
      daemon = await startDaemon();
      await daemon.initSwarm();
      const base = [{ name: 'busybox', mode: 0o755, body: await readFile('/bin/busybox') }];
      const layers = [base, ...LAYERS.map((lines) => lines.map(member))].map(buildArchive);
      const input = dockerSaveArchive(['links:latest'], layers).archive;
      await succeed('docker', ['-H', `unix://${daemon.socket}`, 'load'], { input });
      await run('-v hostile:/v', `ln -s ${SETTING} /v/null; ln -s /dev /v/link`);
    });
    afterAll(() => cleanup.disposeAsync());

    test('a task cannot write a kernel setting through a volume that its image puts on /dev', async () => {
      const flags = '-d --no-resolve-image --name attack --restart-condition none --mount src=hostile,dst=/link';
      await docker(`service create ${flags} links /busybox sh -c`, `echo 77; cat ${SETTING} > /link/seen`);
      const state = await waitFor('the task has ended', async () => {
        const text = await docker('service ps --no-trunc --format {{.CurrentState}}:{{.Error}} attack');
        return /^(Complete|Failed|Rejected)/.test(text) && text;
      });
      expect(state).toContain('cannot mount at /link: a symbolic link leads to /dev');
      expect(await run('-v hostile:/v', 'ls /v')).toBe('link\nnull');
    });

    test.each(['/dev', '/link', '/hard', '/é', '/link/pts', '/root', '/root/sys'])(
      'refuses a volume at %s',
      async (target) => {
        await expect(run(`-v hostile:${target}:nocopy`, 'true')).rejects.toThrow(`cannot mount at ${target}:`);
      },
    );

    test('keeps ordinary links, deleted links, /dev/shm and nested volumes working', async () => {
      const flags = '-v /var/run/app --tmpfs /dev/shm -v outer:/data -v inner:/data/a/b -v /old/link -v /gone';
      const mountPoints = (await run(flags, 'cut -d" " -f2 /proc/mounts')).split('\n');
      expect(mountPoints).toEqual(expect.arrayContaining(['/run/app', '/dev/shm', '/data/a/b', '/old/link', '/gone']));
    });

    test('refuses a link at the init program of a container without mounts', async () => {
      await expect(run('--init', 'true')).rejects.toThrow('link leads to /dev/null');
    });

    if (engine === 'docker without root') return;

    test('refuses a link in a volume that binds a directory', async () => {
      const directory = await docker('volume inspect -f {{.Mountpoint}} hostile');
      await docker(`volume create -o type=none -o o=bind -o device=${directory} bound`);
      await expect(run('-v bound:/v -v hostile:/v/link', 'true')).rejects.toThrow('link in a writable volume');
    });

    test('an image cannot hide a link with the attributes of overlayfs', async () => {
      const input = dockerSaveArchive(['forged:latest'], FORGED_LAYERS.map(buildArchive)).archive;
      await succeed('docker', ['-H', `unix://${daemon.socket}`, 'load'], { input });
      const mountAt = (target: string) => docker(`run --rm --network none -v hostile:${target}:nocopy forged true`);
      await expect(mountAt('/forged/link')).rejects.toThrow('link leads to /dev');
      if (engine === 'docker') await expect(mountAt('/moved/link')).rejects.toThrow('cannot mount below /moved');
    });

    test('a restart does not run a task again with a link that it has made', async () => {
      const flags = '-d --no-resolve-image --name twice --restart-condition none --mount src=runs,dst=/a/dev';
      await docker(`service create ${flags} links /busybox sleep 999`);
      const id = await waitFor('the task is running', async () => (await docker('ps -q -f name=twice')) || false);
      await docker(`cp /bin/busybox ${id}:/copy`);
      await docker(`exec ${id} /busybox sh -c`, 'mv /a /b && ln -s / /a');
      const startedAt = await docker(`inspect -f {{.State.StartedAt}} ${id}`);
      await docker(`restart -t 0 ${id}`);
      expect(await docker(`inspect -f {{.State.Status}},{{.State.StartedAt}} ${id}`)).toBe(`exited,${startedAt}`);
      await expect(docker(`restart ${id}`)).rejects.toThrow('belongs to a finished task');
    });

    test('refuses a link in a volume on the way to a target', async () => {
      await expect(run('-v hostile:/v -v hostile:/v/link', 'true')).rejects.toThrow('link in a writable volume');
      await expect(run('-v hostile:/v:ro -v hostile:/v/link', 'true')).rejects.toThrow('link leads to /dev');
    });

    test('refuses a link that the container made in its previous run', async () => {
      await docker('run --name again --network none -v hostile:/a/dev links /busybox sh -c', 'mv /a /b && ln -s / /a');
      await expect(docker('start again')).rejects.toThrow('link leads to /dev');
    });

    if (engine === 'docker') {
      test('refuses a link at the init program that a later mount hides', async () => {
        await expect(run('--init --tmpfs /sbin', 'true')).rejects.toThrow('link leads to /dev/null');
      });

      test.each([
        ['--init -v decoys:/sbin:ro -v hostile:/a/b/link:nocopy', 'link leads to /dev,'],
        ['--ipc shareable -v decoys:/shm:ro,nocopy -v hostile:/a/b/up:nocopy', 'link leads to /dev,'],
        ['--tmpfs /shm/../pts', 'contains ".."'],
      ])('sees the mounts of %s as Docker makes them', async (flags, message) => {
        const lines = ['a/', 'a/b/', 'a/b/link -> /dev', 'a/b/up -> /dev/shm/deep/../..', 'shm -> /dev/shm'];
        const input = dockerSaveArchive(['order:latest'], [buildArchive(lines.map(member))]).archive;
        await succeed('docker', ['-H', `unix://${daemon.socket}`, 'load'], { input });
        await run('-v decoys:/v', 'ln -sfn /a /v/docker-init; ln -sfn /x/y/z /v/deep');
        await expect(docker(`run --rm --network none ${flags} order true`)).rejects.toThrow(message);
      });

      test('refuses a copy into a task that has not started', async () => {
        const id = await docker('create --label com.docker.swarm.task.id=early links true');
        await expect(docker(`cp /etc/passwd ${id}:/copy`)).rejects.toThrow('a task that has not started');
      });
      return;
    }

    test('never starts a container whose mount was redirected after the check', async () => {
      await run('-v devices:/v', 'mknod /v/null c 1 3; touch /v/marker');
      const swap = 'cd /v; while :; do rm -rf a; mkdir a; usleep 20000; rm -rf a; ln -sn /dev a; usleep 20000; done';
      await docker('run -d --name swapper --network none -v shared:/v links /busybox sh -c', swap);
      await waitFor(
        'the swap has hit the time between the check and the mount',
        async () => {
          const output = await run('-v shared:/v -v devices:/v/a', 'ls /dev').catch(String);
          expect(output).not.toContain('marker');
          return output.includes('its path changed while the container was starting');
        },
        100_000,
      );
      await docker('rm -f swapper');
    });
  },
);
