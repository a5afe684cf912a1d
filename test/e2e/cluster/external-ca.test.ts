import { type ChildProcess, spawn } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readKeyFile, signNodeCertificate } from '../../../src/ca/index.ts';
import type { ClusterId, NodeId } from '../../../src/model/index.ts';
import { readBackup } from '../../../src/node/backup/backup.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { uniqueListenAddress } from '../../support/node/listen-address.ts';

const POLL = { interval: 200 };
const [host = '', port = ''] = uniqueListenAddress().address.split(':');
const url = `https://${host}:${port}/api/v1/cfssl/sign`;
const server = `protocol=cfssl,url=${url}`;
const deadServer = `protocol=cfssl,url=https://${host}:1/sign`;

let directory: string;
let root: string;
let manager: Daemon;
let worker: Daemon;
let cfssl: ChildProcess | undefined;
const path = (name: string) => join(directory, name);

async function stopCfssl(): Promise<void> {
  if (cfssl?.kill('SIGKILL')) await once(cfssl, 'exit');
  cfssl = undefined;
}

async function startCfssl(...flags: string[]): Promise<void> {
  await stopCfssl();
  const files = '-config config.json -ca ca.pem -ca-key ca-key.pem -tls-cert server.pem -tls-key server-key.pem';
  cfssl = spawn('cfssl', ['serve', '-address', host, '-port', port, ...files.split(' '), ...flags], {
    cwd: directory,
    stdio: 'ignore',
  });
  await waitFor('cfssl listens', async () => (await succeed('ss', ['-Hltn', 'src', `${host}:${port}`])) !== '');
}

const cfsslKey = async (command: string[], request: object): Promise<{ cert: string; key: string; csr: string }> =>
  JSON.parse(
    await succeed('cfssl', [...command, '-'], {
      input: JSON.stringify({ key: { algo: 'ecdsa', size: 256 }, ...request }),
    }),
  );

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-cfssl-'));
  const guide = await readFile('docs/reference/external-ca.md', 'utf8');
  const [, commands = ''] = /```sh(.*?)```/s.exec(guide) ?? [];
  await succeed('env', [`--chdir=${directory}`, 'sh', '-ec', commands.replace('ca.example.com', host)]);
  root = await readFile(path('ca.pem'), 'utf8');
  const [{ signing }, { profiles }] = [...guide.matchAll(/```json(.*?)```/gs)].map(([, text = '']) => JSON.parse(text));
  const web = { expiry: '1h', usages: ['signing', 'server auth'] };
  // These certificates are due for renewal as soon as they are issued.
  const aged = { ...signing.default, backdate: '9h', expiry: '10h' };
  const files = {
    'config.json': JSON.stringify({ signing: { ...signing, profiles: { ...profiles, web, aged } } }),
    passphrase: 'correct horse battery',
  };
  for (const [name, text] of Object.entries(files)) await writeFile(path(name), text);
  [manager, worker] = await Promise.all([Daemon.start({ engine: 'embedded' }), Daemon.start({ engine: 'embedded' })]);
});
afterAll(async () => {
  await stopCfssl();
  await worker?.dispose();
  await manager?.dispose();
  await rm(directory, { recursive: true });
});

const docker = (command: string) => manager.dockerOk(command.split(' '));
const ruche = (...args: string[]) =>
  succeed(process.execPath, ['dist/ruche.mjs', ...args, '--passphrase-file', path('passphrase')]);
const statuses = () => docker('node ls --format {{.Status}}/{{.TLSStatus}}');
const expectReady = () => expect.poll(statuses, POLL).toBe('Ready/Ready\nReady/Ready');
const workerInfo = (field: string) => worker.dockerOk(['info', '--format', `{{.Swarm.${field}}}`]);
const joinWorker = async () =>
  worker.dockerOk([
    'swarm',
    'join',
    ...worker.addressFlags,
    '--token',
    await docker('swarm join-token -q worker'),
    manager.address,
  ]);

async function workerCertificate(): Promise<X509Certificate> {
  const keys = await readKeyFile(join(worker.directory, 'state/swarm/node.key'));
  return new X509Certificate(keys?.identity?.certificate ?? '');
}

/** Writes a backup and returns the cluster object in it as JSON. */
async function storedCluster(): Promise<string> {
  await rm(path('backup'), { force: true });
  await ruche('backup', 'now', '--output', path('backup'), '--socket', manager.socket);
  return JSON.stringify((await readBackup(path('backup'), 'correct horse battery')).store.cluster());
}

test('creates a swarm without a CA key', async () => {
  // Older docker CLIs drop the cacert option, so the test sends the request itself.
  const Spec = { CAConfig: { ExternalCAs: [{ Protocol: 'cfssl', URL: url, CACert: root }] } };
  const init = () =>
    manager.call('POST', '/swarm/init', { ListenAddr: manager.address, AdvertiseAddr: manager.address, Spec });
  expect((await init()).body).toEqual({ message: expect.stringContaining('ECONNREFUSED') });
  await startCfssl();
  expect(await init()).toMatchObject({ status: 200 });
  expect(await docker('swarm ca')).toBe(root.trim());
  expect(await storedCluster()).not.toContain('PRIVATE KEY');
});

