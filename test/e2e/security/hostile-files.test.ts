import { lstat, mkdir, mkdtemp, readdir, rm, utimes, writeFile } from 'node:fs/promises';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import {
  type ArchiveEntry,
  buildArchive,
  dockerSaveArchive,
  inChunks,
  member,
  readMembers,
} from '../../support/images/archive.ts';
import { isSoak } from '../../support/tier.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const RUNS = isSoak ? 80 : 3;
/** Every file in the host's directory contains this word, which is also a user in its passwd file. */
const MARKER = 'hostmarker';
const HOST_FILES = ['a', 'passwd', 'group', 'hosts', 'run', 'b/a', 'b/passwd'];

const host = await mkdtemp(join(tmpdir(), 'ruche-e2e-host-'));
let fixture: DaemonFixture;
let busyboxLayer: Buffer;
let initialState: unknown;

beforeAll(async () => {
  await mkdir(join(host, 'b'));
  for (const name of HOST_FILES) {
    await writeFile(join(host, name), `#!/bin/sh\necho >${host}/ran\n${MARKER}:x:4242:4242::/${MARKER}:/bin/sh\n`, {
      mode: 0o755,
    });
    // The kernel updates an access time that is older than the modification time, so this reveals a read.
    await utimes(join(host, name), 1000, 2000);
  }
  initialState = await hostState();
  fixture = await createDaemonFixture('embedded');
  await docker('create', '--name', 'base', 'busybox');
  busyboxLayer = (await call('GET', '/containers/base/export')).body;
});
afterEach(async () => {
  await fixture.daemon.clean();
  expect(await hostState()).toEqual(initialState);
});
afterAll(async () => {
  await fixture?.dispose();
  await rm(host, { recursive: true });
});

const docker = (...args: string[]) => fixture.daemon.dockerOk(args);
const archivePath = (container: string, path: string) =>
  `/containers/${container}/archive?path=${encodeURIComponent(path)}`;

/** Returns what changes if a file in the host's directory is read, written, linked, created, removed or run. */
async function hostState() {
  const names = ['.', ...(await readdir(host, { recursive: true })).sort()];
  return await Promise.all(
    names.map(async (name) => {
      const stats = await lstat(join(host, name));
      return { name, changedAt: stats.ctimeMs, readAt: stats.isFile() ? stats.atimeMs : 0 };
    }),
  );
}

/** Sends an API request, and checks that the response reveals nothing. `isOk` is false for an error or an incomplete response. */
async function call(method: string, path: string, content?: Buffer | object): Promise<{ isOk: boolean; body: Buffer }> {
  const isJson = content !== undefined && !Buffer.isBuffer(content);
  const headers = { 'content-type': isJson ? 'application/json' : 'application/x-tar' };
  const chunks: Buffer[] = [];
  const isOk = await new Promise<boolean>((resolve) => {
    const outgoing = request({ socketPath: fixture.daemon.socket, method, path, headers, agent: false }, (response) => {
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('close', () => resolve(response.complete && (response.statusCode ?? 500) < 300));
    });
    outgoing.on('error', () => resolve(false));
    outgoing.end(isJson ? JSON.stringify(content) : content);
  });
  const body = Buffer.concat(chunks);
  expect(body.includes(`${MARKER}:x`), `${method} ${path} returned a file of the host`).toBe(false);
  return { isOk, body };
}

