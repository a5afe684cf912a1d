import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { bridgePort, labNamespace } from '../../../src/lab/plan/names.ts';
import { importImages } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { startNetworkPlugin } from '../../support/network-plugin.ts';
import { capturePackets } from '../../support/packet-capture.ts';
import { WAIT_TIMEOUT_MS } from '../../support/timing.ts';

/** The worker that runs the standalone containers. */
const STANDALONE_NODE = 'node7';
/** The only node with a Docker Engine, which network plugins need. */
const DOCKER_ENGINE_NODE = 'node8';
/** Serves the container's hostname over HTTP, like the images in the talks. */
const SERVE = `trap "exit 0" TERM; echo Hostname: $HOSTNAME > /tmp/index.html; httpd -f -h /tmp & wait`;
/**
 * Local substitutes for `emilevauge/whoami` and `nathanleclaire/curl`. With the original names, nodes would check
 * Docker Hub for newer images.
 */
const [WHOAMI, CURL] = ['localhost/whoami', 'localhost/curl'];

describe('network demos from the talks, on 3 managers and 5 workers', requiresDockerd, () => {
  let swarm: LabSwarm;
  beforeAll(async () => {
    swarm = await LabSwarm.up(`talks-g-${process.pid}`, { managers: 3, workers: 5, heartbeat: 'long' });
    await swarm.switchToDockerEngine(DOCKER_ENGINE_NODE);
    const empty = await mkdtemp(join(tmpdir(), 'ruche-e2e-curl-'));
    try {
      for (const socket of ['node1', STANDALONE_NODE, DOCKER_ENGINE_NODE].map((host) => swarm.socketOf(host))) {
        const server = ['EXPOSE 80', `CMD ${JSON.stringify(['sh', '-c', SERVE])}`];
        await importImages({ socket }, { [WHOAMI]: server });
        const programs = ['curl', 'sh', 'sleep', 'ngrep'].flatMap((name) => ['--program', name]);
        const pack = ['dist/ruche.mjs', 'image', 'pack', empty, '--tag', CURL, ...programs];
        await succeed(process.execPath, pack, { env: { DOCKER_HOST: `unix://${socket}` } });
      }
    } finally {
      await rm(empty, { recursive: true });
    }
  });
  afterAll(() => swarm?.down());

  const cli = (host: string, line: string, extraArgs: readonly string[]) => [
    ...['-H', `unix://${swarm.socketOf(host)}`],
    ...line.split(' '),
    ...extraArgs,
  ];
  /**
   * Runs a docker command on a host. `line` is split on spaces, so pass arguments that contain spaces in `extraArgs`.
   */
  const dockerOn = (host: string, line: string, ...extraArgs: readonly string[]) =>
    succeed('docker', cli(host, line, extraArgs), { timeoutMs: WAIT_TIMEOUT_MS });
  const docker = (line: string, ...extraArgs: readonly string[]) => dockerOn('node1', line, ...extraArgs);
  const onEngineNode = (line: string) => dockerOn(DOCKER_ENGINE_NODE, line);
  const onStandaloneNode = (line: string) => dockerOn(STANDALONE_NODE, line);
  /** Skips image resolution, because there is no registry. */
  const create = (line: string, ...extraArgs: readonly string[]) =>
    docker(`service create --quiet --no-resolve-image ${line}`, ...extraArgs);

  const curl = async (address: string) => (await run('curl', ['-s', '--noproxy', '*', '-m5', address])).stdout.trim();
  const collectResponses = async (address: string, count: number) => {
    const responses: string[] = [];
    while (responses.length < count) responses.push(await curl(address));
    return responses;
  };
  const startCapture = (name: string) =>
    capturePackets([`--net=/run/netns/${labNamespace(swarm.lab)}`], bridgePort(swarm.lab, { name }));
  const networksOf = async (host: string) =>
    (await dockerOn(host, 'network ls --format', '{{.Name}} {{.Scope}}')).split('\n').sort();
  const hostsOf = async (service: string) => (await docker(`service ps ${service} --format {{.Node}}`)).split('\n');
  const helloPort = async () =>
    Number(await docker('service inspect hello --format', '{{(index .Endpoint.Ports 0).PublishedPort}}'));

  test('a dynamic port starts at 30000, is open on every node, and balances round-robin across the replicas', async () => {
    await create(`--name hello --replicas 3 --publish 80 ${WHOAMI}`);
    const port = await helloPort();
    expect(port).toBe(30_000);
    expect(new Set(await hostsOf('hello')).size).toBe(3);
    for (const name of swarm.hosts) {
      const address = `${labHostAddress(swarm.lab, { name })}:${port}`;
      const reachesAllReplicas = async () =>
        new Set((await collectResponses(address, 3)).filter((response) => response !== '')).size === 3;
      await waitFor(`${name} reaches all replicas`, reachesAllReplicas, WAIT_TIMEOUT_MS);
      const responsesByReplica = Map.groupBy(await collectResponses(address, 6), (response) => response);
      expect([name, [...responsesByReplica.values()].map(({ length }) => length)]).toEqual([name, [2, 2, 2]]);
    }
  });

  test('an external load balancer in front of all nodes reaches all replicas', async () => {
    const port = await helloPort();
    const backends = [...swarm.hosts, ...swarm.hosts, ...swarm.hosts].sort();
    const balancer = createServer({ allowHalfOpen: true }, (client) => {
      const node = connect({
        host: labHostAddress(swarm.lab, { name: backends.pop() ?? '' }),
        port,
        allowHalfOpen: true,
      });
      // Errors are ignored here, because a failed connection shows up as an empty response.
      pipeline(client, node, client, () => undefined);
    });
    await once(balancer.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void balancer.close());
    const responses = await collectResponses(`127.0.0.1:${(balancer.address() as AddressInfo).port}`, backends.length);
    expect([...new Set(responses)]).toEqual(Array(3).fill(expect.stringMatching(/^Hostname: \w+$/)));
  });

  test('a packet capture shows HTTP on the unencrypted network but not on the encrypted one', async () => {
    await docker('network create insecure --driver overlay --attachable');
    await docker('network create secure --opt encrypted --driver overlay --attachable');
    const elsewhere = `--constraint node.hostname!=${STANDALONE_NODE}`;
    await create(`--name web --network secure --network insecure ${elsewhere} ${WHOAMI}`);
    const captureUntil = await startCapture(STANDALONE_NODE);
    for (const network of ['secure', 'insecure'])
      expect(await onStandaloneNode(`run --rm --net ${network} ${CURL} curl -sS web/?through-${network}`)).toMatch(
        /^Hostname: /,
      );
    const wire = await captureUntil('GET /?through-insecure HTTP/1.1');
    expect(wire).not.toContain('through-secure');
  });

  test('one service reaches another by name, and a host-network container can capture the traffic', async () => {
    await docker('network create --driver overlay demo-net');
    await create(`--network demo-net --name whoami --constraint node.hostname==${STANDALONE_NODE} ${WHOAMI}`);
    const loop = 'while true; do curl http://whoami/; sleep 2; done';
    await create(
      `--network demo-net --name curlito --constraint node.hostname!=${STANDALONE_NODE} ${CURL} sh -c`,
      loop,
    );
    const response = `Hostname: ${await onStandaloneNode('ps -q --filter name=whoami')}`;
    await waitFor(
      'the client logs a response',
      async () => (await docker('service logs --raw curlito')).includes(response),
      WAIT_TIMEOUT_MS,
    );
    await onStandaloneNode(`run -dt --name ngrep --net host ${CURL} ngrep -tpd eth0 HTTP`);
    // ngrep wraps its output at any character.
    const isSeen = async () =>
      /GET\/HTTP\/1\.1\.\.Host:whoami.*HTTP\/1\.1200OK/.test((await onStandaloneNode('logs ngrep')).replace(/\s/g, ''));
    await waitFor('the request and the response are captured', isSeen, WAIT_TIMEOUT_MS);
    await onStandaloneNode('rm -f ngrep');
  });

  test('standalone containers get static addresses in a custom subnet, appear in inspect, and can connect and disconnect', async () => {
    await docker('network create --driver overlay --attachable --subnet 10.90.0.0/24 chosen');
    await create(`--name inner --network chosen --constraint node.hostname==node2 ${WHOAMI}`);
    await onStandaloneNode(`run -d --name fixed --net chosen --ip 10.90.0.77 ${WHOAMI}`);
    await onStandaloneNode(`run -d --name later ${CURL} sleep 1000`);
    await onStandaloneNode('network connect --ip 10.90.0.78 chosen later');
    const attachedContainers = async (host: string) => {
      const text = await dockerOn(host, 'network inspect chosen --format', '{{json .Containers}}');
      const containers = JSON.parse(text) as Record<string, { Name: string; IPv4Address: string }>;
      return Object.values(containers).map(({ Name, IPv4Address }) => `${Name} ${IPv4Address}`);
    };
    expect(await attachedContainers(STANDALONE_NODE)).toEqual(
      expect.arrayContaining(['fixed 10.90.0.77/24', 'later 10.90.0.78/24']),
    );
    expect(await attachedContainers('node2')).toContainEqual(
      expect.stringMatching(/^inner\.1\.\w+ 10\.90\.0\.\d+\/24$/),
    );
    const inner = await dockerOn('node2', 'ps -q --filter name=inner');
    const probe = (host: string, line: string) => async () =>
      (await run('docker', cli(host, `exec ${line}`, []))).stdout.startsWith('Hostname: ');
    await waitFor('a task reaches a container', probe('node2', `${inner} timeout 5 wget -qO- fixed`), WAIT_TIMEOUT_MS);
    const address = await dockerOn('node2', `exec ${inner} hostname -i`);
    const probeFromLater = probe(STANDALONE_NODE, `later curl -sm2 ${address}`);
    await waitFor('the connected container reaches a task', probeFromLater, WAIT_TIMEOUT_MS);
    await onStandaloneNode('network disconnect chosen later');
    expect(await probeFromLater()).toBe(false);
    expect((await attachedContainers(STANDALONE_NODE)).join()).not.toContain('later');
    await onStandaloneNode('rm -f fixed later');
  });

  test('schedules the tasks of a plugin network on the node that has the plugin', async () => {
    const plugin = await startNetworkPlugin(swarm.nsenterPrefix(DOCKER_ENGINE_NODE));
    onTestFinished(plugin.stop);
    // An engine reports a plugin that it did not install only while one of its networks uses that plugin.
    await onEngineNode(`network create -d ${plugin.name} first-use`);
    const plugins = () => docker(`node inspect --format {{.Description.Engine.Plugins}} ${DOCKER_ENGINE_NODE}`);
    await waitFor('the node reports the plugin', async () => (await plugins()).includes(plugin.name), WAIT_TIMEOUT_MS);
    await docker(`network create -d ${plugin.name} --scope swarm --subnet 10.99.0.0/24 foreign`);
    await create(`--name plugged --network foreign ${WHOAMI}`);
    const task = await onEngineNode('ps -q --filter name=plugged');
    expect(await onEngineNode(`exec ${task} ip -o -4 address show foreign0`)).toContain('inet 10.99.0.');
    await docker('service rm plugged');
    await waitFor('the engine has removed the network', async () => plugin.networks().length === 1, WAIT_TIMEOUT_MS);
    await onEngineNode('network rm first-use');
  });

  test('a packet capture cannot read traffic from managers to a worker', async () => {
    const captureUntil = await startCapture('node4');
    await create(`--name private --env WORD=secret-marker --constraint node.hostname==node4 ${WHOAMI}`);
    const task = await dockerOn('node4', 'ps -q --filter name=private');
    expect(await dockerOn('node4', `exec ${task} env`)).toContain('secret-marker');
    await curl(`${labHostAddress(swarm.lab, { name: 'node4' })}:${await helloPort()}/?plaintext-marker`);
    const wire = await captureUntil('plaintext-marker');
    expect(wire).not.toContain('secret-marker');
    expect(wire).not.toContain(WHOAMI);
  });

  // This test runs last, because an engine keeps a network for a minute after a standalone container was started on it.
  test('managers list all networks, and workers list only the networks that they use', async () => {
    const local = ['bridge local', 'host local', 'none local'];
    const all = [
      ...local,
      ...['chosen', 'demo-net', 'foreign', 'ingress', 'insecure', 'secure'].map((name) => `${name} swarm`),
    ].sort();
    for (const manager of swarm.managers) expect(await networksOf(manager)).toEqual(all);
    expect(await docker('network ls --filter name=demo-net --format {{.Driver}}')).toBe('overlay');
    const users = { 'demo-net': [STANDALONE_NODE, ...(await hostsOf('curlito'))], secure: await hostsOf('web') };
    for (const worker of swarm.workers) {
      expect(await networksOf(worker)).toEqual(expect.arrayContaining(local));
      for (const [network, hosts] of Object.entries(users)) {
        const isListed = async () => (await networksOf(worker)).some((line) => line.startsWith(`${network} `));
        const isUsed = hosts.includes(worker);
        await waitFor(
          `${worker} lists ${network}: ${isUsed}`,
          async () => (await isListed()) === isUsed,
          2 * WAIT_TIMEOUT_MS,
        );
      }
    }
  });
});
