import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { assert } from '../../../src/base/index.ts';
import { readKeyFile } from '../../../src/ca/index.ts';
import { callApi } from '../../../src/client/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import type { NodeId } from '../../../src/model/index.ts';
import { certificateRenew } from '../../../src/rpc/index.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { signIn, startIdentityProvider } from '../../support/identity-provider.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { connectAs } from '../../support/unauthenticated-peer.ts';

const RUCHE = `${process.execPath} ${resolve('dist/ruche.mjs')}`;
const PASSWORD = 'correct horse battery';
const STACK = `version: "3.8"
services:
  web:
    image: busybox
    command: sh -c "echo started; sleep 9999"
    stop_signal: KILL
    environment: [KEY=confidential]
    secrets: [key]
    configs: [page]
    volumes: ["data:/data"]
    networks: [default, proxy]
    ports: ["8080:80"]
    deploy: {replicas: 2, placement: {constraints: [node.hostname != node1]}}
networks: {proxy: {external: true}}
secrets: {key: {file: password}}
configs: {page: {file: password}}
volumes: {data: {}}
`;

let swarm: LabSwarm | undefined;
let directory: string;
let fingerprint: string;
let socket: string;

/** Returns the arguments of `sh` for a command on a user's machine, whose current context comes from a login. */
const script = (line: string) => [
  '-c',
  `cd ${directory}; unset DOCKER_HOST; export DOCKER_CONFIG=$PWD/docker; ${line}`,
];
const ok = (line: string) => succeed('sh', script(line));
const failure = (line: string) => ok(`! ${line} 2>&1`);
const root = (line: string) => ok(`export DOCKER_HOST=unix://${socket}; ${line}`);
const eventually = (line: string) => waitFor(line, async () => (await run('sh', script(line))).status === 0);
const loginTo = (address: string) => `${RUCHE} login https://${address}:2378 --fingerprint ${fingerprint}`;
const addressOf = (name: string) => (swarm ? labHostAddress(swarm.lab, { name }) : '');

/** Starts a command in a terminal. */
function terminal(line: string) {
  const child = spawn('sh', script(`exec script -qec '${line}' /dev/null`));
  onTestFinished(() => void child.kill('SIGKILL'));
  let output = '';
  child.stdout.on('data', (chunk) => (output += chunk));
  const match = (pattern: RegExp) => waitFor(`${line} prints ${pattern}`, async () => pattern.exec(output)?.[0]);
  return {
    match,
    answer: (prompt: RegExp, text: string) => match(prompt).then(() => child.stdin.write(`${text}\r`)),
    result: once(child, 'close').then(([status]) => ({ status, output })),
  };
}

async function enableEndpoint(): Promise<void> {
  fingerprint = /sha256:\w+/.exec(await root(`${RUCHE} endpoint enable`))?.[0] ?? '';
  await root(`${RUCHE} user create alice --role operator --stack shop --password-file password`);
  await root('docker service create -d --no-resolve-image --name other --replicas 0 busybox');
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-users-'));
  await writeFile(join(directory, 'password'), `${PASSWORD}\n`);
  await writeFile(join(directory, 'shop.yml'), STACK);
  swarm = await LabSwarm.up('users', { managers: 3, workers: 0 });
  socket = swarm.socketOf('node1');
  await enableEndpoint();
});
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true });
});

test('a user logs in from outside the cluster, and only to the endpoint that they trust', async () => {
  expect(await failure(`${loginTo(addressOf('node1'))}0 -u alice --password-file password`)).toContain(
    'another fingerprint',
  );
  const login = terminal(`${RUCHE} login ${addressOf('node1')}`);
  await login.answer(/Trust it/, 'y');
  await login.answer(/User name/, 'alice');
  await login.answer(/Password/, PASSWORD);
  expect(await login.result).toEqual({ status: 0, output: expect.not.stringContaining(PASSWORD) });
  expect(await ok(`docker context use ruche && ${RUCHE} whoami`)).toContain('alice (operator of shop)');
});