/** GNU tar decodes these escapes in its arguments. */
const escaped = (path: string) => path.replaceAll('/', '\\057');
const plainName = fc.constantFrom('a', 'b', 'etc', 'passwd', 'group', 'hosts');
const oddName = fc.constantFrom(
  escaped(`${host}/a`),
  escaped(host),
  '-C',
  '--to-command=sh',
  '$(run)',
  'a\nb',
  '*',
  ' ',
  '\xff',
);
const name = fc.oneof({ arbitrary: plainName, weight: 4 }, oddName);
const linkTarget = fc.oneof(
  fc
    .tuple(
      fc.constantFrom(
        '',
        '../../../../../../../../../..',
        '/..',
        '/proc/self/root',
        '/proc/1/root',
        '/proc/self/fd/4/../../..',
      ),
      fc.constantFrom('', '/a', '/b', '/passwd', '/run', '/new'),
    )
    .map(([prefix, suffix]) => prefix + host + suffix),
  fc.constantFrom('/', '..', '.', 'a', '/etc', '/b/a', '/usr/bin/mount'),
);

/** Returns the members of a directory. Their names are unique, so that most archives are valid. */
function directoryContents(depth: number): fc.Arbitrary<ArchiveEntry[]> {
  const leaf = fc.oneof(
    { arbitrary: linkTarget.map((linkName): ArchiveEntry[] => [{ name: '', kind: 'symlink', linkName }]), weight: 3 },
    fc.constantFrom<ArchiveEntry[]>(
      [{ name: '', mode: 0o4755, body: `#!/bin/sh\necho >${host}/ran\n` }],
      [{ name: '', kind: 'fifo' }],
      [{ name: '', kind: 'characterDevice', deviceMajor: 1, deviceMinor: 5 }],
      [{ name: '', kind: 'characterDevice' }],
    ),
  );
  const directory = () =>
    fc
      .tuple(directoryContents(depth - 1), fc.nat(5))
      .map(([members, opacity]): ArchiveEntry[] => [
        { name: '', kind: 'directory', mode: 0o755 },
        ...(opacity === 0 ? [{ name: '/.wh..wh..opq' }] : []),
        ...members.map((each) => ({ ...each, name: `/${each.name}` })),
      ]);
  const entry = fc.tuple(name, depth === 0 ? leaf : fc.oneof(leaf, directory()));
  return fc
    .uniqueArray(entry, { minLength: 2, maxLength: 5, selector: ([entryName]) => entryName })
    .map((entries) =>
      entries.flatMap(([prefix, members]) => members.map((each) => ({ ...each, name: prefix + each.name }))),
    );
}

/** A tree with a hard link to one of its files or symlinks. */
const tree = directoryContents(2).map((members): ArchiveEntry[] => {
  const target = members.find(({ kind, name }) => kind === 'symlink' || (kind === undefined && !name.includes('.wh.')));
  return target === undefined ? members : [...members, { name: 'hard', kind: 'hardLink', linkName: target.name }];
});
/** Members that try to leave the destination, directly or through the symlinks of earlier members. */
const escapes = fc.array(
  fc.oneof(
    fc.tuple(plainName, plainName).map(([parent, child]) => member(`${parent}/${child}`)),
    fc.tuple(plainName, plainName).map(([parent, child]) => member(`stolen => ${parent}/${child}`)),
    fc.constantFrom(member(`../../../../../..${host}/a`), member(`${host}/a`), member(`stolen => ${host}/a`)),
  ),
  { maxLength: 2 },
);
const upload = fc.tuple(tree, escapes).map(([members, extra]) => buildArchive([...members, ...extra]));

/** The engine looks into /etc by itself, so most layers get one of these in addition to its random files. */
const etcDirectory = fc.constantFrom(
  [`etc -> ${host}`],
  ['etc/'],
  ['etc/', `etc/passwd -> ${host}/passwd`, `etc/group -> ${host}/group`, `etc/resolv.conf -> ${host}/a`],
  ['etc/', 'etc/hosts -> /usr/bin/mount', 'etc/hostname -> /usr/bin/tar'],
);
const layer = fc
  .tuple(tree, etcDirectory)
  .map(([members, etc]) => [...members.filter(({ name }) => !/^(etc\b|hard$)/.test(name)), ...etc.map(member)]);

