// The key `build` in `ruche deploy`, with the client's own Docker and on the cluster.

import { mkdir, mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hostPaths } from '../../../src/lab/index.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { run, waitFor } from '../../support/command.ts';
import { type Dockerd, requiresDockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const slow = { timeout: TEST_TIMEOUT_MS };
/** A shell would run the commands in this value. */
const GREETING = '`id`; "a" --push';

function composeFile(build: object = {}, webOptions: object = {}): string {
  const web = {
    ...webOptions,
    build: { context: 'app', args: { GREETING }, labels: { b: '1', a: '2' }, network: 'none', ...build },
    command: ['sh', '-c', 'trap "exit 0" TERM; sleep 1000 & wait'],
    deploy: { replicas: 2, update_config: { parallelism: 0, monitor: SHORT_WAITS.monitor } },
  };
  const migrate = { build: web.build, command: ['cat', '/app/version'], restart: 'no' };
  const depends_on = { migrate: { condition: 'service_completed_successfully' } };
  return JSON.stringify({ services: { migrate, web: { ...web, depends_on } } });
}

const DOCKERFILE = 'FROM busybox\nARG GREETING\nRUN echo "$GREETING" > /greeting\nCOPY . /app/\n';

describe('ruche deploy builds images', requiresDockerd, () => {
  let swarm: LabSwarm;
  let dockerd: Dockerd;
  let directory: string;

  /** Runs ruche or docker as the operator of the stack `shop`, or through the socket of the manager. */
  function as(user: 'operator' | 'root', program: 'ruche' | 'docker', ...args: string[]) {
    const DOCKER_HOST = user === 'root' ? `unix://${swarm.socketOf('node1')}` : '';
    const env = { DOCKER_CONFIG: join(directory, user), DOCKER_HOST, DOCKER_CONTEXT: user === 'root' ? '' : 'ruche' };
    const options = { env };
    if (program === 'docker') return run('docker', args, options);
    return run(process.execPath, [resolve('dist/ruche.mjs'), ...args], options);
  }

  async function ok(...args: Parameters<typeof as>): Promise<string> {
    const { status, stdout, stderr } = await as(...args);
    expect(status, `${args.join(' ')}: ${stderr}${stdout}`).toBe(0);
    return `${stderr}${stdout}`;
  }

  const write = (file: string, text: string) => writeFile(join(directory, file), text);
  const deployment = (stack: string) => ['deploy', '--name', stack, '-f', join(directory, 'compose.yaml')];
  const served = (stack: string) => ok('root', 'ruche', 'exec', `${stack}_web`, 'cat', '/greeting', '/app/version');
  const tasksOf = (stack: string) => ok('root', 'docker', 'service', 'ps', '-q', `${stack}_web`, `${stack}_migrate`);

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-deploy-build-'));
    await mkdir(join(directory, 'app'));
    await write('app/Dockerfile', DOCKERFILE);
    await write('password', 'correct horse battery\n');
    dockerd = await startDockerd('client', undefined, SYSTEM_DOCKER);
    swarm = await LabSwarm.up('deploy-build', { managers: 1, workers: 1, heartbeat: 'long' }, '--separate-images');
    const fingerprint = /sha256:\w+/.exec(await ok('root', 'ruche', 'endpoint', 'enable'))?.[0] ?? '';
    const password = ['--password-file', join(directory, 'password')];
    await ok('root', 'ruche', 'user', 'create', 'alice', '--role', 'operator', '--stack', 'shop', ...password);
    const url = `https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378`;
    const login = ['login', url, '--fingerprint', fingerprint, '-u', 'alice', ...password];
    await waitFor('the login', async () => (await as('operator', 'ruche', ...login)).status === 0);
  });
  afterAll(async () => {
    await Promise.all([swarm?.down(), dockerd?.stop()]);
    await rm(directory, { recursive: true, force: true });
  });

  /** Deploys two versions, and returns the output of the first deployment and of the dry run of the second. */
  async function release(user: 'operator' | 'root', stack: string, ...flags: string[]): Promise<[string, string]> {
    const deploy = (...more: string[]) => ok(user, 'ruche', ...deployment(stack), ...flags, ...more);
    await write('app/version', 'one\n');
    const first = await deploy();
    expect(first.match(/Building the image/g)).toHaveLength(1);
    expect(await served(stack)).toContain(`${GREETING}\none\n`);
    const tasks = await tasksOf(stack);
    await write('app/version', 'one\n');
    const repeated = await deploy('--verbose');
    expect(repeated).toMatch(/The image of .* is unchanged/);
    expect(repeated).not.toContain('Building');

    await write('app/version', 'two\n');
    const dryRun = await deploy('--dry-run', '--verbose');
    expect(await tasksOf(stack)).toBe(tasks);
    // A forced update resolves the tag again, so it would find an image that the dry run had put there.
    await ok('root', 'docker', 'service', 'update', '--force', '--quiet', '--no-resolve-image', `${stack}_web`);
    expect(await served(stack)).toContain('one');
    await deploy();
    expect(await served(stack)).toContain('two');
    return [first, dryRun];
  }

  test("with the client's Docker, for an operator whose context is the cluster", slow, async () => {
    await write('compose.yaml', composeFile());
    const denied = await as('operator', 'ruche', ...deployment('shop'), '--builder', 'cluster');
    expect(denied).toMatchObject({ status: 1, stderr: expect.stringContaining('the privilege images') });

    await ok('operator', 'docker', 'context', 'create', 'laptop', '--docker', `host=unix://${dockerd.socket}`);
    const [first, dryRun] = await release('operator', 'shop');
    expect(first).toContain('with the docker context laptop');
    expect(first).toMatch(/Uploaded shop-migrate:build-\w{12}: sent 3 of 3 layers/);
    expect(dryRun).toMatch(/sent 1 of 3 layers/);

    const tasks = await tasksOf('shop');
    await write('compose.yaml', composeFile({ dockerfile_inline: 'FROM busybox\nRUN exit 7' }));
    const failed = await as('operator', 'ruche', ...deployment('shop'));
    expect(failed).toMatchObject({ status: 1, stderr: expect.stringMatching(/code: 7.*build of migrate failed/s) });
    await write('compose.yaml', composeFile({ platforms: ['linux/amd64', 'linux/arm64'] }));
    expect(await as('operator', 'ruche', ...deployment('shop'))).toMatchObject({ status: 1 });
    expect(await tasksOf('shop')).toBe(tasks);
  });

  test('and exports only the missing layers from a Docker on the same machine', slow, async () => {
    const env = { DOCKER_CONFIG: join(directory, 'operator'), DOCKER_HOST: '', DOCKER_CONTEXT: '' };
    // The engine of this test has its own loopback address.
    const ruche = [`--net=/proc/${dockerd.pid}/ns/net`, process.execPath, resolve('dist/ruche.mjs')];
    const options = ['--socket', swarm.socketOf('node1'), '--builder', 'laptop', '--verbose'];
    const deploy = async (stack: string, version: string, ...flags: string[]) => {
      await write('app/version', version);
      const args = [...ruche, ...deployment(stack), ...options, ...flags];
      const { status, stderr, stdout } = await run('nsenter', args, { env });
      expect(status, `${stderr}${stdout}`).toBe(0);
      expect(stderr).not.toContain('whole image');
      return stderr;
    };
    await write('compose.yaml', composeFile());
    expect(await deploy('wiki', 'three', '--dry-run')).not.toContain('Exporting the new layers');
    await deploy('demo', 'three', '--dry-run');
    expect(await deploy('demo', 'four', '--dry-run')).toMatch(/Exporting the new layers.*sent 1 of 3 layers/s);
    // Docker has pushed this layer before, so it sends it only when it is asked to.
    expect(await deploy('wiki', 'four')).toMatch(/Exporting the new layers.*sent 1 of 3 layers/s);
    expect(await served('wiki')).toContain('four');
    const names = await run('docker', ['-H', `unix://${dockerd.socket}`, 'images', '--digests']);
    expect(names.stdout).toContain('ruche-export');
    expect(names.stdout).not.toContain('127.0.0.1');
    await ok('root', 'ruche', 'stack', 'rm', 'wiki');
    // The next test needs the files that the stack `shop` runs.
    await write('app/version', 'two\n');
  });

  test('after a check of the privileges, and again when the same image gets more of them', slow, async () => {
    const deployAsOperator = () => as('operator', 'ruche', ...deployment('shop'), '--verbose', '--build');
    await write('compose.yaml', composeFile({}, { cap_add: ['NET_ADMIN'] }));
    const denied = await deployAsOperator();
    expect(denied).toMatchObject({ status: 1, stderr: expect.stringMatching(/you lack \(capability:NET_ADMIN\)/) });
    expect(denied.stderr).not.toContain('Building');

    const grant = ['--role', 'operator', '--stack', 'shop', '--allow', 'capability:NET_ADMIN'];
    await ok('root', 'ruche', 'user', 'grant', 'alice', ...grant);
    const kept = await as('operator', 'ruche', ...deployment('shop'));
    expect(kept).toMatchObject({ status: 1, stderr: expect.stringContaining('deploy with --build') });
    expect(await deployAsOperator()).toMatchObject({ status: 0, stderr: expect.stringContaining('sent 0 of 3') });
    expect(await deployAsOperator()).toMatchObject({ status: 0, stderr: expect.stringContaining('already has') });

    await write('compose.yaml', composeFile({}, { cap_add: ['SYS_TIME'] }));
    const manager = ['--socket', swarm.socketOf('node1')];
    expect(await ok('operator', 'ruche', ...deployment('shop'), ...manager, '--verbose', '--build')).toContain(
      'sent 0 of 3',
    );
  });

  test('and keeps the stack if the operator may not delete its volumes', slow, async () => {
    const removal = await as('operator', 'ruche', 'stack', 'rm', 'shop', '--volumes', '--yes');
    expect(removal).toMatchObject({ status: 1, stderr: expect.stringContaining('nothing was removed') });
  });

  test('on the cluster, if the client has no Docker', slow, async () => {
    await write('compose.yaml', composeFile({ dockerfile_inline: DOCKERFILE.replace('$', '$$$$') }));
    await write('app/video', 'x'.repeat(5_000_000));
    const [first, second] = await release('root', 'blog');
    await rm(join(directory, 'app/video'));
    expect(first).toMatch(/Sent the build context \([\d.]+ ?Mi?B\)/);
    expect(second).toMatch(/Sent the build context \([\d.]+ ?(k|Ki)B\)/);
    expect(first).toMatch(/Building the image of .* with the cluster/);
    expect(first).not.toContain('Uploaded');
  });

  test('and a variable keeps the build for a service that only names its image', slow, async () => {
    const service = { image: 'named', command: ['sleep', '1000'], stop_signal: 'SIGKILL', environment: ['MODE'] };
    const file = join(directory, 'named.yaml');
    await writeFile(file, JSON.stringify({ services: { web: { ...service, build: 'app' }, worker: service } }));
    await ok('root', 'ruche', 'deploy', '--name', 'named', '-f', file, '--builder', 'cluster');
    await ok('root', 'ruche', 'env', 'set', '-p', 'named', '--deploy', '--yes', 'MODE=second');
    const format = '{{.Spec.TaskTemplate.ContainerSpec.Image}} {{.Spec.TaskTemplate.ContainerSpec.Env}}';
    const specOf = (name: string) => ok('root', 'docker', 'service', 'inspect', '--format', format, name);
    expect(await specOf('named_worker')).toMatch(/^named:build-.*MODE=second/);
    expect(await specOf('named_worker')).toBe(await specOf('named_web'));
    await ok('root', 'ruche', 'stack', 'rm', '--yes', 'named');
  });

  test('again if the only archive of a layer is corrupt', slow, async () => {
    const deployOn = async (host: string, ...flags: string[]) => {
      const deploy = {
        placement: { constraints: [`node.hostname==${host}`] },
        update_config: { monitor: SHORT_WAITS.monitor },
      };
      const web = { build: 'app', command: ['sleep', '1000'], stop_signal: 'KILL', deploy };
      await write('compose.yaml', JSON.stringify({ services: { web } }));
      await ok('root', 'ruche', ...deployment('news'), ...flags);
    };
    const blobs = join(hostPaths(swarm.lab, { name: 'node1' }).state, 'swarm/images/blobs/sha256');
    const earlier = await readdir(blobs);
    await write('app/version', 'corrupted\n');
    await deployOn('node1');
    // The manager's copy, its engine and its build cache share these files.
    const added = (await readdir(blobs)).filter((name) => !earlier.includes(name)).map((name) => join(blobs, name));
    const shared = [];
    for (const path of added) if ((await stat(path)).nlink > 1) shared.push(path);
    expect(shared).not.toEqual([]);
    for (const path of shared) await writeFile(path, 'corrupt');
    const id = (await ok('root', 'docker', 'images', '-q', 'news-web')).trim();
    expect((await as('root', 'docker', 'save', '-o', join(directory, 'image.tar'), id)).status).not.toBe(0);

    await deployOn('node2', '--build');
    expect(await served('news')).toContain('corrupted');
  });

  test('on the cluster without a docker CLI, with secrets, mounts and .dockerignore', slow, async () => {
    await write('app/.dockerignore', 'ignored\nDockerfile');
    await write('app/ignored', '');
    await write(
      'app/Dockerfile',
      `FROM busybox AS tools
FROM busybox
COPY --link --chmod=u+x . /app/
RUN --mount=source=version,target=/version --mount=from=tools,source=/bin,target=/tools --mount=type=tmpfs,target=/scratch \\
  cp /version /tools/busybox /scratch && test -x /app/version
RUN --mount=type=secret,id=file --mount=type=secret,id=variable,env=V echo $(ls -A /app) $(wc -w < /run/secrets/file) \${#V} > /greeting`,
    );
    const secrets = { file: { file: 'password' }, variable: { environment: 'TOKEN' } };
    await write(
      'compose.yaml',
      JSON.stringify({ ...JSON.parse(composeFile({ secrets: Object.keys(secrets) })), secrets }),
    );
    await ok('root', 'ruche', 'user', 'grant', 'alice', '--role', 'operator', '--allow', 'images');
    const env = {
      PATH: directory,
      TOKEN: '12345',
      DOCKER_CONFIG: join(directory, 'operator'),
      DOCKER_HOST: '',
      DOCKER_CONTEXT: 'ruche',
    };
    const result = await run(process.execPath, [resolve('dist/ruche.mjs'), ...deployment('wiki')], {
      env,
    });
    expect(result, result.stderr).toMatchObject({ status: 0, stderr: expect.stringContaining('with the cluster') });
    expect(await served('wiki')).toContain('.dockerignore version 3 5\n');
  });
});
