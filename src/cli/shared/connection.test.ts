import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { formatAddress } from '../../client/index.ts';
import { isLoginSelected, resolveDaemon, selectDaemon } from './connection.ts';

test('uses the default login on a machine that is no node, even if a desktop engine is the current context', async () => {
  const DOCKER_CONFIG = await mkdtemp(join(tmpdir(), 'ruche-connection-'));
  onTestFinished(() => rm(DOCKER_CONFIG, { recursive: true }));
  const addContext = async (Name: string, Host: string) => {
    const directory = join(DOCKER_CONFIG, 'contexts/meta', createHash('sha256').update(Name).digest('hex'));
    await mkdir(directory, { recursive: true });
    await writeFile(join(directory, 'meta.json'), JSON.stringify({ Name, Endpoints: { docker: { Host } } }));
  };
  const thisHost = { socket: '/none/ruche.sock', stateDirectory: '/none' };
  const selected = async (currentContext: string, env = {}) => {
    await writeFile(join(DOCKER_CONFIG, 'config.json'), JSON.stringify({ currentContext }));
    return formatAddress(await selectDaemon({}, { DOCKER_CONFIG, ...env }, async () => thisHost));
  };
  const [login, desktop, lab] = ['tcp://manager1:2378', 'unix:///jo/.docker/run/docker.sock', 'unix:///lab/ruche.sock'];
  await addContext('desktop-linux', desktop);
  await addContext('lab', lab);
  expect(await selected('default')).toBe('unix:///none/ruche.sock');
  expect(await selected('desktop-linux')).toBe(desktop);

  await addContext('ruche', login);
  expect(await selected('default')).toBe(login);
  expect(await selected('desktop-linux')).toBe(login);
  expect(await selected('default', { DOCKER_CONTEXT: 'desktop-linux' })).toBe(desktop);
  expect(await selected('default', { DOCKER_CONTEXT: 'default' })).toBe('unix:///none/ruche.sock');
  expect(await selected('lab')).toBe(lab);
  expect(await isLoginSelected('ruche', { DOCKER_CONFIG })).toBe(false);

  // This is a node whose daemon is stopped.
  thisHost.stateDirectory = DOCKER_CONFIG;
  expect(await selected('default')).toBe('unix:///none/ruche.sock');
});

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