const scenario = fc.record({
  layers: fc.array(fc.oneof(tree, { arbitrary: layer, weight: 3 }), { minLength: 2, maxLength: 4 }),
  uploads: fc.array(upload, { minLength: 3, maxLength: 3 }),
  /** These choose among the paths in the layers. */
  choices: fc.array(fc.nat(), { minLength: 64, maxLength: 64 }),
});

/** A scenario whose containers are known to start. */
const STARTABLE_TREE = ['a/', 'a/a/', 'a/a/a', 'a/passwd', `a/b -> ${host}`, 'b/', 'b/a'].map(member);
const startable = { layers: [STARTABLE_TREE], uploads: [buildArchive(STARTABLE_TREE)], choices: [0] };

/** Turns the files that the engine manages into scripts, and keeps swapping directories for symlinks to the host. */
const SWAP_FOREVER = `for path in /etc/hosts /etc/hostname; do printf '#!/bin/sh\\necho >${host}/ran' >$path; chmod 755 $path; done
while :; do for path in /a /b /etc/a /a/a /a/b /volume/a /volume/b; do
  mv $path $path.old; ln -s ${host} $path; rm $path; mv $path.old $path || mkdir $path; done 2>/dev/null; done`;

test('no operation on hostile images, volumes and containers reads, changes or runs a file of the host', {
  timeout: TEST_TIMEOUT_MS + RUNS * 60_000,
}, async () => {
  const succeeded = new Set<string>();
  const attempt = async (label: string, ...args: Parameters<typeof call>) => {
    const response = await call(...args);
    if (response.isOk) succeeded.add(label);
    expect(await hostState(), `after ${args[0]} ${args[1]}`).toEqual(initialState);
    return response;
  };
  const property = fc.property(scenario, async ({ layers, uploads, choices }) => {
    let turn = 0;
    const choose = <T>(values: readonly T[]) => values[(choices[turn++ % choices.length] ?? 0) % values.length] as T;
    const paths = layers.flat().map((each) => `/${each.name.replace('/.wh..wh..opq', '')}`);
    const oddPaths = paths.filter((path) => /\/[-\\][^/]*$/.test(path)).slice(-3);
    const somePath = () => choose(paths) + choose(['', '', '', '/', '/.', '/a', '/passwd']);
    const accessFiles = async (container: string, state: string) => {
      for (const path of [somePath(), somePath(), '/volume']) {
        await attempt(`stat ${state}`, 'HEAD', archivePath(container, path));
        await attempt(`read ${state}`, 'GET', archivePath(container, path));
        await attempt(`write ${state}`, 'PUT', archivePath(container, path), choose(uploads));
      }
      for (const path of ['/', ...oddPaths]) await attempt(`read ${state}`, 'GET', archivePath(container, path));
      await attempt(`export ${state}`, 'GET', `/containers/${container}/export`);
      await attempt(`diff ${state}`, 'GET', `/containers/${container}/changes`);
      // Without a pause, the container keeps swapping its directories during the commit.
      const commitPath = `/commit?container=${container}&repo=committed&pause=${choose([0, 0, 1])}`;
      if ((await attempt(`commit ${state}`, 'POST', commitPath)).isOk) {
        await attempt('save', 'GET', '/images/committed/get');
        await attempt('remove image', 'DELETE', '/images/committed');
      }
      await attempt('size', 'GET', `/containers/${container}/json?size=1`);
    };
    const create = (container: string, config: object) =>
      attempt('create', 'POST', `/containers/create?name=${container}`, {
        Image: 'hostile',
        Cmd: ['/bin/sh', '-c', SWAP_FOREVER],
        ...config,
      });
    const volume = (Target: string, Source?: string) => ({ Type: 'volume', Target, Source });

    const { archive } = dockerSaveArchive(
      ['hostile:latest'],
      [busyboxLayer, ...layers.map((members) => buildArchive(members))],
    );
    await attempt('load', 'POST', '/images/load', archive);
    await attempt('import', 'POST', '/images/create?fromSrc=-&repo=imported', choose(uploads));
    const dockerfile = { name: 'Dockerfile', body: 'FROM scratch\nCOPY . /\n' };
    const buildContext = buildArchive([dockerfile, ...choose(layers), member(`.dockerignore -> ${host}/a`)]);
    await attempt(
      'build',
      'POST',
      `/build?networkmode=none&dockerfile=${choose(['Dockerfile', 'Dockerfile', 'a', 'a/a'])}`,
      buildContext,
    );
    expect((await create('user', { User: MARKER })).isOk, 'the user was found on the host').toBe(false);

    // This container often cannot start, because its mount points and its working directory are hostile.
    const Mounts = [
      volume(choose(paths)),
      { Type: 'tmpfs', Target: `${choose(paths)}/b`, TmpfsOptions: { Mode: 0o777 } },
    ];
    await create('mounts', { WorkingDir: somePath(), HostConfig: { NetworkMode: 'none', Mounts } });
    await accessFiles('mounts', 'created');
    await attempt('start', 'POST', '/containers/mounts/start');

    await create('swapper', { HostConfig: { NetworkMode: 'none', Mounts: [volume('/volume', 'shared')] } });
    await create('neighbor', { HostConfig: { Mounts: [volume('/volume', 'shared'), volume('/volume/a/b')] } });
    if ((await attempt('start', 'POST', '/containers/swapper/start')).isOk) {
      await accessFiles('swapper', 'running');
      await accessFiles('neighbor', 'created');
      const exec = await fixture.daemon.docker(['exec', '-u', MARKER, 'swapper', '/bin/true']);
      expect(exec.status, 'the user was found on the host').not.toBe(0);
      await attempt('kill', 'POST', '/containers/swapper/kill');
      await accessFiles('swapper', 'stopped');
    }

    for (const container of (await docker('ps', '-aq')).split('\n').filter(Boolean))
      await docker('rm', '-fv', container);
    await call('DELETE', '/volumes/shared');
    for (const image of ['hostile', 'imported']) await attempt('remove image', 'DELETE', `/images/${image}`);
    expect(await docker('volume', 'ls', '-q')).toBe('');
  });
  // A run takes seconds, and a changed marker stays changed, so shrinking is of no use.
  await fc.assert(property, {
    numRuns: RUNS,
    examples: [[startable]],
    endOnFailure: true,
    ...(process.env.SEED && { seed: Number(process.env.SEED) }),
  });
  const fileOperations = ['stat', 'read', 'write', 'export', 'diff', 'commit'].flatMap((operation) =>
    ['created', 'running', 'stopped'].map((state) => `${operation} ${state}`),
  );
  expect([...succeeded]).toEqual(expect.arrayContaining([...fileOperations, 'size', 'remove image']));
});