test("a manager's certificate is not valid for the endpoint, and a user's is not valid between nodes", async () => {
  const node =
    swarm && (await readKeyFile(join(hostPaths(swarm.lab, { name: 'node1' }).state, 'swarm/node.key')))?.identity;
  assert(node !== undefined, 'the manager has a certificate');
  const files = await ok('docker context inspect -f {{.Storage.TLSPath}} ruche');
  const read = (name: string) => readFile(join(files, 'docker', `${name}.pem`), 'utf8');
  const tls = { ca: await read('ca'), cert: node.certificate, key: node.privateKey };
  expect(await callApi({ url: new URL(`tcp://${addressOf('node1')}:2378`), tls }, '/services')).toMatchObject({
    status: 401,
  });

  const credentials = { certificate: await read('cert'), privateKey: await read('key') };
  const peers = connectAs({ credentials, roots: node.rootCertificates ?? [] }, `${addressOf('node1')}:2377`);
  onTestFinished(() => peers.close('the test has ended'));
  await expect(peers.call(node.nodeId as NodeId, certificateRenew, { request: 'x' })).rejects.toThrow(
    'it is not a node certificate',
  );
});

test('an operator deploys and runs their stack, and nothing else', async () => {
  const deploy = 'docker stack deploy --resolve-image never -c shop.yml';
  await root('docker network create -d overlay proxy');
  await root(`${RUCHE} user grant alice --role operator --stack shop --allow network:proxy`);
  await ok(`${deploy} shop && ${deploy} shop`);
  await eventually('docker service ls | grep 2/2');
  expect(await ok('docker service ls --format {{.Name}}')).toBe('shop_web');
  expect(await ok('docker stack ps shop && docker service logs shop_web')).toContain('started');
  expect(await ok(`${RUCHE} exec shop_web cat /run/secrets/key`)).toBe(PASSWORD);
  await ok('docker cp password shop_web.1:/data/ && docker top shop_web.1 && docker info && docker inspect shop_web');
  await ok('docker secret create --label com.docker.stack.namespace=shop shop_extra password');
  expect(await failure(`${deploy} blog`)).toContain('not an operator of stack blog');
  expect(await failure('docker service update --mount-add type=bind,src=/,dst=/host shop_web')).toContain('bind:/');
  expect(await failure('docker run busybox true')).toContain('permission denied');
});

test('an operator cannot mount an existing volume that leads to the host', async () => {
  await root('docker volume create -o type=none -o o=bind -o device=/etc shop_host');
  const label = 'com.docker.stack.namespace=shop';
  const options = `--constraint node.hostname==node1 --mount src=shop_host,dst=/host,volume-label=${label}`;
  await ok(`docker service create -d --no-resolve-image --name shop_thief -l ${label} ${options} busybox true`);
  await eventually('docker service ps --no-trunc shop_thief | grep "mounts a host path"');
  await ok('docker service rm shop_thief');
});

test('an operator cannot claim a volume of another stack or of no stack, whatever its name', async () => {
  const label = 'com.docker.stack.namespace';
  await root(`docker volume create --label ${label}=bank shop_payments && docker volume create shop_backup`);
  for (const [name, owner] of Object.entries({ shop_payments: 'another stack', shop_backup: 'no stack' })) {
    const options = `--constraint node.hostname==node1 --mount src=${name},dst=/v,volume-label=${label}=shop`;
    await ok(`docker service create -d --no-resolve-image --name ${name} -l ${label}=shop ${options} busybox true`);
    await eventually(`docker service ps --no-trunc ${name} | grep "belongs to ${owner}"`);
    await ok(`docker service rm ${name}`);
  }
});

test('after a rotation of the CA, the docker CLI tells users how to log in again', async () => {
  const login = (address: string) => `${RUCHE} login ${addressOf(address)} -u alice --password-file password`;
  await ok('cp "$(docker context inspect -f {{.Storage.TLSPath}} ruche)/docker/ca.pem" old.pem');
  const rotate = async (options: string) => {
    fingerprint = /sha256:\w+/.exec(await root(`${RUCHE} endpoint rotate-ca ${options}`))?.[0] ?? '';
  };
  await rotate('');
  expect(await failure('docker service ls')).toMatch(/CA was rotated.*ruche endpoint status/);
  expect(await failure(login('node1'))).toContain('--fingerprint');
  expect(await failure(`${login('node1')} --ca-file old.pem`)).toContain('current CA');
  await eventually(`${login('node2')} --fingerprint ${fingerprint} && docker service ls`);

  await rotate('--grace 0');
  await eventually('docker service ls 2>&1 | grep "unknown authority"');
  expect(await failure(`${RUCHE} whoami`)).toContain('ruche endpoint status');
  await ok(`${login('node1')} --fingerprint ${fingerprint} && docker service ls`);
});

