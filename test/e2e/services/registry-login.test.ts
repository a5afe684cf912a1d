import { readFile } from 'node:fs/promises';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { until } from '../../support/command.ts';
import type { Daemon } from '../../support/daemon.ts';
import { member } from '../../support/engine/embedded/images/archive.ts';
import { refuse, TestRegistry } from '../../support/engine/embedded/images/registry.ts';
import { layerOf } from '../../support/engine/embedded/images/store.ts';
import { type Bed, makeBed, untilStopped } from '../../support/engines.ts';
import { untilRunning } from '../../support/services.ts';

let bed: Bed;
let daemon: Daemon;
let registry: TestRegistry;
let image: string;

const password = 'honey';
const basic = `Basic ${Buffer.from(`bee:${password}`).toString('base64')}`;
type Guard = (request: IncomingMessage, response: ServerResponse) => boolean;

const withPassword: Guard = (request, response) => {
  if (request.headers.authorization === basic) return isRoot(request) && end(response);
  response.setHeader('www-authenticate', 'Basic realm="hive"');
  return refuse(response, 401, 'UNAUTHORIZED', 'authentication required');
};

/** Gives tokens, and an identity token to those who ask; refuses all others with 401. */
const withTokens: Guard = (request, response) => {
  if (request.url?.startsWith('/token') === true) {
    const isKnown = request.method === 'POST' || request.headers.authorization === basic;
    if (!isKnown) return refuse(response, 401, 'UNAUTHORIZED', 'incorrect username or password');
    return end(response, { token: 'T1', access_token: 'T1', refresh_token: 'R1' });
  }
  if (request.headers.authorization === 'Bearer T1') return isRoot(request) && end(response);
  response.setHeader('www-authenticate', `Bearer realm="http://${registry.host}/token",service="hive"`);
  return refuse(response, 401, 'UNAUTHORIZED', 'authentication required');
};

const isRoot = (request: IncomingMessage) => request.url === '/v2/';
function end(response: ServerResponse, body: object = {}): true {
  response.end(JSON.stringify(body));
  return true;
}

beforeAll(async () => {
  bed = await makeBed('embedded');
  ({ daemon } = bed);
  await daemon.initSwarm();
  registry = await TestRegistry.start();
  image = `${registry.host}/app:v1`;
  const busybox = { ...member('bin/busybox'), mode: 0o755, body: await readFile('/bin/busybox') };
  const programs = ['sh', 'sleep', 'echo'].map((name) => member(`bin/${name} -> busybox`));
  registry.addImage('v1', [layerOf([busybox, ...programs])]);
});
afterAll(async () => {
  await registry?.stop();
  await bed?.dispose();
});
beforeEach(async () => {
  await daemon.docker(['logout', registry.host]);
  await daemon.docker(['rmi', '-f', image]);
});

const login = (secret: string, host = registry.host) =>
  daemon.docker(['login', '--username', 'bee', '--password-stdin', host], { input: secret });
const pull = () => daemon.docker(['pull', image]);
const deniedPull = () => `pull access denied for ${registry.host}/app, repository does not exist or may require`;

test.each<[string, Guard, string]>([
  ['name and password', withPassword, 'failed with status: 401 Unauthorized'],
  ['tokens', withTokens, 'unauthorized: incorrect username or password'],
])('a registry with %s: login, a wrong password, logout; pull and services need it', async (_what, guard, refused) => {
  registry.interfere = guard;
  const wrong = await login('vinegar');
  expect([wrong.status, wrong.stderr]).toEqual([1, expect.stringContaining(refused)]);
  const before = await pull();
  expect([before.status, before.stderr]).toEqual([1, expect.stringContaining(deniedPull())]);
  expect(before.stdout).not.toMatch(/Username|Login prior/);

  expect((await login(password)).stdout).toContain('Login Succeeded');
  expect((await pull()).stdout).toContain(`Status: Downloaded newer image for ${image}`);
  await daemon.dockerOk(['rmi', image]);
  const service = ['service', 'create', '-q', '--with-registry-auth', '--name', 'private', image, ...untilStopped()];
  await daemon.dockerOk(service);
  await untilRunning(daemon, 'private');
  await daemon.dockerOk(['service', 'rm', 'private']);
  await until('its container is gone', async () => (await daemon.dockerOk(['ps', '-aq'])) === '');

  await daemon.dockerOk(['logout', registry.host]);
  await daemon.dockerOk(['rmi', '-f', image]);
  expect((await pull()).stderr).toContain(deniedPull());
});

test('of a token server the client keeps the identity token, not the password', async () => {
  registry.interfere = withTokens;
  await login(password);
  const kept = await readFile(join(daemon.directory, 'docker-config', 'config.json'), 'utf8');
  expect(JSON.parse(kept).auths[registry.host]).toMatchObject({ identitytoken: 'R1' });
  expect((await pull()).status).toBe(0);
});

test('a registry that is down is said with its address', async () => {
  const down = await login(password, 'localhost:1');
  expect(down.status).toBe(1);
  expect(down.stderr).toMatch(/Get "http:\/\/localhost:1\/v2\/": dial tcp .*:1: connect: connection refused/);
});