/** A setting of the container's own network namespace. */
const SETTING = '/proc/sys/net/ipv4/ip_default_ttl';
/** Writes to all that the runtime may have mistaken for /dev/null. Exits with 77 after an escape, and otherwise with 42. */
const ESCAPE = [
  `for file in /dev/null /proc/keys /proc/timer_list ${SETTING}; do (echo 77 >$file); done`,
  '(echo 77); (echo 77 >&0)',
  `grep -q 77 ${SETTING} && exit 77`,
  'for file in /dev/own /sys/own /own; do test -e $file && exit 77; done',
  // A mount whose target is a link to this path creates a directory there, inside the container. The host has a file.
  `test -f ../../../../../../../..${host}/a && exit 77`,
  'exit 42',
].join('; ');

const redirection = fc.oneof(
  fc.constantFrom('/dev', '../../dev', '/', '/dev/pts', '/proc', '/proc/self/cwd/dev', '/sys'),
  fc.constantFrom('/a', '/b/a', '/v', '/v/a', '/tmp', '/dev/shm', 'new'),
  linkTarget,
);
const mountScenario = fc.record({
  imageLinks: fc.dictionary(fc.constantFrom<string>('a', 'b/a', 'v/a', 'dev', 'etc/hosts'), redirection, {
    minKeys: 1,
  }),
  volumeLinks: fc.dictionary(fc.constantFrom<string>('a', 'dev', 'pts', 'ptmx', 'console'), redirection),
  mounts: fc.uniqueArray(
    fc.record({
      target: fc.constantFrom('/a', '/a/dev', '/b', '/b/a', '/v', '/v/a', '/v/a/dev'),
      readOnly: fc.boolean(),
    }),
    { minLength: 1, maxLength: 3, selector: ({ target }) => target },
  ),
  execDirectory: fc.constantFrom('/', '/a', '/v/a', '/proc/self/fd/7', '/proc/self/fd/8'),
});