test('revoking a token on one manager ends its terminal on another', async () => {
  const { ID, Token } = JSON.parse(await ok(`${RUCHE} token create ci --ttl 1d --json`));
  await ok(`echo ${Token} | ${loginTo(addressOf('node2'))} --token-file - --name ci`);
  const shell = terminal('docker --context ci exec -it shop_web.2 sh');
  await shell.answer(/# /, 'echo $KEY');
  await shell.match(/confidential/);
  await root(`${RUCHE} token rm ${ID}`);
  expect((await shell.result).status).not.toBe(0);
  expect(await failure('docker --context ci service ls')).toContain('revoked');
});

test('users and grants survive the loss of the leader', async () => {
  await root(`${RUCHE} backup now --output swarm.backup --passphrase-file password`);
  const leader = (await swarm?.leader()) ?? '';
  await swarm?.kill(leader);
  await eventually(
    `${loginTo(addressOf(leader === 'node2' ? 'node3' : 'node2'))} -u alice --password-file password --name next`,
  );
  await ok('docker --context next service scale -d shop_web=1');
  expect(await ok('docker --context next service ls --format {{.Name}}')).toBe('shop_web');
  await ok('docker --context next stack rm shop');
});

test('a restored cluster accepts earlier certificates and passwords, and single sign-on', async () => {
  await swarm?.down();
  swarm = undefined;
  const addresses = '--advertise-addr 127.0.0.1 --listen-addr 127.0.0.1';
  await ok(
    `${RUCHE} cluster restore --offline swarm.backup --state $PWD/restored/state ${addresses} --passphrase-file password`,
  );
  const daemon = await Daemon.start({ engine: 'embedded', directory: join(directory, 'restored') });
  onTestFinished(() => daemon.dispose());
  socket = daemon.socket;
  await ok(`sed -i 's|tcp://[0-9.]*|tcp://127.0.0.1|g' docker/contexts/meta/*/meta.json`);
  await eventually('test "$(docker service ls --format {{.Name}})" = shop_web');
  await ok(`${loginTo('127.0.0.1')} -u alice --password-file password`);

  const change = terminal(`${RUCHE} user passwd`);
  await change.answer(/Current/, PASSWORD);
  for (const prompt of [/New/, /Repeat/]) await change.answer(prompt, `new ${PASSWORD}`);
  expect(await change.result).toMatchObject({ status: 0 });

  const provider = await startIdentityProvider({ sam: { preferred_username: 'sam', groups: ['support'] } });
  onTestFinished(provider.stop);
  await root(
    `echo client-secret | ${RUCHE} sso enable --issuer ${provider.issuer} --client-id ruche --client-secret-file -`,
  );
  await root(`${RUCHE} sso grant support --role viewer`);
  const login = terminal(`${RUCHE} login 127.0.0.1`);
  await fetch(await signIn(await login.match(/http:\S+(?=\s)/), 'sam'));
  expect(await login.result).toEqual({ status: 0, output: expect.stringContaining('sam (viewer)') });
  expect(await ok('docker service inspect --pretty shop_web')).toContain('KEY=<redacted>');
  await ok(`${RUCHE} logout`);
  expect(await failure('docker service ls')).toContain('revoked');
});

test("a Docker Engine's responses are filtered too", requiresDockerd, async () => {
  const dockerd = await startDockerd('users');
  onTestFinished(() => dockerd.stop());
  const daemon = await Daemon.start({ engine: 'docker', dockerSocket: dockerd.socket });
  onTestFinished(() => daemon.dispose());
  socket = daemon.socket;
  await importBusybox({ socket });
  await root(
    'docker swarm init --advertise-addr 127.0.0.1 && docker create --name solo -e KEY=confidential busybox true',
  );
  await root(`${RUCHE} cluster update --label-add ruche.limits.old-runc=allow`);
  await enableEndpoint();
  await ok(`${loginTo('127.0.0.1')} -u alice --password-file password`);
  await ok(
    'docker service create -d --no-resolve-image --name shop_db -l com.docker.stack.namespace=shop --stop-signal KILL busybox sleep 999',
  );
  await eventually('docker exec shop_db.1 true');
  expect(await ok('docker ps -a --format {{.Names}} && docker images -q && docker volume ls -q')).toMatch(
    /^shop_db\S+$/,
  );
  await root(`${RUCHE} user grant alice --role viewer && ${RUCHE} user revoke alice --stack shop`);
  expect(await ok('docker inspect -f {{.Config.Env}} solo')).toContain('KEY=<redacted>');
  expect(await failure('docker exec shop_db.1 true')).toContain('operator role');
});
