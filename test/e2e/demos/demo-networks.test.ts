import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { addressOf } from '../../../src/lab/index.ts';
import { keyOf, portOf } from '../../../src/lab/plan/names.ts';
import { importImages } from '../../support/busybox.ts';
import { run, succeed, until } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { startNetworkPlugin } from '../../support/network-plugin.ts';
import { tapWire } from '../../support/packet-capture.ts';

/** The worker with a Docker Engine, where containers are started by hand. */
const BY_HAND = 'node8';
/** As the talks' images: says over HTTP who it is. */
const SERVE = `trap "exit 0" TERM; echo Hostname: $HOSTNAME > /tmp/index.html; httpd -f -h /tmp & wait`;
/** For `emilevauge/whoami` and `nathanleclaire/curl`: by their own names nodes would ask Docker Hub for newer ones. */
const [WHOAMI, CURL] = ['localhost/whoami', 'localhost/curl'];
const WAIT_MS = 90_000;

describe('the talks’ networks on 3 managers and 5 workers', { ...requiresDockerd, timeout: 300_000 }, () => {
  let swarm: LabSwarm;
  beforeAll(async () => {
    swarm = await LabSwarm.up(`talks-g-${process.pid}`, { managers: 3, workers: 5 });
    // No host fails here, however busy the machine is.
    await docker('swarm update --dispatcher-heartbeat 20s');
    await swarm.giveDockerEngine(BY_HAND);
    const empty = await mkdtemp(join(tmpdir(), 'ruche-e2e-curl-'));
    try {
      for (const socket of ['node1', BY_HAND].map((host) => swarm.socketOf(host))) {
        const server = ['EXPOSE 80', `CMD ${JSON.stringify(['sh', '-c', SERVE])}`];
        await importImages({ socket }, { [WHOAMI]: server });
        const programs = ['curl', 'sh', 'sleep', 'socat'].flatMap((name) => ['--program', name]);
        const pack = ['dist/ruche.mjs', 'image', 'pack', empty, '--tag', CURL, ...programs];
        await succeed(process.execPath, pack, { env: { DOCKER_HOST: `unix://${socket}` } });
      }
    } finally {
      await rm(empty, { recursive: true });
    }
  }, 300_000);
  afterAll(() => swarm?.down(), 180_000);

  const cli = (host: string, line: string, last: readonly string[]) => [
    ...['-H', `unix://${swarm.socketOf(host)}`],
    ...line.split(' '),
    ...last,
  ];
  /** `last`: arguments with spaces. */
  const on = (host: string, line: string, ...last: readonly string[]) =>
    succeed('docker', cli(host, line, last), { timeoutMs: WAIT_MS });
  const docker = (line: string, ...last: readonly string[]) => on('node1', line, ...last);
  const byHand = (line: string, ...last: readonly string[]) => on(BY_HAND, line, ...last);
  /** There is no registry to ask. */
  const create = (line: string, ...last: readonly string[]) =>
    docker(`service create --quiet --no-resolve-image ${line}`, ...last);

  const curl = async (address: string) => (await run('curl', ['-s', '--noproxy', '*', '-m5', address])).stdout.trim();
  const answersOf = async (address: string, count: number) => {
    const answers: string[] = [];
    while (answers.length < count) answers.push(await curl(address));
    return answers;
  };
  const listen = (name: string) => tapWire([`--net=/run/netns/${keyOf(swarm.lab)}`], portOf(swarm.lab, { name }));
  const networksOf = async (host: string) =>
    (await on(host, 'network ls --format', '{{.Name}} {{.Scope}}')).split('\n').sort();
  const hostsOf = async (service: string) => (await docker(`service ps ${service} --format {{.Node}}`)).split('\n');
  const helloPort = async () =>
    Number(await docker('service inspect hello --format', '{{(index .Endpoint.Ports 0).PublishedPort}}'));

  test('a port that is published without a number is one from 30000 on, on every node, and leads to all replicas in turn', async () => {
    await create(`--name hello --replicas 3 --publish 80 ${WHOAMI}`);
    const port = await helloPort();
    expect(port).toBe(30_000);
    expect(new Set(await hostsOf('hello')).size).toBe(3);
    for (const name of swarm.hosts) {
      const address = `${addressOf(swarm.lab, { name })}:${port}`;
      const isWhole = async () => new Set((await answersOf(address, 3)).filter((one) => one !== '')).size === 3;
      await until(`${name} leads to all`, isWhole, WAIT_MS);
      const times = Map.groupBy(await answersOf(address, 6), (answer) => answer);
      expect([name, [...times.values()].map(({ length }) => length)]).toEqual([name, [2, 2, 2]]);
    }
  });

  test('a balancer in front of all nodes reaches all replicas', async () => {
    const port = await helloPort();
    const waiting = [...swarm.hosts, ...swarm.hosts, ...swarm.hosts].sort();
    const balancer = createServer({ allowHalfOpen: true }, (client) => {
      const node = connect({ host: addressOf(swarm.lab, { name: waiting.pop() ?? '' }), port, allowHalfOpen: true });
      // A connection that fails shows as an answer that is empty.
      pipeline(client, node, client, () => undefined);
    });
    await once(balancer.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void balancer.close());
    const answers = await answersOf(`127.0.0.1:${(balancer.address() as AddressInfo).port}`, waiting.length);
    expect([...new Set(answers)]).toEqual(Array(3).fill(expect.stringMatching(/^Hostname: \w+$/)));
  });

  test('who listens on the wire reads HTTP in one network, and nothing in the encrypted one', async () => {
    await docker('network create insecure --driver overlay --attachable');
    await docker('network create secure --opt encrypted --driver overlay --attachable');
    const elsewhere = `--constraint node.hostname!=${BY_HAND}`;
    await create(`--name web --network secure --network insecure ${elsewhere} ${WHOAMI}`);
    const heard = await listen(BY_HAND);
    for (const network of ['secure', 'insecure'])
      expect(await byHand(`run --rm --net ${network} ${CURL} curl -sS web/?through-${network}`)).toMatch(/^Hostname: /);
    const wire = await heard('GET /?through-insecure HTTP/1.1');
    expect(wire).not.toContain('through-secure');
  });

  test('one service asks another by its name, and a container in the network of its host sees that', async () => {
    await docker('network create --driver overlay demo-net');
    await create(`--network demo-net --name whoami --constraint node.hostname==${BY_HAND} ${WHOAMI}`);
    const loop = 'while true; do curl http://whoami/; sleep 2; done';
    await create(`--network demo-net --name curlito --constraint node.hostname!=${BY_HAND} ${CURL} sh -c`, loop);
    const answer = `Hostname: ${await byHand('ps -q --filter name=whoami')}`;
    await until('it is answered', async () => (await docker('service logs --raw curlito')).includes(answer), WAIT_MS);
    // In the place of `ngrep -tpd eth0 HTTP`.
    await byHand(`run -d --name ngrep --net host ${CURL} socat -u INTERFACE:eth0 STDOUT`);
    const isSeen = async () => /GET \/ HTTP\/1\.1\r\nHost: whoami.*HTTP\/1\.1 200 OK/s.test(await byHand('logs ngrep'));
    await until('question and answer are seen', isSeen, WAIT_MS);
    await byHand('rm -f ngrep');
  });

  test('containers are in a chosen subnet at chosen addresses, are shown there, and are connected and disconnected', async () => {
    await docker('network create --driver overlay --attachable --subnet 10.90.0.0/24 chosen');
    await create(`--name inner --network chosen --constraint node.hostname==node2 ${WHOAMI}`);
    await byHand(`run -d --name fixed --net chosen --ip 10.90.0.77 ${WHOAMI}`);
    await byHand(`run -d --name later ${CURL} sleep 1000`);
    await byHand('network connect --ip 10.90.0.78 chosen later');
    const shown = async (host: string) => {
      const text = await on(host, 'network inspect chosen --format', '{{json .Containers}}');
      const containers = JSON.parse(text) as Record<string, { Name: string; IPv4Address: string }>;
      return Object.values(containers).map(({ Name, IPv4Address }) => `${Name} ${IPv4Address}`);
    };
    expect(await shown(BY_HAND)).toEqual(expect.arrayContaining(['fixed 10.90.0.77/24', 'later 10.90.0.78/24']));
    expect(await shown('node2')).toContainEqual(expect.stringMatching(/^inner\.1\.\w+ 10\.90\.0\.\d+\/24$/));
    const inner = await on('node2', 'ps -q --filter name=inner');
    const asks = (host: string, line: string) => async () =>
      (await run('docker', cli(host, `exec ${line}`, []))).stdout.startsWith('Hostname: ');
    await until('a task reaches a container', asks('node2', `${inner} timeout 5 wget -qO- fixed`), WAIT_MS);
    const address = await on('node2', `exec ${inner} hostname -i`);
    const laterAsks = asks(BY_HAND, `later curl -sm2 ${address}`);
    await until('who was connected reaches a task', laterAsks, WAIT_MS);
    await byHand('network disconnect chosen later');
    expect(await laterAsks()).toBe(false);
    expect((await shown(BY_HAND)).join()).not.toContain('later');
    await byHand('rm -f fixed later');
  });

  test('a network of a plugin has its tasks where the plugin is', async () => {
    const plugin = await startNetworkPlugin(swarm.entryOf(BY_HAND));
    onTestFinished(plugin.stop);
    // An engine tells of a plugin that it has not installed itself as long as one of its networks has it.
    await byHand(`network create -d ${plugin.name} first-use`);
    const plugins = () => docker(`node inspect --format {{.Description.Engine.Plugins}} ${BY_HAND}`);
    await until('the swarm hears of it', async () => (await plugins()).includes(plugin.name), WAIT_MS);
    await docker(`network create -d ${plugin.name} --scope swarm --subnet 10.99.0.0/24 foreign`);
    await create(`--name plugged --network foreign ${WHOAMI}`);
    const task = await byHand('ps -q --filter name=plugged');
    expect(await byHand(`exec ${task} ip -o -4 address show foreign0`)).toContain('inet 10.99.0.');
    await docker('service rm plugged');
    await until('the engine has it no more', async () => plugin.networks().length === 1, WAIT_MS);
    await byHand('network rm first-use');
  });

  test('what managers tell a worker is not read on the wire', async () => {
    const heard = await listen('node4');
    await create(`--name told --env WORD=told-secretly --constraint node.hostname==node4 ${WHOAMI}`);
    const task = await on('node4', 'ps -q --filter name=told');
    expect(await on('node4', `exec ${task} env`)).toContain('told-secretly');
    await curl(`${addressOf(swarm.lab, { name: 'node4' })}:${await helloPort()}/?said-openly`);
    const wire = await heard('said-openly');
    expect(wire).not.toContain('told-secretly');
    expect(wire).not.toContain(WHOAMI);
  });

  // Last, for an engine keeps a network for a minute after a container was started on it by hand.
  test('managers list all networks, and workers those that are in use there', async () => {
    const local = ['bridge local', 'host local', 'none local'];
    const all = [
      ...local,
      ...['chosen', 'demo-net', 'foreign', 'ingress', 'insecure', 'secure'].map((name) => `${name} swarm`),
    ].sort();
    for (const manager of swarm.managers) expect(await networksOf(manager)).toEqual(all);
    expect(await docker('network ls --filter name=demo-net --format {{.Driver}}')).toBe('overlay');
    const users = { 'demo-net': [BY_HAND, ...(await hostsOf('curlito'))], secure: await hostsOf('web') };
    for (const worker of swarm.workers) {
      expect(await networksOf(worker)).toEqual(expect.arrayContaining(local));
      for (const [network, hosts] of Object.entries(users)) {
        const isListed = async () => (await networksOf(worker)).some((line) => line.startsWith(`${network} `));
        const isUsed = hosts.includes(worker);
        await until(`${worker} lists ${network}: ${isUsed}`, async () => (await isListed()) === isUsed, 2 * WAIT_MS);
      }
    }
  });
});
