import { readFile, writeFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { run, waitFor } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { createDaemonFixture, type DaemonFixture, runUntilStopped } from '../../support/engines.ts';
import { member } from '../../support/images/archive.ts';
import { sendRegistryError, TestRegistry } from '../../support/images/registry.ts';
import { buildLayer } from '../../support/images/store.ts';
import { waitForReplicas } from '../../support/services.ts';

let fixture: DaemonFixture;
let daemon: Daemon;
let registry: TestRegistry;
let image: string;

const password = 'honey';
const basic = `Basic ${Buffer.from(`bee:${password}`).toString('base64')}`;
type Interceptor = (request: IncomingMessage, response: ServerResponse) => boolean;

const withPassword: Interceptor = (request, response) => {
  if (request.headers.authorization === basic) return isRoot(request) && sendJson(response);
  response.setHeader('www-authenticate', 'Basic realm="hive"');
  return sendRegistryError(response, 401, 'UNAUTHORIZED', 'authentication required');
};

/** A token server that issues access and identity tokens for valid credentials and responds with 401 otherwise. */
const withTokens: Interceptor = (request, response) => {
  if (request.url?.startsWith('/token') === true) {
    const isAuthorized = request.method === 'POST' || request.headers.authorization === basic;
    if (!isAuthorized) return sendRegistryError(response, 401, 'UNAUTHORIZED', 'incorrect username or password');
    return sendJson(response, { token: 'T1', access_token: 'T1', refresh_token: 'R1' });
  }
  if (request.headers.authorization === 'Bearer T1') return isRoot(request) && sendJson(response);
  response.setHeader('www-authenticate', `Bearer realm="http://${registry.host}/token",service="hive"`);
  return sendRegistryError(response, 401, 'UNAUTHORIZED', 'authentication required');
};

const isRoot = (request: IncomingMessage) => request.url === '/v2/';
function sendJson(response: ServerResponse, body: object = {}): true {
  response.end(JSON.stringify(body));
  return true;
}

async function publish(version: string): Promise<void> {
  const busybox = { ...member('bin/busybox'), mode: 0o755, body: await readFile('/bin/busybox') };
  const programs = ['sh', 'sleep', 'echo'].map((name) => member(`bin/${name} -> busybox`));
  registry.addImage('v1', [buildLayer([busybox, ...programs])], undefined, { Labels: { version } });
}

beforeAll(async () => {
  fixture = await createDaemonFixture('embedded');
  ({ daemon } = fixture);
  await daemon.initSwarm();
  registry = await TestRegistry.start();
  image = `${registry.host}/app:v1`;
  await publish('first');
});
afterAll(async () => {
  await registry?.stop();
  await fixture?.dispose();
});
beforeEach(async () => {
  await daemon.docker(['logout', registry.host]);
  await daemon.docker(['rmi', '-f', image]);
});

const login = (secret: string, host = registry.host) =>
  daemon.docker(['login', '--username', 'bee', '--password-stdin', host], { input: secret });
const pull = () => daemon.docker(['pull', image]);
const deniedPull = () => `pull access denied for ${registry.host}/app, repository does not exist or may require`;

test.each<[string, Interceptor, string]>([
  ['basic authentication', withPassword, 'failed with status: 401 Unauthorized'],
  ['token authentication', withTokens, 'unauthorized: incorrect username or password'],
])(
  'a registry with %s requires a valid login for pulls and services, until logout',
  async (_description, interceptor, loginError) => {
    registry.intercept = interceptor;
    const wrong = await login('vinegar');
    expect([wrong.status, wrong.stderr]).toEqual([1, expect.stringContaining(loginError)]);
    const before = await pull();
    expect([before.status, before.stderr]).toEqual([1, expect.stringContaining(deniedPull())]);
    expect(before.stdout).not.toMatch(/Username|Login prior/);

    expect((await login(password)).stdout).toContain('Login Succeeded');
    expect((await pull()).stdout).toContain(`Status: Downloaded newer image for ${image}`);
    await daemon.dockerOk(['rmi', image]);
    const service = [
      'service',
      'create',
      '-q',
      '--with-registry-auth',
      '--name',
      'private',
      image,
      ...runUntilStopped(),
    ];
    await daemon.dockerOk(service);
    await waitForReplicas(daemon, 'private');
    await daemon.dockerOk(['service', 'rm', 'private']);
    await waitFor("the service's container is removed", async () => (await daemon.dockerOk(['ps', '-aq'])) === '');

    await daemon.dockerOk(['logout', registry.host]);
    await daemon.dockerOk(['rmi', '-f', image]);
    expect((await pull()).stderr).toContain(deniedPull());
  },
);

test('the client stores the identity token from a token server instead of the password', async () => {
  registry.intercept = withTokens;
  await login(password);
  const clientConfig = await readFile(join(daemon.directory, 'docker-config', 'config.json'), 'utf8');
  expect(JSON.parse(clientConfig).auths[registry.host]).toMatchObject({ identitytoken: 'R1' });
  expect((await pull()).status).toBe(0);
});

test('the login error for an unreachable registry includes its address', async () => {
  const down = await login(password, 'localhost:1');
  expect(down.status).toBe(1);
  expect(down.stderr).toMatch(/Get "http:\/\/localhost:1\/v2\/": dial tcp .*:1: connect: connection refused/);
});

test('ruche deploy follows a private tag with the login that it has sent once', async () => {
  registry.intercept = withPassword;
  await login(password);
  const file = join(daemon.directory, 'compose.yaml');
  await writeFile(file, `services: {web: {image: "${image}", command: sleep 999, stop_signal: SIGKILL}}`);
  const command = [
    process.execPath,
    'dist/ruche.mjs',
    'deploy',
    '-f',
    file,
    '--name',
    'shop',
    '--socket',
    daemon.socket,
  ];
  const deploy = (...flags: string[]) =>
    run('env', [`DOCKER_CONFIG=${join(daemon.directory, 'docker-config')}`, ...command, ...flags]);
  expect(await deploy('--with-registry-auth')).toMatchObject({ status: 0 });
  await publish('second');
  expect(await deploy()).toMatchObject({ status: 0, stdout: expect.stringContaining(`${image} has moved`) });
  expect(await daemon.dockerOk(['ps', '--format', '{{.Label "version"}}'])).toBe('second');

  registry.intercept = (_request, response) => sendRegistryError(response, 500, 'UNKNOWN', 'out of order');
  expect(await deploy()).toMatchObject({ status: 1, stderr: expect.stringContaining('cannot check whether') });
  expect(await deploy('--pull', 'missing')).toMatchObject({ status: 0, stdout: expect.stringContaining('unchanged') });
});