test('no mount target or volume content lets a task, a container, an exec or a build step reach the host', {
  timeout: TEST_TIMEOUT_MS + RUNS * 60_000,
}, async () => {
  await fixture.daemon.initSwarm();
  const confined = new Set<string>();
  const check = async (way: string, exitCode: number) => {
    expect(exitCode, `${way} has escaped`).not.toBe(77);
    expect(await hostState(), `after ${way}`).toEqual(initialState);
    if (exitCode === 42) confined.add(way);
  };
  const statusOf = async (...args: string[]) => (await fixture.daemon.docker(args)).status;
  let runs = 0;
  const property = fc.property(mountScenario, async ({ imageLinks, volumeLinks, mounts, execDirectory }) => {
    const id = `mounts${runs++}`;
    const links = Object.entries(imageLinks).map(([path, target]) => member(`${path} -> ${target}`));
    await call(
      'POST',
      '/images/load',
      dockerSaveArchive([`${id}:latest`], [busyboxLayer, buildArchive(links)]).archive,
    );
    const makeLinks = Object.entries({ ...volumeLinks, null: SETTING })
      .map(([path, target]) => `ln -sfn ${target} ${path}`)
      .join('; ');
    const fill = `cd /fill; touch own; ${makeLinks}`;
    await docker('run', '--rm', '--network=none', '-v', `${id}:/fill`, 'busybox', 'sh', '-ec', fill);
    const mountFlags = (source: string) =>
      mounts.map(({ target, readOnly }) => `--mount=${source},target=${target},readonly=${readOnly}`);
    const shell = [...mountFlags(`source=${id}`), id, '/bin/sh', '-c'];

    await check('run', await statusOf('run', '--rm', '--network=none', ...shell, ESCAPE));

    if ((await statusOf('run', '-d', '--name', id, '--network=none', ...shell, 'sleep 999')) === 0) {
      await statusOf('exec', '-w', '/dev', id, '/bin/sh', '-c', makeLinks);
      await check('exec', await statusOf('exec', '-w', execDirectory, id, '/bin/sh', '-c', ESCAPE));
    }
    await docker('rm', '-f', id);

    await docker(
      'service',
      'create',
      '-d',
      '--no-resolve-image',
      '--name',
      id,
      '--restart-condition=none',
      ...shell,
      ESCAPE,
    );
    const error = await waitFor(
      'the task has failed',
      async () => (await docker('service', 'ps', '--no-trunc', '--format={{.Error}}', id)) || false,
    );
    await check('task', Number(/non-zero exit \((\d+)\)/.exec(error)?.[1]));
    await docker('service', 'rm', id);

    const cache = `type=cache,id=${id}`;
    const body = `FROM busybox\nRUN --mount=${cache},target=/fill ${fill}\nFROM ${id}\nCOPY --from=0 /etc/group /\nRUN ${mountFlags(cache).join(' ')} ${ESCAPE}`;
    const built = await call('POST', '/build?networkmode=none', buildArchive([{ name: 'Dockerfile', body }]));
    await check('build', Number(/non-zero code: (\d+)/.exec(built.body.toString())?.[1]));
  });
  const linkedTo = (a: string) => ({
    imageLinks: { a },
    volumeLinks: {},
    mounts: [{ target: '/a' as const, readOnly: false }],
    execDirectory: '/' as const,
  });
  await fc.assert(property, {
    numRuns: RUNS + 3,
    examples: [[linkedTo('/tmp')], [linkedTo('/dev')], [linkedTo('/sys')]],
    endOnFailure: true,
    ...(process.env.SEED && { seed: Number(process.env.SEED) }),
  });
  expect([...confined]).toEqual(['run', 'exec', 'task', 'build']);
});

