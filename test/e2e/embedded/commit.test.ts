// Compares `docker commit` and `docker diff` on the embedded engine with those of dockerd.
import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, succeed } from '../../support/command.ts';
import { type Dockerd, requiresDockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { buildArchive, dockerSaveArchive, inChunks, member, readMembers } from '../../support/images/archive.ts';

/** The mount points of a container, which the engines create in different ways. */
const MOUNT_POINTS = /^(\.dockerenv|dev|proc|sys|etc\/(hosts|hostname|resolv\.conf|mtab)?$)/;
const CONFIG_FIELDS = 'User ExposedPorts Env Entrypoint Cmd Volumes WorkingDir Labels StopSignal Healthcheck OnBuild';
/** `cap_net_raw+p`, as the attribute security.capability stores it. */
const CAPABILITY = `\0\0\0\x02\0\x20${'\0'.repeat(14)}`;

const LOWER_LAYER =
  'w/ w/gone w/edited w/mode w/owner w/was-file w/hidden w/same w/pair w/tree/ w/tree/a w/tree/sub/ w/tree/sub/b';
const UPPER_LAYER =
  'w/ w/.wh.hidden w/opaque/ w/opaque/old w/opaque/kept w/was-dir/ w/was-dir/a w/moved/ w/moved/a w/private/';
const CHANGE_FILES = `cd /w
  rm gone; rm -r tree; echo more >> edited; chmod 4711 mode; chown 12:34 owner; chmod 700 private; chown 0:0 tool
  rm -r opaque; mkdir opaque; echo new > opaque/new; echo again > opaque/kept
  rm was-file; mkdir was-file; echo a > was-file/a; rm -r was-dir; echo file > was-dir
  rm link; mkdir link; mv moved renamed; mv capable still-capable; ln pair pair2; echo more >> pair2; echo x > one; ln one opaque/two
  ln -s /nowhere dangling; mkfifo fifo; mknod null c 1 3; mkdir -p empty/empty; echo back > hidden
  for name in 'a b' '-C' 'back\\057slash' 'new
line' ü "$(printf 'bad\\377')" ${'x'.repeat(200)}; do echo odd > "./$name"; done
  echo own > /etc/own; echo mounted > /volume/file; echo mounted > /scratch/file; echo 1.2.3.4 name >> /etc/hosts`;

describe('docker commit and docker diff', requiresDockerd, () => {
  let fixture: DaemonFixture;
  let dockerd: Dockerd;
  let archivePath: string;

  const cli = (socket: string, args: readonly string[], input?: Buffer) =>
    succeed('docker', ['-H', `unix://${socket}`, ...args], input && { input });
  const docker = (...args: string[]) => cli(fixture.daemon.socket, args);

  /** Runs `observe` on both engines, and returns the result after it has checked that they agree. */
  async function compare<T>(observe: (socket: string) => Promise<T>): Promise<T> {
    const actual = await observe(fixture.daemon.socket);
    expect(actual).toEqual(await observe(dockerd.socket));
    return actual;
  }

  async function exportOf(socket: string, container: string): Promise<Buffer> {
    await cli(socket, ['export', '-o', archivePath, container]);
    return await readFile(archivePath);
  }

  /** Describes the files of an image, without their times. */
  async function filesOf(socket: string, image: string): Promise<Record<string, unknown>> {
    const container = await cli(socket, ['create', '--network', 'none', image, 'x']);
    const members = await readMembers(inChunks(await exportOf(socket, container), 65_536));
    const described = members
      .filter(({ header }) => !MOUNT_POINTS.test(header.name))
      .map(({ header: { name, kind, mode, uid, gid, linkName, xattrs }, body }) => {
        const content = createHash('sha256').update(body).digest('hex');
        return [name, { kind, mode: mode & 0o7777, uid, gid, linkName, xattrs, content }];
      });
    return Object.fromEntries(described);
  }

  async function changesOf(socket: string, container: string): Promise<string[]> {
    const url = `http://docker/containers/${container}/changes`;
    const changes: Array<{ Path: string; Kind: number }> | null = JSON.parse(
      await succeed('curl', ['-sf', '--noproxy', '*', '--unix-socket', socket, url]),
    );
    return (changes ?? []).map(({ Path, Kind }) => `${'CAD'[Kind]} ${Path}`).sort();
  }

  async function configOf(socket: string, image: string) {
    const [{ Config, Author, Comment, RootFS }] = JSON.parse(await cli(socket, ['image', 'inspect', image]));
    const fields = CONFIG_FIELDS.split(' ').filter((name) => Object.keys(Config[name] ?? {}).length > 0);
    const config = Object.fromEntries(fields.map((name) => [name, Config[name]]));
    return { ...config, Env: Config.Env?.toSorted(), Author, Comment, layers: RootFS.Layers.length };
  }

  beforeAll(async () => {
    fixture = await createDaemonFixture('embedded');
    dockerd = await startDockerd('commit', undefined, SYSTEM_DOCKER);
    archivePath = join(fixture.daemon.directory, 'export.tar');
    const busybox = await exportOf(fixture.daemon.socket, await docker('create', 'busybox'));
    const program = { mode: 0o755, body: 'program', xattrs: new Map([['security.capability', CAPABILITY]]) };
    const lower = [...LOWER_LAYER.split(' '), 'w/link -> tree'].map(member);
    const layers = [
      busybox,
      buildArchive([...lower, { name: 'w/capable', ...program }, { name: 'w/tool', ...program }]),
      buildArchive(UPPER_LAYER.split(' ').map(member)),
    ];
    const { archive } = dockerSaveArchive(['base:latest'], layers, { config: { Env: ['PATH=/bin'] } });
    for (const socket of [fixture.daemon.socket, dockerd.socket]) await cli(socket, ['load'], archive);
  });
  afterAll(async () => {
    await fixture?.dispose();
    await dockerd?.stop();
  });

  test.each(['running', 'stopped'])('find every kind of change in a %s container', async (state) => {
    const { changes, files } = await compare(async (socket) => {
      const mounts = ['-v', '/volume', '--tmpfs', '/scratch'];
      await cli(socket, ['run', '-d', '--name', state, '--network', 'none', ...mounts, 'base', 'sleep', '999']);
      await cli(socket, ['exec', state, 'sh', '-ec', CHANGE_FILES]);
      if (state === 'stopped') await cli(socket, ['kill', state]);
      await cli(socket, ['commit', state, state]);
      return { changes: await changesOf(socket, state), files: await filesOf(socket, state) };
    });
    expect(changes).toEqual(expect.arrayContaining(['D /w/tree', 'D /w/opaque/old', 'C /w/edited', 'A /w/hidden']));
    expect(files['w/still-capable']).toMatchObject({ xattrs: new Map([['security.capability', CAPABILITY]]) });
    expect(files['w/pair2']).toMatchObject({ kind: 'hardLink' });
    // dockerd reads the layer in the same way.
    await docker('save', '-o', archivePath, state);
    await cli(dockerd.socket, ['load', '-i', archivePath]);
    expect(await filesOf(dockerd.socket, state)).toEqual(files);
  });

  test('find nothing in a container that has changed nothing', async () => {
    const changes = await compare(async (socket) => {
      await cli(socket, ['run', '--name', 'idle', '--network', 'none', 'base', 'true']);
      return await changesOf(socket, 'idle');
    });
    expect(changes).toEqual([]);
    expect(await configOf(fixture.daemon.socket, await docker('commit', 'idle'))).toMatchObject({ layers: 3 });
  });

  test.each([
    ['no /etc', []],
    ['its own files', [{ name: 'etc/', kind: 'directory', mode: 0o750, gid: 7 }, 'etc/mtab', '.dockerenv']],
  ] as const)("give a container Docker's files, which are no change, if its image has %s", async (title, members) => {
    const name = title.replaceAll(/\W+/g, '-');
    const busybox = await exportOf(fixture.daemon.socket, await docker('create', 'busybox'));
    const own = members.map((each) => (typeof each === 'string' ? member(each) : each));
    const layers = [busybox, buildArchive([member('.wh.etc')]), buildArchive(own)];
    const { archive } = dockerSaveArchive([`${name}:latest`], layers, { config: { Env: ['PATH=/bin'] } });
    const script = 'stat -c %s:%a /.dockerenv; readlink /etc/mtab; stat -c %u:%g:%a /etc';
    const result = await compare(async (socket) => {
      await cli(socket, ['load'], archive);
      const output = await cli(socket, ['run', '--name', name, '--network', 'none', name, 'sh', '-c', script]);
      const size = await cli(socket, ['container', 'inspect', '--size', '-f', '{{.SizeRw}}', name]);
      return { output, size, changes: await changesOf(socket, name) };
    });
    expect(result).toEqual({ output: expect.stringContaining('0:755\n/proc/mounts'), size: '0', changes: [] });
  });

  test("cAdvisor's file exists from the creation of a container until its removal", async () => {
    const id = await docker('create', 'busybox');
    const path = `${await docker('info', '-f', '{{.DockerRootDir}}/image/{{.Driver}}')}/layerdb/mounts/${id}/mount-id`;
    expect(await readFile(path, 'utf8')).toBe(id);
    await docker('rm', id);
    await expect(readFile(path)).rejects.toThrow('ENOENT');
  });

  test.each([
    [['-a', 'Ann <ann@example.com>', '-m', 'A message']],
    [['-c', 'CMD ["echo", "new"]', '-c', 'ENV A=$A-2 C=3', '-c', 'LABEL b=2', '-c', 'EXPOSE 53/udp', '-c', 'USER 7']],
    [['-c', 'ENTRYPOINT ["echo"]']],
    [['-c', 'CMD one', '-c', 'ENTRYPOINT two', '-c', 'WORKDIR sub', '-c', 'VOLUME /more', '-c', 'ONBUILD RUN true']],
    [['-c', 'HEALTHCHECK NONE']],
    [['-c', 'HEALTHCHECK --retries=5 CMD false']],
  ])("keep the container's settings and apply %j", async (flags) => {
    await compare(async (socket) => {
      const settings = '-e A=1 -e B=2 -l a=1 -w /w -u 0:0 --expose 80 -v /data --stop-signal INT --entrypoint touch';
      const health = '--health-cmd true --health-interval 1h';
      const create = `create --network none ${settings} ${health} base /file`;
      const container = await cli(socket, create.split(' '));
      await cli(socket, ['start', '-a', container]);
      return await configOf(socket, await cli(socket, ['commit', ...flags, container]));
    });
  });

  test('pause a running container unless --pause is false, and leave a paused one paused', async () => {
    const id = await docker('run', '-d', '--network', 'none', 'busybox', 'sleep', '999');
    await Promise.all([docker('commit', id), docker('commit', id)]);
    await docker('commit', '--pause=false', id);
    await docker('pause', id);
    await docker('commit', id);
    const filter = ['-f', `container=${id}`, '--format', '{{.Action}}'];
    const events = async (pattern: RegExp) =>
      (await docker('events', '--since', '1', '--until', '0s', ...filter)).match(pattern)?.join(' ');
    await expect.poll(() => events(/commit/g)).toBe('commit commit commit commit');
    expect(await events(/(un)?pause/g)).toBe('pause unpause pause unpause pause');
  });

  test('fail without an image or a paused container if the request or a file cannot be honored', async () => {
    const id = await docker('run', '-d', '--network', 'none', 'busybox', 'sleep', '999');
    await docker('exec', id, 'touch', '/.wh.bin');
    for (const [args, message] of [
      [[id, 'failed'], 'cannot copy /.wh.bin'],
      [['-c', 'RUN true', id, 'failed'], 'run is not a valid change command'],
      [['missing', 'failed'], 'No such container: missing'],
    ] as const) {
      const { status, stderr } = await run('docker', ['-H', `unix://${fixture.daemon.socket}`, 'commit', ...args]);
      expect([status, stderr]).toEqual([1, expect.stringContaining(message)]);
    }
    expect(await docker('images', '-q', 'failed')).toBe('');
    expect(await docker('inspect', '-f', '{{.State.Status}}', id)).toBe('running');
  });

  test('commit a container whose image was removed, without the labels of a task or a stack', async () => {
    await docker('commit', '-c', 'LABEL own=1', await docker('create', 'busybox'), 'doomed');
    const label = ['-l', 'com.docker.stack.namespace=shop'];
    await docker('run', '--name', 'orphan', '--network', 'none', ...label, 'doomed', 'touch', '/file');
    await docker('rmi', '-f', 'doomed');
    await docker('commit', 'orphan', 'rescued');
    await docker('rm', 'orphan');
    expect(await docker('run', '--rm', '--network', 'none', 'rescued', 'ls', '/file')).toBe('/file');
    expect(await docker('image', 'inspect', '-f', '{{json .Config.Labels}}', 'rescued')).toBe('{"own":"1"}');
  });
});