test('does not let a request choose the names in its certificate', async () => {
  const issuer = { certificate: root, privateKey: '', servers: [{ URL: url }] };
  const identity = {
    nodeId: 'n'.repeat(25) as NodeId,
    clusterId: 'c'.repeat(25) as ClusterId,
    role: 'worker',
  } as const;
  const sign = async (request: object) =>
    signNodeCertificate(issuer, (await cfsslKey(['genkey'], request)).csr, identity, { now: Date.now(), expiryMs: 0 });
  const signed = new X509Certificate(
    await sign({ CN: 'x', hosts: ['swarm-manager'], names: [{ OU: 'swarm-manager' }] }),
  );
  expect(`${signed.subject} ${signed.subjectAltName}`).not.toContain('manager');
  await expect(sign({ CN: 'x', names: [{ L: 'Paris' }] })).rejects.toThrow('does not have the requested names');
});

test('says why a join waits while the CA is down, and completes it afterward', async () => {
  await stopCfssl();
  await expect(joinWorker()).rejects.toThrow(/waiting to join the swarm, because the external CA .*ECONNREFUSED/);
  await worker.dockerOk(['swarm', 'leave']);
  expect(await workerInfo('LocalNodeState')).toBe('inactive');
  await expect(joinWorker()).rejects.toThrow('waiting to join');
  expect(await workerInfo('Error')).toContain(url);
  await startCfssl('-mutual-tls-ca', 'ca.pem');
  await expectReady();
});

test('keeps nodes and updates working while the CA hangs', async () => {
  cfssl?.kill('SIGSTOP');
  await manager.stop();
  await manager.launch();
  await expectReady();
  await docker('swarm join-token --rotate worker');
  await expect(docker(`swarm update --external-ca ${server},label=x`)).rejects.toThrow('no response within 5s');
  cfssl?.kill('SIGCONT');
});

test('rejects servers that do not issue usable certificates', async () => {
  const update = (option: string) => expect(docker(`swarm update --external-ca ${option}`)).rejects;
  await update(deadServer).toThrow('ECONNREFUSED');
  await update(`${server},profile=web`).toThrow('lacks the usage');
  await update(`${server},profile=CA`).toThrow('the server returned a certificate that');
  await update(`${server}/wrong`).toThrow('the URL usually ends with');
});

test('renews certificates through a fallback server', async () => {
  await docker(`swarm update --external-ca ${deadServer} --external-ca ${server}`);
  const id = await workerInfo('NodeID');
  await docker(`node promote ${id}`);
  await expect.poll(() => docker('node ls --format {{.ManagerStatus}}'), POLL).toContain('Reachable');
  expect(await workerCertificate()).toMatchObject({
    issuer: 'CN=company-ca',
    subject: expect.stringContaining('manager'),
  });
  await docker(`node demote ${id}`);
  await expect.poll(async () => (await workerCertificate()).subject, POLL).toContain('worker');
  await expectReady();
});

test('renews a certificate because of its age, and retries after an outage', async () => {
  await docker(`swarm update --external-ca ${server},profile=aged`);
  const former = await workerInfo('NodeID');
  await worker.dockerOk(['swarm', 'leave']);
  await docker(`node rm --force ${former}`);
  await joinWorker();
  await stopCfssl();
  await expect.poll(() => worker.output, POLL).toMatch(/"reason":"time".*ECONNREFUSED/);
  await expectReady();
  await startCfssl('-mutual-tls-ca', 'ca.pem');
  await docker(`swarm update --external-ca ${server}`);
  const daysLeft = async () => ((await workerCertificate()).validToDate.getTime() - Date.now()) / 86_400_000;
  await expect.poll(daysLeft, POLL).toBeGreaterThan(89);
  await expectReady();
});

test('keeps the external CA when the swarm is recovered during an outage', async () => {
  await stopCfssl();
  await docker(`swarm init --force-new-cluster ${manager.addressFlags.join(' ')}`);
  expect(await docker('info')).toContain(url);
  await startCfssl('-mutual-tls-ca', 'ca.pem');
  await expectReady();
});

test('rotates to the built-in CA and back', async () => {
  await docker('swarm ca --rotate --quiet');
  await expectReady();
  expect((await workerCertificate()).issuer).toBe('CN=swarm-ca');
  expect(await storedCluster()).toContain('PRIVATE KEY');

  await startCfssl();
  await docker(`swarm ca --rotate --quiet --ca-cert ${path('ca.pem')} --external-ca ${server}`);
  await expectReady();
  expect((await workerCertificate()).issuer).toBe('CN=company-ca');
  expect(await storedCluster()).not.toContain('PRIVATE KEY');
  await worker.dockerOk(['swarm', 'leave']);
  await joinWorker();
});

test('restores a backup that has no CA key', async () => {
  await storedCluster();
  await manager.stop();
  const state = join(manager.directory, 'state');
  await rm(join(state, 'swarm'), { recursive: true });
  await ruche('cluster', 'restore', '--offline', path('backup'), '--state', state, ...manager.addressFlags);
  await manager.launch();
  await expect.poll(async () => (await statuses()).match(/Ready\/Ready/g)?.length, POLL).toBe(2);
  await expect.poll(() => workerInfo('LocalNodeState'), POLL).toBe('active');
});
