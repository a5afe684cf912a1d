// The manager has the embedded engine, and the worker has a Docker Engine. The tests build on each other.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { run, succeed } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { statusOf } from '../../support/ingress/client.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { waitForConvergence } from '../../support/traffic/traffic.ts';

const NODES = ['node1', 'node2'];
const SERVER =
  'echo marker > /tmp/index.html; nc -ll -p 53 -e touch /tmp/queried & exec httpd -v -f -h /tmp 2> /tmp/log';

describe('stacks on one cluster', requiresDockerd, () => {
  let swarm: LabSwarm;
  const dockerArgs = (node: string, line: string) => ['-H', `unix://${swarm.socketOf(node)}`, ...line.split(' ')];
  const docker = (line: string, ...rest: string[]) => succeed('docker', [...dockerArgs('node1', line), ...rest]);
  const ruche = (line: string) =>
    run(process.execPath, ['dist/ruche.mjs', ...line.split(' '), '--socket', swarm.socketOf('node1')]);
  const addressOf = (name: string) => labHostAddress(swarm.lab, { name });

  async function start(name: string, ...flags: string[]): Promise<void> {
    const common = `service create -qd --no-resolve-image --stop-signal KILL --mode global --name ${name}`;
    await docker([common, ...flags].join(' '), 'busybox', 'sh', '-c', SERVER);
    await waitForConvergence(swarm, name, NODES.length);
  }

  /** Runs a script in a service's task on a node, and returns all of its output. */
  async function inside(node: string, service: string, script: string): Promise<string> {
    const id = await succeed('docker', dockerArgs(node, `ps -q -f label=com.docker.swarm.service.name=${service}`));
    const { stdout, stderr } = await run('docker', [...dockerArgs(node, `exec ${id} sh -c`), script]);
    return `${stdout}${stderr}`.trim();
  }
  const get = (host: string, options = '') =>
    `timeout 5 wget -q -O - --header 'Host: bank.test' ${options} http://${host}/`;

  beforeAll(async () => {
    swarm = await LabSwarm.up(`stacks-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' });
    await swarm.switchToDockerEngine('node2');
    expect(await ruche('ingress enable')).toMatchObject({ status: 0 });
    await docker('network create -d overlay --subnet 10.77.5.0/24 own');
    const allowed = `10.0.0.0/8,172.16.0.0/12,169.254.0.0/16,${addressOf('node1').replace(/\d+$/, '0')}/24`;
    const labels = ['host=bank.test', 'port=80', 'tls=off', `allow=${allowed}`].map(
      (label) => `-l ruche.http.${label}`,
    );
    await Promise.all([
      start('bank', '-p 18080:80 -l ruche.ports.unguarded=80', ...labels),
      start('job', '-p mode=host,published=18081,target=80'),
      start('plain'),
      start('attached', '--network own'),
    ]);
  });
  afterAll(() => swarm?.down());

  test.each(NODES)('a task without a network is reachable only at its published ports on %s', async (node) => {
    const address = await inside(node, 'job', 'hostname -i');
    expect(await inside(node, 'job', get(address))).toBe('marker');
    for (const client of ['plain', 'attached']) {
      expect(await inside(node, client, get(address)), client).not.toContain('marker');
      expect(await inside(node, client, get(`${addressOf(node)}:18081`)), client).toBe('marker');
    }
  });

  test('the ranges of an allowlist admit outside clients, but no task on any node', async () => {
    for (const host of NODES.map(addressOf)) {
      await expect.poll(() => statusOf({ name: 'bank.test', host, port: 80 })).toBe(200);
      for (const node of NODES)
        for (const client of ['plain', 'attached'])
          expect(await inside(node, client, get(host)), `${client} on ${node} to ${host}`).toContain('403');
    }
  });

  test('a range of trusted proxies lets no task claim an address, but the single address of its node does', async () => {
    const claim = get(addressOf('node1'), "--header 'X-Forwarded-For: 10.1.1.1'");
    await ruche(`ingress enable --trusted-proxies 10.0.0.0/8,${addressOf('node1')}/24`);
    for (const node of NODES) expect(await inside(node, 'attached', claim)).toContain('403');
    const { stderr } = await ruche(`ingress enable --trusted-proxies ${addressOf('node1')}`);
    expect(stderr).toContain('the trusted proxies include node1');
    expect(await inside('node1', 'attached', claim)).toBe('marker');
  });

  test('a published port does not see the address that a task has in its own network', async () => {
    expect(await inside('node1', 'attached', get(`${addressOf('node1')}:18080`))).toBe('marker');
    await inside('node1', 'attached', get(`${addressOf('node1')}:18080/missing`));
    const logs = (await Promise.all(NODES.map((node) => inside(node, 'bank', 'cat /tmp/log')))).join();
    expect(logs).toContain('response:404');
    expect(logs).not.toContain('10.77.5.');
  });

  test('the node forwards no DNS query into another network', async () => {
    await docker('network create -d overlay other');
    await start('curious', `--network other --dns ${await inside('node1', 'attached', 'hostname -i')}`);
    const query = String.raw`\0\25\0\1\1\0\0\1\0\0\0\0\0\0\1a\1b\0\0\1\0\1`;
    const responseBytes = await inside(
      'node1',
      'curious',
      `(printf '${query}'; sleep 3) | timeout 8 nc 169.254.255.53 53 | wc -c`,
    );
    expect(Number.parseInt(responseBytes, 10)).toBeGreaterThan(0);
    expect(await inside('node1', 'attached', 'ls /tmp')).not.toContain('queried');
  });

  test('a build moves no name on a node, and another build of its project can still start from it', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-stacks-'));
    onTestFinished(() => rm(directory, { recursive: true }));
    const deployTo = async (node: string) => {
      const common = {
        command: 'sleep 1000',
        stop_signal: 'KILL',
        deploy: { placement: { constraints: [`node.hostname==${node}`] } },
      };
      const base = { ...common, image: 'cache:7', build: { dockerfile_inline: 'FROM busybox\nRUN echo marker > /a' } };
      const web = { ...common, build: { dockerfile_inline: 'FROM cache:7\nRUN cp /a /b' } };
      await writeFile(join(directory, 'compose.yaml'), JSON.stringify({ services: { base, web } }));
      return ruche(`deploy --name toy --builder cluster -f ${directory}/compose.yaml`);
    };
    await docker('tag busybox cache:7');
    const before = await docker('images -q cache:7');
    expect(await deployTo('nowhere')).toMatchObject({ status: 1, stderr: expect.stringContaining('Building') });
    const { status, stderr } = await deployTo('node1');
    expect(status, stderr).toBe(0);
    expect(await docker('images -q cache:7')).toBe(before);
    expect(await inside('node1', 'toy_web', 'cat /b')).toBe('marker');
  });

  test("a preview's build reaches neither the images of other stacks nor the node's loopback address", async () => {
    const directory = await mkdtemp(join(tmpdir(), 'ruche-stacks-'));
    onTestFinished(() => rm(directory, { recursive: true }));
    const deploy = async (dockerfile: string) => {
      const common = { command: 'sleep 1000', stop_signal: 'KILL' };
      const base = { ...common, image: 'own', build: { dockerfile_inline: 'FROM busybox\nRUN echo own > /a' } };
      const web = { ...common, build: { dockerfile_inline: dockerfile } };
      await writeFile(join(directory, 'compose.yaml'), JSON.stringify({ services: { base, web } }));
      return ruche(`deploy --name toy --builder cluster --detach -f ${directory}/compose.yaml --preview a`);
    };
    expect(await ruche('stack previews enable toy --yes')).toMatchObject({ status: 0 });
    const name = await docker('service inspect toy_web -f {{.Spec.TaskTemplate.ContainerSpec.Image}}');
    const id = await docker(`image inspect -f {{.Id}} ${name}`);
    // The prefix ends with a letter, because `--from` takes a number for a stage.
    const [, prefix] = /^sha256:(.{5}\d*[a-f])/.exec(id) ?? expect.unreachable();
    for (const reference of [name, id, prefix]) {
      const { stderr } = await deploy(`FROM busybox\nCOPY --from=${reference} /b /b`);
      expect(stderr).toContain(`a preview cannot use the image ${reference}`);
    }
    expect((await deploy('FROM busybox\nADD http://127.0.0.1:9/ /b')).stderr).toContain('it is a loopback address');

    const { status, stderr } = await deploy('FROM own\nRUN cp /a /b');
    expect(status, stderr).toBe(0);
  });
});