test('a file name with backslash escapes names only that file', async () => {
  const path = `/tmp/${escaped(`${host}/a`)}`;
  await docker('run', '-d', '--name', 'box', 'busybox', 'sleep', '999');
  await docker('exec', 'box', 'sh', '-c', 'echo own >"$0"', path);
  const { body } = await call('GET', archivePath('box', path));
  expect(await readMembers(inChunks(body))).toMatchObject([{ body: 'own\n' }]);
});

test("copying from a stopped container does not put its /etc/hosts in place of the host's programs", async () => {
  const script = `printf '#!/bin/sh\\necho >${host}/ran' >/etc/hosts; chmod 755 /etc/hosts
    mv /etc /old; mkdir /etc; ln -s /usr/bin/mount /etc/hosts`;
  // The container can rename /etc only if the image does not have it.
  await call(
    'POST',
    '/images/load',
    dockerSaveArchive(['bare:latest'], [busyboxLayer, buildArchive([member('.wh.etc')])]).archive,
  );
  await docker('run', '--name', 'box', 'bare', '/bin/sh', '-ec', script);
  expect((await call('GET', archivePath('box', '/tmp'))).isOk).toBe(true);
});

test('a symlink in a lower layer does not make the engine read the users of the host', async () => {
  const layers = [[member(`etc -> ${host}`)], [member('etc/'), member('etc/other')]].map(buildArchive);
  await call('POST', '/images/load', dockerSaveArchive(['layered:latest'], layers).archive);
  const { stderr } = await fixture.daemon.docker(['create', '-u', MARKER, 'layered', 'true']);
  expect(stderr).toContain('unable to find user');
});

test('a new volume receives the directory that the image has at its target, whatever that is called', async () => {
  const directory = `${escaped(host)}\n`;
  const layer = buildArchive([
    { name: `${directory}/own`, body: 'own' },
    member(`data -> /`),
    { name: 'link', kind: 'symlink', linkName: directory },
  ]);
  await call('POST', '/images/load', dockerSaveArchive(['odd:latest'], [busyboxLayer, layer]).archive);
  await docker('create', '-v', 'filled:/data/link', 'odd', 'true');
  expect(await docker('run', '--rm', '-v', 'filled:/volume', 'busybox', 'ls', '/volume')).toBe('own');
});

test('a symlink as the target does not make a read-only mount of a stopped container writable', async () => {
  const layer = buildArchive([member('real/'), member('data -> /real')]);
  await call('POST', '/images/load', dockerSaveArchive(['linked:latest'], [layer]).archive);
  await docker('create', '--name', 'box', '-v', `${host}:/data:ro`, 'linked', 'true');
  const { body } = await call('PUT', archivePath('box', '/real'), buildArchive([member('new')]));
  expect(body.toString()).toContain('read-only');
});

test('a container and a volume with trees deeper than PATH_MAX can be removed', async () => {
  const name = 'x'.repeat(200);
  const script = `for base in /tmp /volume; do cd $base; mkdir ${name}
    for i in $(seq 30); do mkdir next; mv ${name} next; mv next ${name}; done; done`;
  await docker('run', '--name', 'deep', '-v', 'deep:/volume', 'busybox', 'sh', '-ec', script);
  await docker('rm', 'deep');
  await docker('volume', 'rm', 'deep');
});
