// A user's first hour. The user is unprivileged, and has no checkout, no Node.js and no docker. The tests continue one session.
import { once } from 'node:events';
import { createReadStream, existsSync } from 'node:fs';
import { chmod, copyFile, mkdir, mkdtemp, readFile, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { createServer, get, type Server } from 'node:https';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { certificateIssuer } from '../../../src/ingress/acme/issuer.ts';
import { LETS_ENCRYPT_DIRECTORY } from '../../../src/model/index.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { type Pebble, startPebble } from '../../support/ingress/pebble.ts';
import { ARCHITECTURE, buildPackages, INSTALL_TIMEOUT_MS, Machines } from '../../support/machines/machines.ts';
import { publishRelease } from '../../support/machines/release.ts';

const NOBODY = 65_534;
const VERSION = '1.0.0';
const SERVERS = [1, 2, 3];
const HOST = 'shop.example.com';
const PROGRAMS = 'cat chmod curl grep gzip mkdir mktemp mv rm sed sh sha256sum ssh-keygen tar uname'.split(' ');
const { address } = Machines;
/** This process serves the downloads and the CA here. */
const INTERNET = address(253);
const SITE = `https://${INTERNET}:8443/ruche`;
const LETS_ENCRYPT = new URL(LETS_ENCRYPT_DIRECTORY);
const slow = { timeout: INSTALL_TIMEOUT_MS };

const DOCKERFILE = `FROM scratch
COPY busybox /bin/busybox
COPY index.html /site/
CMD ["/bin/busybox", "httpd", "-f", "-h", "/site"]
`;
const COMPOSE = `name: shop
services:
  web:
    build: .
    stop_signal: KILL
    deploy:
      replicas: 2
      labels: {ruche.http.host: ${HOST}, ruche.http.port: "80"}
  notes:
    build: .
    stop_signal: KILL
    volumes: [notes:/data]
volumes:
  notes:
`;
/** A stopped manager counts as ready for a few more seconds, so the task must avoid it. */
const workerCompose = (stopped: string) => `name: worker
services:
  job:
    image: worker:v1
    pull_policy: never
    stop_signal: KILL
    environment: {RELEASE: ${stopped}}
    deploy: {placement: {constraints: [node.hostname != ${stopped}]}}
`;

let machines: Machines;
let pebble: Pebble;
const listeners: Server[] = [];
const downloads: string[] = [];
let home: string;

/** Runs a line in the user's shell. */
function shell(line: string, input: string | Uint8Array = '') {
  const user = ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups'];
  const trust = [`CURL_CA_BUNDLE=${home}/roots.pem`, `NODE_EXTRA_CA_CERTS=${home}/roots.pem`];
  const variables = [`HOME=${home}`, `PATH=${home}/.local/bin:${home}/system`, ...trust];
  return machines.run([...user, 'env', '-i', '-C', home, ...variables, 'sh', '-ec', line], { input });
}

async function ok(line: string, input?: string | Uint8Array): Promise<string> {
  const { status, stdout, stderr } = await shell(line, input);
  expect(status, `${line}\n${stdout}\n${stderr}`).toBe(0);
  return stdout.trim();
}

/** Requests the site from one server, and verifies its certificate against the CA. */
function visit(server: number): Promise<string> {
  const options = { host: address(server), servername: HOST, headers: { host: HOST }, ca: pebble.root, agent: false };
  return new Promise((resolve, reject) => {
    const request = get({ ...options, signal: AbortSignal.timeout(10_000) }, (response) => resolve(text(response)));
    request.on('error', reject);
  });
}

/** Serves the download site, and makes the servers take Pebble for Let's Encrypt, so that the cluster needs no setting. */
async function startInternet(): Promise<string> {
  await machines.connectTestProcess(INTERNET);
  pebble = await startPebble([], INTERNET, 86_400);
  await pebble.setAddresses(HOST, [address(1)]);
  const issuer = certificateIssuer(Date);
  const root = await issuer.createCa();
  const listen = async (name: string, port: number) => {
    const { certificate: cert, privateKey: key } = await issuer.issue(root, name, 3_600_000);
    const server = createServer({ cert, key });
    listeners.push(server);
    await once(server.listen(port, INTERNET), 'listening');
    return server;
  };
  (await listen(INTERNET, Number(new URL(SITE).port))).on('request', ({ url = '' }, response) => {
    const name = url.replace('/ruche/', '');
    const file = join(machines.directory, 'site', name);
    downloads.push(name);
    if (existsSync(file)) createReadStream(file).pipe(response);
    else response.writeHead(404).end();
  });
  const acmeDirectory = await succeed('curl', [
    '-fsS',
    '--noproxy',
    '*',
    '--cacert',
    pebble.serverRootFile,
    pebble.directoryUrl,
  ]);
  (await listen(LETS_ENCRYPT.hostname, 443)).on('request', (_request, response) => {
    response.setHeader('Content-Type', 'application/json').end(acmeDirectory);
  });

  const roots = join(machines.directory, 'roots.pem');
  await writeFile(roots, [root.certificate, await readFile(pebble.serverRootFile, 'utf8'), pebble.root].join('\n'));
  const script = `echo ${INTERNET} ${LETS_ENCRYPT.hostname} >>/etc/hosts; mkdir /etc/systemd/system/ruche.service.d
    printf '[Service]\\nEnvironment=NODE_EXTRA_CA_CERTS=${roots}\\n' >/etc/systemd/system/ruche.service.d/ca.conf`;
  for (const server of SERVERS) await machines.on(server, script);
  return roots;
}

async function createHome(roots: string): Promise<void> {
  home = await mkdtemp(join(tmpdir(), 'ruche-client-'));
  for (const name of ['system', 'shop', 'worker']) await mkdir(join(home, name));
  for (const name of PROGRAMS) await symlink(`/usr/bin/${name}`, join(home, 'system', name));
  const ssh = `ssh -i ${home}/key -o BatchMode=yes -o UserKnownHostsFile=${home}/hosts -o StrictHostKeyChecking=accept-new`;
  await writeFile(join(home, 'system/ssh'), `#!/bin/sh\nexec /usr/bin/${ssh} "$@"\n`, { mode: 0o755 });
  await copyFile(join(machines.directory, 'key'), join(home, 'key'));
  await copyFile(roots, join(home, 'roots.pem'));
  await copyFile('/bin/busybox', join(home, 'shop/busybox'));
  const project = { Dockerfile: DOCKERFILE, 'compose.yaml': COMPOSE, 'index.html': 'welcome' };
  for (const [name, content] of Object.entries(project)) await writeFile(join(home, 'shop', name), content);
  await succeed('chown', ['-Rh', `${NOBODY}:${NOBODY}`, home]);
}

beforeAll(async () => {
  machines = await Machines.start(SERVERS.length);
  const packages = join(machines.directory, 'packages');
  await buildPackages(packages, '--format', 'deb', 'client-linux', 'npm', '--version', VERSION);
  expect(await publishRelease(machines.directory, packages, SITE)).toMatchObject({ status: 0 });
  await createHome(await startInternet());
}, 2 * INSTALL_TIMEOUT_MS);
afterAll(async () => {
  for (const server of listeners) server.close();
  await pebble?.stop();
  await machines?.stop();
  if (home !== undefined) await rm(home, { recursive: true });
});

test('three commands lead to a site with HTTPS on a fresh server', slow, async () => {
  expect(await ok('for name in ruche node npm docker gpgv; do command -v $name || true; done')).toBe('');
  const startedAt = performance.now();
  const seconds: string[] = [];
  const timed = async (line: string) => {
    const output = await ok(line);
    seconds.push(((performance.now() - startedAt) / 1_000).toFixed(1));
    return output;
  };
  await timed(`curl -fsSL ${SITE}/install.sh | sh`);
  const created = await timed(`ruche cluster create root@${address(1)}`);
  const deployed = await timed('cd shop; ruche deploy --yes');
  expect(await ok(`curl -fsS --connect-to ::${address(1)}: https://${HOST}`)).toBe('welcome');
  console.log(`${created}\n${deployed}\nThe three commands had ended after ${seconds.join(' s, ')} s.`);

  expect(created).toContain('The ruche command now uses this cluster.');
  expect(created).toMatch(/Not yet protected:\s+Everything stops if this server fails.*Nothing is backed up/s);
  expect(deployed).toContain('This plan enables the ingress on ports 80 and 443');
  expect(deployed.endsWith(`  https://${HOST}`), deployed).toBe(true);
  expect(await ok('ruche status')).toMatch(/^Cluster: healthy/);
  expect(downloads.filter((name) => !name.includes('SHA256SUMS'))).toEqual([
    'install.sh',
    `${VERSION}/ruche-client_${VERSION}_linux_${ARCHITECTURE}.tar.gz`,
    `${VERSION}/ruche_${VERSION}_${ARCHITECTURE}.deb`,
  ]);
});

test('one command grows the cluster to three managers without a failed request', slow, async () => {
  const responses: string[] = [];
  let isGrowing = true;
  const traffic = async () => {
    for (; isGrowing; await delay(100)) responses.push(await visit(1).catch(String));
  };
  const grow = async () => {
    const output = await ok(`ruche node add root@${address(2)} root@${address(3)}`);
    // The new servers serve the site too, with the certificate that the first one has ordered.
    for (const server of [2, 3]) await expect.poll(() => visit(server)).toBe('welcome');
    return output;
  };
  const [output] = await Promise.all([grow().finally(() => (isGrowing = false)), traffic()]);
  console.log(`${output}\n${responses.length} requests were sent meanwhile.`);
  expect(responses.length).toBeGreaterThan(20);
  expect(responses.filter((response) => response !== 'welcome')).toEqual([]);

  expect(await ok('ruche status')).toContain('Managers: 3 of 3 reachable, can tolerate 1 failure');
  expect(output.match(/^ {2}\S.*/gm)).toEqual([
    expect.stringMatching(/If server1 fails, shop_notes goes down, because it needs the data in .*shop_notes/),
    '  Your sites are unreachable if the server in their DNS records fails.',
    '  Nothing is backed up.',
    '  These volumes have no backup: shop_notes.',
  ]);
});

test('an upgrade uses the same site', slow, async () => {
  const { status, stderr } = await shell('ruche cluster upgrade');
  expect(status, stderr).toBe(0);
  expect(stderr).toContain(`Using the signed release ${VERSION} from ${SITE}.`);
  expect(stderr.match(/already runs/g)).toHaveLength(SERVERS.length);
});

test('the npm package installs without root or a network, and contains no daemon', async () => {
  // The checkout and root's own npm may be in directories that other users cannot enter.
  await copyFile(process.execPath, join(home, 'system/node'));
  const npm = await realpath(await succeed('sh', ['-c', 'command -v npm']));
  await succeed('cp', ['-rL', dirname(dirname(npm)), join(home, 'npm')]);
  await copyFile(join(machines.directory, `site/${VERSION}/ruche-client-${VERSION}.tgz`), join(home, 'client.tgz'));
  await chmod(join(home, 'client.tgz'), 0o644);
  await ok(
    'node npm/bin/npm-cli.js install -g --offline --no-audit --no-update-notifier --prefix installed ./client.tgz',
  );
  expect(await ok('installed/bin/ruche --version')).toBe(VERSION);
  expect((await shell('installed/bin/ruche daemon')).stderr).toContain('not part of the client package');
  expect((await shell('DOCKER_CONFIG=none installed/bin/ruche status')).stderr).toContain('ruche login');
  const program = await readFile(join(home, 'installed/bin/ruche'), 'utf8');
  expect(program.match(/["'`](nft|runc|conmon|nsenter|setpriv|unshare|flock|\/proc\/[\w/]*)["'`]/g)).toBeNull();
  const scripts = new Set(program.match(/(?<=readScript\(\\")[\w.-]+/g));
  expect([...scripts].sort()).toEqual(['detect-wireguard.sh', 'inspect-machine.sh']);
});

test('an operator logs in with it, and keeps working while each manager is stopped in turn', slow, async () => {
  const password = 'correct horse battery';
  const fingerprint = /sha256:\w+/.exec(await ok('ruche endpoint status'))?.[0];
  await ok('ruche user create alice --role operator --stack worker --password-file -', password);
  const asAlice = (args: string) => `cd worker; DOCKER_CONFIG=${home}/alice ../installed/bin/ruche ${args}`;
  await ok(asAlice(`login ${address(1)} --fingerprint ${fingerprint} -u alice --password-file -`), password);
  await importImages({ socket: machines.socket(1) }, { 'worker:v0': ['CMD ["sleep", "9999"]'] });
  const archive = join(machines.directory, 'image.tar');
  await succeed('docker', ['-H', `unix://${machines.socket(1)}`, 'save', '-o', archive, 'worker:v0']);
  await ok(asAlice('image upload --stack worker --tag worker:v1'), await readFile(archive));

  for (const server of SERVERS) {
    await machines.on(server, 'systemctl stop ruche');
    const health = async () => (await shell(asAlice('status'))).stdout;
    await expect.poll(health).toMatch(/^Cluster: (healthy|degraded)/);
    await writeFile(join(home, 'worker/compose.yaml'), workerCompose(`server${server}`));
    expect(await ok(asAlice('deploy --yes'))).toContain('of worker is running');
    expect(await ok(asAlice('exec -n worker_job env'))).toContain(`RELEASE=server${server}`);
    await machines.on(server, 'systemctl start ruche');
    await waitFor('the manager is back', async () => /3 of 3 reachable.*3 of 3 ready/s.test(await health()));
  }
});
