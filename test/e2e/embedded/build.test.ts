// Builds images and pushes them to Debian's docker-registry. The tests build on each other.
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { type IncomingMessage, request } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run, succeed, waitFor } from '../../support/command.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { REGISTRY, startRegistry } from '../../support/docker-registry.ts';
import { requiresDockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { cliOf } from '../../support/local-networks.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

const APP = `${REGISTRY}/app:v1`;
const DOCKERFILE = `ARG BASE=busybox
FROM $BASE AS first
ARG WORD=default
RUN echo $WORD | tee /word && rm /bin/vi
CMD ["cat", "/word"]
FROM first
COPY --from=alpine /etc/group /group
COPY . /src
HEALTHCHECK CMD true
`;

describe('docker build and docker push on the embedded engine', requiresDockerd, () => {
  let fixture: DaemonFixture;
  let network: NetworkNamespace;
  let stopRegistry: () => Promise<void>;
  let app: string;
  const path = (...names: string[]) => join(fixture.daemon.directory, ...names);
  const env = () => ({
    DOCKER_HOST: `unix://${fixture.daemon.socket}`,
    DOCKER_CONFIG: path('client'),
    DOCKER_CONTEXT: '',
  });
  const docker = (line: string) => succeed('docker', line.split(' '), { env: env() });
  const login = () => docker(`login -u alice -p secret ${REGISTRY}`);

  async function context(Dockerfile: string, files: Record<string, string | Buffer> = {}): Promise<string> {
    const directory = await mkdtemp(path('context-'));
    for (const [name, data] of Object.entries({ Dockerfile, ...files })) await writeFile(join(directory, name), data);
    return directory;
  }

  async function archive(directory: string, ...flags: string[]): Promise<Buffer> {
    await succeed('tar', ['-C', directory, '-cf', `${directory}.tar`, ...flags, '.']);
    return await readFile(`${directory}.tar`);
  }

  /** Sends a request and resolves when its output contains `marker`. `output` resolves when the connection closes. */
  function startUntil(marker: string, url: string, body?: Buffer, headers = {}) {
    return new Promise<{ response: IncomingMessage; output: Promise<string> }>((resolve, reject) => {
      request({ socketPath: fixture.daemon.socket, method: 'POST', path: url, headers }, (response) => {
        let text = '';
        const output = new Promise<string>((done) => response.on('close', () => done(text)));
        void output.then(() => reject(new Error(text)));
        response.on('error', reject).on('data', (chunk) => {
          text += chunk;
          if (text.includes(marker)) resolve({ response, output });
        });
      })
        .on('error', reject)
        .end(body);
    });
  }

  async function expectNoLeftovers(): Promise<void> {
    await waitFor('the build is cleaned up', async () => (await readdir(path('state/build/work'))).length === 0);
    expect(await docker('ps -aq')).toBe('');
    expect(await readdir(path('state/images/tmp'))).toEqual([]);
    expect(await readFile(`/proc/${fixture.daemon.pid}/mounts`, 'utf8')).not.toContain(path('state/build'));
    expect((await run('pgrep', ['-f', 'sleep 4321'])).stdout).toBe('');
  }

  beforeAll(async () => {
    network = await NetworkNamespace.create();
    fixture = await createDaemonFixture('embedded', { network });
    stopRegistry = await startRegistry(network, 'password');
    app = await context(DOCKERFILE, { '.dockerignore': 'secret\nDockerfile', secret: '', kept: '' });
  });

  afterAll(async () => {
    await stopRegistry?.();
    await fixture?.dispose();
  });

  test('builds from local images with arguments, labels and .dockerignore', async () => {
    const output = await docker(`build -t ${APP} --build-arg WORD=hello --label a=b --iidfile ${path('id')} ${app}`);
    expect(output).toMatch(/^hello$.*^Successfully built \w{12}$/ms);
    expect(await docker(`run --rm ${APP} ls /src`)).toBe('kept');
    await expect(docker(`run --rm ${APP} ls /bin/vi`)).rejects.toThrow('No such file');
    expect(JSON.parse(await docker(`inspect ${APP}`))).toMatchObject([
      {
        Id: await readFile(path('id'), 'utf8'),
        Config: { Labels: { a: 'b' }, Healthcheck: { Test: ['CMD-SHELL', 'true'] } },
      },
    ]);
  });

  test('uses the cache until an argument changes, and stops at the target', async () => {
    expect(await docker(`build -q --build-arg WORD=hello --label a=b ${app}`)).toBe(await readFile(path('id'), 'utf8'));
    const first = await docker(`build -q --target first ${app}`);
    expect(await docker(`run --rm ${first}`)).toBe('default');
    expect(await docker(`run --rm ${first} ls /`)).not.toContain('src');
    expect(await docker(`build -q --no-cache --target first ${app}`)).not.toBe(first);
  });

  test('follows a base tag that moves, and a file that changes', async () => {
    const child = await context('FROM base\nCMD cat /file');
    for (const file of ['one', 'two']) {
      await docker(`build -t base ${await context('FROM busybox\nCOPY file /', { file })}`);
      expect(await docker(`run --rm ${await docker(`build -q ${child}`)}`)).toBe(file);
    }
  });

  test('prefers a stage to an image with the same name', async () => {
    const directory = await context(
      'FROM busybox AS busybox\nCOPY file /\nFROM --platform=$BUILDPLATFORM busybox\nCOPY --from=busybox /file /copy',
      { file: 'x' },
    );
    expect(await docker(`run --rm ${await docker(`build -q ${directory}`)} cat /file /copy`)).toBe('xx');
  });

  test.each([
    ['ARG A\nENV B=$A', '--build-arg=A=#', 'awk BEGIN{print(ENVIRON["B"])}'],
    ['ARG A=#\nENV B=$A', '--rm', 'awk BEGIN{print(ENVIRON["B"])}'],
    ['ARG GLOBAL\nRUN echo $GLOBAL > /a', '--rm', 'cat /a'],
    ['COPY --chown=# a /', '--rm', 'stat -c %u /a'],
  ])('does not reuse %j when a value changes', async (steps, flag, command) => {
    for (const value of ['1', '2']) {
      const directory = await context(`ARG GLOBAL=#\nFROM busybox\n${steps}`.replaceAll('#', value), { a: '' });
      const id = await docker(`build -q ${flag.replace('#', value)} ${directory}`);
      expect(await docker(`run --rm --network none ${id} ${command}`)).toBe(value);
    }
  });

  test('connects RUN steps to the requested network', async () => {
    const build = async (flags: string, command: string) =>
      docker(`build --no-cache ${flags} ${await context(`FROM busybox\nRUN ${command}`)}`);
    await docker('network create tools');
    await cliOf(() => fixture.daemon).serve('mirror', '--network tools -p 8080:8080');
    expect(await build('--network tools', 'wget -qO- mirror:8080')).toMatch(/^mirror$/m);
    expect(await build('--add-host outside:host-gateway', 'wget -qO- outside:8080')).toMatch(/^mirror$/m);
    expect(await build('--network host', 'wget -qO- 127.0.0.1:8080')).toMatch(/^mirror$/m);
    const isolated = await build(
      '--network none -m 64m --memory-swap -1 --shm-size 1m --ulimit nofile=77',
      'ls /sys/class/net; ulimit -n',
    );
    expect(isolated).toMatch(/^77$/m);
    expect(isolated).not.toContain('eth0');
    await docker('rm -f mirror');
    await docker('network rm tools');
  });

  test.each([
    ['FROM busybox\nFROB x', /build failed: .*FROB/],
    ['FROM busybox\nRUN exit 7', /status 7: .*The command '.bin.sh -c exit 7' returned a non-zero code: 7/s],
    ['FROM busybox\nCOPY ../Dockerfile/../ignore /', /build failed: .*file not found in the build context/],
    ['FROM busybox\nCOPY host/passwd /', /build failed: .*file not found in the build context/],
    ['FROM busybox\nRUN --mount=source=host,target=/x true', /line 2: .*file not found in the build context/],
    ['FROM busybox\nRUN --mount=target=/dev true', /cannot mount at .dev:/],
    ['FROM busybox\nRUN --mount=type=tmpfs,target=/proc/sys true', /cannot mount at .proc.sys:/],
    [`FROM ${REGISTRY}/private`, /pull access denied/],
  ])('explains why %j fails', async (dockerfile, message) => {
    const directory = await context(dockerfile);
    await symlink('/etc', join(directory, 'host'));
    await expect(docker(`build ${directory}`)).rejects.toThrow(message);
    await expectNoLeftovers();
  });

  test('keeps the mount of a trigger inside the context', async () => {
    const change = 'ONBUILD RUN --mount=type=bind,source=../../../../../../../../etc,target=/context true';
    const input = await archive(await context(''));
    await succeed('docker', ['import', '--change', change, '-', 'trigger'], { env: env(), input });
    await expect(docker(`build ${await context('FROM trigger')}`)).rejects.toThrow(
      /ONBUILD trigger: .*file not found in the build context/,
    );
  });

  test('a step in an image whose /dev is a symlink does not change the host', async () => {
    const [root, host] = [await context(''), await mkdtemp(path('host-'))];
    await symlink(host, join(root, 'dev'));
    await succeed('docker', ['import', '-', 'dev-link'], { env: env(), input: await archive(root) });
    await expect(docker(`build ${await context('FROM dev-link\nRUN true')}`)).rejects.toThrow('exec: "/bin/sh"');
    expect(await readdir(host)).toEqual([]);
  });

  test('gives RUN steps the capabilities and the seccomp filter of a container', async () => {
    const command = 'grep -e CapEff -e Seccomp /proc/self/status';
    const expected = await docker(`run --rm --network none busybox ${command}`);
    expect(await docker(`build ${await context(`FROM busybox\nRUN ${command}`)}`)).toContain(expected);
  });

  test.each(['/z/y/link', '/dev'])(
    'a trigger cannot write a kernel setting through a cache mount at %s',
    async (target) => {
      // The setting belongs to the step's own network namespace.
      const base = await context(`FROM busybox
RUN mkdir -p /z/y && ln -s /dev /z/y/link
ONBUILD RUN --mount=type=cache,id=devices,target=/c ln -sf /proc/sys/net/ipv4/ip_default_ttl /c/null
ONBUILD RUN --mount=type=cache,id=devices,target=${target} echo 77`);
      await docker(`build -t hostile ${base}`);
      await expect(docker(`build ${await context('FROM hostile')}`)).rejects.toThrow(`cannot mount at ${target}:`);
      await expectNoLeftovers();
    },
  );

  test('keeps what a step writes to a volume or beside a mount, but no mount point', async () => {
    const directory = await context(`FROM busybox
RUN mkdir /data && ln -s /data /link
VOLUME /data
RUN --mount=type=cache,target=/link/a/cache --mount=type=cache,target=/link/b/cache touch /data/a/kept`);
    const id = await docker(`build -q ${directory}`);
    expect(await docker(`run --rm --network none ${id} find /data`)).toBe('/data\n/data/a\n/data/a/kept');
  });

  test('fails a build whose container is removed', async () => {
    const body = await archive(await context('FROM busybox\nRUN echo ready | rev; sleep 4321'));
    const { output } = await startUntil('ydaer', '/build', body);
    await docker(`rm -f ${await docker('ps -q')}`);
    expect(await output).toContain('non-zero code: 137');
    await expectNoLeftovers();
  });

  test('keeps a cache mount between builds and out of the image', async () => {
    const directory = await context(
      'FROM busybox\nUSER nobody\nRUN --mount=type=cache,target=/cache,uid=65534,sharing=locked echo x >> /cache/log && cp /cache/log /tmp',
    );
    await docker(`build ${directory}`);
    const id = await docker(`build -q --no-cache ${directory}`);
    expect(await docker(`run --rm --network none ${id} sh -c cat</tmp/log;test\t!\t-e\t/cache`)).toBe('x\nx');
  });

  /** Builds as `ruche deploy` does, and resolves when the output contains `marker`. */
  async function buildForStack(stack: string, steps: string, marker = 'Successfully built', values = {}) {
    const secrets = Buffer.from(JSON.stringify(values));
    const body = Buffer.concat([secrets, await archive(await context(`FROM busybox\n${steps}`))]);
    return startUntil(marker, `/build?t=${stack}&stack=${stack}&networkmode=none&secretsbytes=${secrets.length}`, body);
  }

  test('shows a cache mount only to its stack, also through the results of steps', async () => {
    const read = 'RUN --mount=type=cache,target=/c ls /c > /seen';
    await buildForStack('shop', 'RUN --mount=type=cache,target=/c touch /c/private');
    for (const [stack, seen] of Object.entries({ shop: 'private', blog: '' })) {
      await buildForStack(stack, read);
      expect(await docker(`run --rm --network none ${stack} cat /seen`)).toBe(seen);
    }
  });

  test('reuses the result of a command only in its own stack', async () => {
    const build = async (stack: string) => {
      await buildForStack(stack, 'RUN cat /proc/sys/kernel/random/uuid > /result');
      return await docker(`run --rm --network none ${stack} cat /result`);
    };
    const ofPreview = await build('shop--preview-a');
    const ofStack = await build('shop');
    expect(ofStack).not.toBe(ofPreview);
    expect(await build('shop')).toBe(ofStack);
  });

  test('does not make a stack wait for the locked cache mount of another', async () => {
    const locked = 'RUN --mount=type=cache,target=/c,sharing=locked';
    const { output } = await buildForStack(
      'shop',
      `${locked} echo ready | rev; until [ -e /go ]; do sleep 0.1; done`,
      'ydaer',
    );
    await buildForStack('blog', `${locked} true`);
    await docker(`exec -d ${await docker('ps -q')} touch /go`);
    expect(await output).toContain('Successfully built');
  });

  test('gives a secret to its step, and stores it nowhere', async () => {
    const secret = randomBytes(16).toString('hex');
    const steps = `USER nobody
RUN --mount=type=secret,id=token,uid=65534 --mount=type=secret,id=token,env=TOKEN \\
  (rev /run/secrets/token; echo $TOKEN | rev) > /tmp/seen; echo $TOKEN; cat /run/secrets/token >&2; \\
  echo ready | rev; until [ -e /tmp/go ]; do sleep 0.1; done
RUN test ! -e /run/secrets && test -z "$TOKEN"`;
    const filesWithSecret = async (directory: string) =>
      (await run('grep', ['-rlF', '-e', secret, '-e', btoa(secret), directory])).stdout;
    const { output } = await buildForStack('vault', steps, 'ydaer', { token: btoa(secret) });
    const container = await docker('ps -q');
    expect(await docker(`inspect ${container}`)).not.toContain(secret);
    expect(await filesWithSecret(path('state'))).toBe('');
    await docker(`exec -d ${container} touch /tmp/go`);
    expect(await output).not.toContain(secret);
    const seen = await docker('run --rm --network none vault rev /tmp/seen');
    expect(seen.replaceAll('\n', '')).toBe(secret + secret);
    expect(await filesWithSecret(path())).toBe('');
  });

  test('evicts what exceeds the limit of the cache, and keeps the image and the other entries', async () => {
    const steps = 'RUN cat /proc/sys/kernel/random/uuid > /id\nRUN --mount=type=cache,target=/large';
    await buildForStack('large', `${steps} truncate -s 1000G /large/sparse`);
    const id = await docker('run --rm --network none large cat /id');
    await buildForStack('large', `${steps} test ! -e /large/sparse`);
    expect(await docker('run --rm --network none large cat /id')).toBe(id);
  });

  test('builds here-documents and --chmod, and warns about --cache-from', async () => {
    const directory = await context(`FROM busybox
ARG WORD=one
COPY --chmod=640 <<A <<"B" /text/
"$WORD"
A
$WORD
B
RUN <<EOF
# This comment belongs to the script.
stat -c %a /text/A > /text/C
EOF
RUN cat <<-EOF > /text/D
\t$WORD
\tEOF
RUN <<EOF
#!/bin/awk -f
BEGIN { print "awk" > "/text/E" }
EOF
CMD cat /text/*`);
    expect(await docker(`build -t documents --cache-from other ${directory}`)).toContain('--cache-from has no effect');
    expect(await docker('run --rm --network none documents')).toBe('"one"\n$WORD\n640\none\nawk');
  });

  test('restores the layers of a removed image from the cache', async () => {
    const directory = await context('FROM busybox\nRUN cat /proc/sys/kernel/random/uuid > /id');
    const id = await docker(`build -q ${directory}`);
    await docker(`rmi ${id}`);
    expect(await docker(`build -q ${directory}`)).toBe(id);
    expect(await docker(`run --rm --network none ${id} cat /id`)).toHaveLength(36);
  });

  test('inherits and sets the start interval of a health check', async () => {
    await docker(`build -t checked ${await context('FROM busybox\nHEALTHCHECK --start-interval=1s CMD true')}`);
    const id = await docker(`build -q ${await context('FROM checked\nCOPY Dockerfile /')}`);
    expect(JSON.parse(await docker(`inspect ${id}`))).toMatchObject([
      { Config: { Healthcheck: { StartInterval: 1e9 } } },
    ]);
  });

  test('keeps a context inside its directory', async () => {
    const directory = await context('FROM busybox', { evil: '', large: randomBytes(2 << 20) });
    await symlink('/etc/passwd', join(directory, 'link'));
    const build = (input: Buffer, ...flags: string[]) =>
      succeed('docker', ['build', ...flags, '-'], { env: env(), input });
    await expect(
      build(await archive(directory, '-P', '--sort=name', '--transform=s,evil,../../evil,')),
    ).rejects.toThrow('outside of the build context');
    await expect(build(await archive(directory), '-f', 'link')).rejects.toThrow('Cannot locate specified Dockerfile');
    await expectNoLeftovers();
  });

  test.each(['client', 'daemon'])('cleans up a build whose %s is killed', async (victim) => {
    await docker(`network create ${victim}`);
    const body = await archive(await context('FROM busybox\nRUN echo ready | rev; sleep 4321'));
    const { response } = await startUntil('ydaer', `/build?networkmode=${victim}`, body);
    expect(await docker('builder prune -f')).toContain(' 0B');
    if (victim === 'client') response.destroy();
    else await fixture.daemon.kill().then(() => fixture.daemon.launch());
    await expectNoLeftovers();
    await docker(`network rm ${victim}`);
  });

  test('rejects a push with wrong credentials or an unknown tag', async () => {
    await mkdir(path('client'), { recursive: true });
    await writeFile(
      path('client/config.json'),
      JSON.stringify({ auths: { [REGISTRY]: { auth: btoa('alice:wrong') } } }),
    );
    await expect(docker(`push ${APP}`)).rejects.toThrow(/push access denied .*docker login/);
    await expect(docker(`push ${APP}x`)).rejects.toThrow('An image does not exist locally');
  });

  test('pushes each layer once and prints the digest', async () => {
    await login();
    const digest = /Pushed\n.*v1: digest: (\S+) size/s.exec(await docker(`push ${APP}`))?.[1];
    expect(await docker(`inspect -f {{.RepoDigests}} ${APP}`)).toBe(`[${REGISTRY}/app@${digest}]`);
    expect((await docker(`push ${APP}`)).match(/Layer already exists/g)).toHaveLength(4);
    for (const tag of ['a', 'b']) await docker(`tag ${APP} ${REGISTRY}/copy:${tag}`);
    expect(await docker(`push -a ${REGISTRY}/copy`)).toMatch(
      new RegExp(`Mounted from app.*a: digest.*b: digest: ${digest}`, 's'),
    );
  });

  test('exchanges images with dockerd in both directions', async () => {
    const dockerd = await startDockerd('build', network, SYSTEM_DOCKER);
    const name = `${REGISTRY}/theirs`;
    try {
      const theirs = (line: string) => docker(`-H unix://${dockerd.socket} ${line}`);
      expect(await theirs(`run --rm --network none ${APP}`)).toBe('hello');
      await theirs(`build -t ${name} ${await context(`FROM ${APP}\nCOPY word /`, { word: 'docker' })}`);
      await theirs(`push ${name}`);
    } finally {
      await dockerd.stop();
    }
    expect(await docker(`build ${await context(`FROM ${name}\nRUN cat /word; echo`)}`)).toMatch(/^docker$/m);
    expect(await docker(`run --rm ${name}`)).toBe('docker');
  });

  test('builds and pushes with Compose, and tells buildx users what to do', requiresMicromamba, async () => {
    await login();
    await mkdir(path('client/cli-plugins'));
    const services = Object.fromEntries(
      ['a', 'b'].map((name) => [name, { build: { context: '.', args: { name } }, image: `${REGISTRY}/${name}` }]),
    );
    const directory = await context('FROM busybox\nARG name\nRUN echo $name > /name', {
      'compose.yaml': JSON.stringify({ name: 'test', services }),
    });
    const compose = `compose -f ${directory}/compose.yaml`;
    await symlink(
      join(await installFromConda('docker-compose=5'), 'bin/docker-compose'),
      path('client/cli-plugins/docker-compose'),
    );
    await docker(`${compose} build`);
    await docker(`${compose} push`);
    expect(await docker(`run --rm --pull always -q ${REGISTRY}/b cat /name`)).toBe('b');
    // conda-forge's buildx does not know its version, which Compose checks.
    const buildx = join(await installFromConda('docker-buildx'), 'bin/docker-buildx');
    const wrapper = `#!/bin/bash\nset -o pipefail\n"${buildx}" "$@" | sed s/v0.0.0+unknown/v0.34.0/\n`;
    await writeFile(path('client/cli-plugins/docker-buildx'), wrapper, { mode: 0o755 });
    for (const line of [`build ${directory}`, `${compose} build`]) {
      await expect(docker(line)).rejects.toThrow('export DOCKER_BUILDKIT=0');
      await succeed('docker', line.split(' '), { env: { ...env(), DOCKER_BUILDKIT: '0' } });
    }
  });

  test('reports a registry that dies during a push', async () => {
    await archive(await context('', { large: randomBytes(32 << 20) })).then((input) =>
      succeed('docker', ['import', '-', `${REGISTRY}/large`], { env: env(), input }),
    );
    const headers = { 'x-registry-auth': btoa('{"username":"alice","password":"secret"}') };
    const { output } = await startUntil('Compressing', `/images/${REGISTRY}/large/push`, undefined, headers);
    await stopRegistry();
    expect(await output).toMatch(/Retrying.*"error":.*connection refused/s);
    await expectNoLeftovers();
  });

  test('prunes the cache and keeps the images', async () => {
    const prune = (...flags: string[]) =>
      succeed('docker', ['builder', 'prune', '-f', ...flags], { env: { ...env(), DOCKER_BUILDKIT: '0' } });
    expect(await docker('system df')).toMatch(/Build Cache +1 +0 +[\d.]+[kM]B/);
    expect(await prune('--filter=until=1h')).toContain(' 0B');
    expect(await prune('--keep-storage=1GB')).toContain(' 0B');
    expect(await prune()).toMatch(/[\d.]+[kM]B/);
    expect(await readdir(path('state/build'))).toEqual(['work']);
    expect(await docker(`run --rm ${APP}`)).toBe('hello');
  });

  test('system prune deletes the cache too', async () => {
    const options = { env: { ...env(), DOCKER_BUILDKIT: '0' } };
    await succeed('docker', ['build', '-'], { ...options, input: `FROM ${APP}\nWORKDIR /new\n` });
    expect(await readdir(path('state/build'))).toContain('cache');
    await succeed('docker', ['system', 'prune', '-f'], options);
    expect(await readdir(path('state/build'))).toEqual(['work']);
  });

  test('advertises the classic builder', async () => {
    expect(await succeed('curl', ['-si', '--unix-socket', fixture.daemon.socket, 'http://localhost/_ping'])).toMatch(
      /Builder-Version: 1/i,
    );
  });
});
