import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { formatAddress } from '../client/index.ts';
import { resolveDaemon } from './connection.ts';

test('prefers the options, then DOCKER_HOST, then DOCKER_CONTEXT, then the current context', async () => {
  const DOCKER_CONFIG = await mkdtemp(join(tmpdir(), 'ruche-connection-'));
  onTestFinished(() => rm(DOCKER_CONFIG, { recursive: true }));
  const config = join(DOCKER_CONFIG, 'ruche.json');
  await writeFile(config, '{ "socket": "/configured" }');
  await writeFile(join(DOCKER_CONFIG, 'config.json'), '{ "currentContext": "current" }');
  const env = { DOCKER_CONFIG, DOCKER_HOST: 'unix:///docker', DOCKER_CONTEXT: 'variable' };
  expect(await resolveDaemon({ socket: '/named' }, env)).toBe('/named');
  expect(await resolveDaemon({ host: 'unix:///host' }, env)).toBe('/host');
  expect(await resolveDaemon({ config }, env)).toBe('/configured');
  expect(await resolveDaemon({}, env)).toBe('/docker');
  await expect(resolveDaemon({ context: 'option' }, env)).rejects.toThrow('context "option" does not exist');
  await expect(resolveDaemon({}, { ...env, DOCKER_HOST: '' })).rejects.toThrow('context "variable"');
  await expect(resolveDaemon({}, { DOCKER_CONFIG })).rejects.toThrow('context "current"');
});

test("uses Docker's default ports", async () => {
  expect(formatAddress(await resolveDaemon({ host: 'manager1' }, {}))).toBe('tcp://manager1:2375');
  const env = { DOCKER_TLS_VERIFY: '1', DOCKER_CERT_PATH: '/none' };
  expect(formatAddress(await resolveDaemon({ host: 'tcp://[::1]' }, env))).toBe('tcp://[::1]:2376');
});

test.each(['', 'unix://', 'ftp://a', 'ssh://', 'tcp://a:b', '/run/ruche.sock'])('rejects the host %j', async (host) => {
  await expect(resolveDaemon({ host }, {})).rejects.toThrow('invalid daemon address');
});
