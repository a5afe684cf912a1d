// An ordinary route, nginx with its own certificate, and Caddy with one from Pebble share ports 80 and 443 of one cluster.
// The tests build on each other.

import { once } from 'node:events';
import { copyFile, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { setTimeout as delay } from 'node:timers/promises';
import tls from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { certificateIssuer } from '../../../src/ingress/acme/issuer.ts';
import { commandsOn } from '../../support/backups.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { send, statusOf, type Target } from '../../support/ingress/client.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { visitDuring } from '../../support/ingress/note-visitors.ts';
import { type Pebble, startPebble } from '../../support/ingress/pebble.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { OPERATION_TIMEOUT_MS, TEST_TIMEOUT_MS } from '../../support/timing.ts';

const WAIT = { timeout: 30_000, interval: 250 };
const DAY_MS = 86_400_000;
const ON_NODE1 = { placement: { constraints: ['node.hostname == node1'] } };
const HOST_FILES = ['/usr', '/lib', '/lib64'].map((path) => `${path}:${path}:ro`);

const nginxConfiguration = (response: string) => `daemon off;
user root;
pid /nginx.pid;
error_log stderr;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path /${name};`).join(' ')}
  server { listen 80; add_header Client $remote_addr always; return 301 https://$host$request_uri; }
  server { listen 443 ssl; ssl_certificate /site.pem; ssl_certificate_key /site.pem; return ${response}; }
}`;

/** Caddy must contact no CA but Pebble. */
const caddyfile = (directoryUrl: string, version: string) => `{
  admin off
  ocsp_stapling off
  skip_install_trust
  storage file_system /data
  cert_issuer acme {
    dir ${directoryUrl}
    test_dir ${directoryUrl}
    trusted_roots /pebble.pem
    disable_tlsalpn_challenge
  }
}
caddy.test {
  respond "${version} {remote_host}"
}`;

describe('projects with their own proxies', { ...requiresMicromamba, timeout: TEST_TIMEOUT_MS }, () => {
  let cluster: FloatingCluster;
  let pebble: Pebble;
  let root: string;
  let caddy: string;
  /** The CA of each site. */
  const roots = { 'shop.test': '', 'nginx.test': '', 'caddy.test': '' };
  const sites = Object.keys(roots) as Array<keyof typeof roots>;
  const { ruche } = commandsOn(() => cluster.swarm.socketOf('node1'));
  const secure = (name: keyof typeof roots, host = cluster.address): Target => ({
    name,
    host,
    port: 443,
    ca: roots[name],
    signal: AbortSignal.timeout(OPERATION_TIMEOUT_MS),
  });

  async function deploy(name: string, project: object, files: Record<string, string> = {}, options = '') {
    const directory = join(root, name);
    await mkdir(directory, { recursive: true });
    for (const [file, content] of Object.entries({ ...files, 'compose.yaml': JSON.stringify(project) }))
      await writeFile(join(directory, file), content);
    return await ruche(`deploy --yes --pull never --name ${name}${options}`, ['-f', join(directory, 'compose.yaml')]);
  }

  function deployShop(version: string) {
    const command = ['sh', '-c', `echo ${version} > /index.html; exec httpd -f -p 3000 -h /`];
    const labels = { 'ruche.http.tls': 'acme' };
    const web = { image: 'busybox', init: true, command, ports: ['80:3000'], deploy: { ...ON_NODE1, labels } };
    return deploy('shop', { 'x-ruche': { domain: 'shop.test' }, services: { web } });
  }

  function deployNginx(response: string, extension: object = { 'x-ruche': { domain: 'nginx.test' } }) {
    const web = {
      image: 'busybox',
      command: ['/usr/sbin/nginx', '-e', 'stderr', '-c', '/nginx.conf'],
      stop_signal: 'SIGQUIT',
      ports: ['80:80', '443:443', '443:443/udp'],
      volumes: [...HOST_FILES, './nginx.conf:/nginx.conf:ro', './site.pem:/site.pem:ro'],
      deploy: ON_NODE1,
    };
    return deploy('nginx', { ...extension, services: { web } }, { 'nginx.conf': nginxConfiguration(response) });
  }

  /** Its volume makes it stop first. */
  function deployCaddy(version: string) {
    const web = {
      image: 'busybox',
      command: ['/caddy', 'run', '--config', '/Caddyfile'],
      ports: ['80:80', '443:443'],
      volumes: [
        ...HOST_FILES,
        `${caddy}:/caddy:ro`,
        './Caddyfile:/Caddyfile:ro',
        './pebble.pem:/pebble.pem:ro',
        'data:/data',
      ],
      deploy: ON_NODE1,
    };
    const project = { 'x-ruche': { domain: ['caddy.test'] }, services: { web }, volumes: { data: {} } };
    return deploy('caddy', project, { Caddyfile: caddyfile(pebble.directoryUrl, version) });
  }

  async function expectNoFailures(name: keyof typeof roots, change: () => Promise<unknown>): Promise<void> {
    const visit = ({ host }: { host: string }) => statusOf(secure(name, cluster.addressOf(host)));
    const visits = await visitDuring(cluster.swarm.hosts, visit, change);
    expect(visits.length).toBeGreaterThan(0);
    expect(visits.filter(({ status }) => status !== 200)).toEqual([]);
  }

  beforeAll(async () => {
    caddy = join(await installFromConda('caddy=2'), 'bin/caddy');
    root = await mkdtemp(join(tmpdir(), 'ruche-e2e-own-proxies-'));
    cluster = new FloatingCluster(
      await LabSwarm.up(`own-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' }),
    );
    pebble = await startPebble(cluster.swarm.nsenterPrefix('node1'), cluster.addressOf('node1'), DAY_MS / 1_000);
    for (const site of sites) await pebble.setAddresses(site, [cluster.addressOf('node2')]);
    const issuer = certificateIssuer(Date);
    const ca = await issuer.createCa();
    const { certificate, privateKey } = await issuer.issue(ca, 'nginx.test', DAY_MS);
    Object.assign(roots, { 'shop.test': pebble.root, 'nginx.test': ca.certificate, 'caddy.test': pebble.root });
    await Promise.all(['nginx', 'caddy'].map((name) => mkdir(join(root, name))));
    await writeFile(join(root, 'nginx/site.pem'), `${certificate}\n${privateKey}`);
    await copyFile(pebble.serverRootFile, join(root, 'caddy/pebble.pem'));
    const acme = `--acme-directory ${pebble.directoryUrl} --acme-ca ${pebble.serverRootFile}`;
    // The node without tasks takes the floating address, and keeps it.
    await cluster.docker('node update --label-add edge=true node2');
    await ruche(
      `ingress enable --default-tls acme ${acme} --node-label edge=true --floating-address ${cluster.address}`,
    );
    await ruche('ingress enable --no-node-label');
  }, TEST_TIMEOUT_MS);

  afterAll(async () => {
    await pebble?.stop();
    await cluster?.swarm.down();
    await rm(root, { recursive: true, force: true });
  }, TEST_TIMEOUT_MS);

  test("a project with only port 80 gets an ordinary route, with Ruche's certificate", async () => {
    expect(await deployShop('v1')).toContain('https://shop.test');
    await expect.poll(() => statusOf(secure('shop.test')), WAIT).toBe(200);
  });

  test('the refusal of ports 80 and 443 prints the line once', async () => {
    const error = await deployNginx('200', {}).then(String, String);
    expect(error.match(/x-ruche: \{domain: example\.com\}/g)).toHaveLength(1);
  });

  test('the first project with its own TLS fails no request of another site', async () => {
    await expectNoFailures('shop.test', async () => {
      expect(await deployNginx('200 "v1 $remote_addr"')).toContain('https://nginx.test');
    });
  });

  test('Caddy passes its own challenge', async () => {
    await deployCaddy('v1');
    await expect.poll(() => statusOf(secure('caddy.test')), WAIT).toBe(200);
  });

  test.each(['node1', 'node2'])("the services see the visitor's address through %s", async (node) => {
    const host = cluster.addressOf(node);
    const visitor = host.replace(/\d+$/, '1');
    for (const site of ['nginx.test', 'caddy.test'] as const)
      expect((await send(secure(site, host))).body).toBe(`v1 ${visitor}`);
    const { status, headers } = await send({ name: 'nginx.test', host, headers: { 'x-real-ip': '10.0.0.1' } });
    expect([status, headers.client]).toEqual([301, visitor]);
  });

  test.each(sites)('the server name of %s may arrive in two packets', async (servername) => {
    const socket = connect({ host: cluster.address, port: 443, noDelay: true });
    const write = async (chunk: Uint8Array) => {
      socket.write(chunk.subarray(0, 20));
      await delay(100);
      socket.write(chunk.subarray(20));
    };
    const split = Duplex.fromWeb({ readable: ReadableStream.from(socket), writable: new WritableStream({ write }) });
    const client = tls.connect({ socket: split, servername, ca: roots[servername] });
    await once(client, 'secureConnect');
    expect(client.getPeerX509Certificate()?.checkHost(servername)).toBe(servername);
    client.on('error', () => socket.destroy()).destroy();
  });

  test.each([
    ['shop.test', () => deployShop('v2')],
    ['nginx.test', () => deployNginx('200 v2')],
    ['caddy.test', () => deployCaddy('v2')],
  ] as const)('a release of %s fails no request', async (site, release) => {
    await expectNoFailures(site, release);
    expect((await send(secure(site))).body).toMatch(/^v2/);
    expect(await ruche('status')).not.toContain('outage');
  });

  test('a release that fails only over TLS is rolled back', async () => {
    await expectNoFailures('nginx.test', () =>
      expect(deployNginx('500')).rejects.toThrow(/GET nginx\.test\/ worked in the previous release.*status 500/s),
    );
  });

  test('all sites survive the loss of the node with the floating address', async () => {
    expect(await cluster.holders()).toEqual(['node2']);
    await cluster.on('node2', 'ip', 'link', 'set', 'eth0', 'down');
    for (const site of sites) {
      const visit = () => statusOf({ ...secure(site), signal: AbortSignal.timeout(2_000) });
      await expect.poll(visit, WAIT).toBe(200);
    }
  });
});
