import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { addressOf } from '../../../src/lab/index.ts';
import { gatewayOf } from '../../../src/lab/plan/names.ts';
import { succeed, until } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { unusedPort } from '../../support/network/ports.ts';

type Protocol = 'tcp' | 'udp';

/** Says on which host it runs and whom it sees, by the machine's own socat. */
const SAY = `'SYSTEM:read x; echo $HOSTNAME $SOCAT_PEERADDR'`;
const SERVE = `socat TCP4-LISTEN:8080,fork ${SAY} & socat TCP4-LISTEN:8081,fork ${SAY} & socat -t5 UDP4-RECVFROM:8080,fork ${SAY} & wait`;
const MOUNTS = ['/usr', '/lib', '/lib64'].map((path) => `--mount=type=bind,readonly,source=${path},target=${path}`);
const ANSWER_TIMEOUT_MS = 5_000;

let swarm: LabSwarm;
beforeAll(async () => {
  swarm = await LabSwarm.up(`eight-${process.pid}`, { managers: 3, workers: 5 });
}, 180_000);
afterAll(() => swarm?.down(), 120_000);

const docker = (host: string, ...args: string[]) =>
  succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...args]);
const at = (name: string) => addressOf(swarm.lab, { name });

async function create(name: string, flags: string): Promise<void> {
  const common = [
    '-q',
    '-d',
    '--no-resolve-image',
    '--stop-signal',
    'KILL',
    '--hostname',
    '{{.Node.Hostname}}',
    ...MOUNTS,
  ];
  await docker(
    'node1',
    'service',
    'create',
    '--name',
    name,
    ...common,
    ...flags.split(' '),
    'busybox',
    'sh',
    '-c',
    SERVE,
  );
}

/** What is answered to the machine, from a new port; the code of the error where nothing is. */
async function ask(protocol: Protocol, host: string, port: number): Promise<string> {
  const signal = AbortSignal.timeout(ANSWER_TIMEOUT_MS);
  const datagrams = protocol === 'udp' ? createSocket('udp4') : undefined;
  try {
    if (datagrams === undefined) {
      const stream = connect({ host, port, signal });
      stream.write('x\n');
      return (await text(stream)).trim();
    }
    // Never the same twice: the nodes would take it for the client that it was before.
    await once(datagrams.bind(unusedPort()), 'listening');
    datagrams.send('x\n', port, host);
    return String((await once(datagrams, 'message', { signal }))[0]).trim();
  } catch (error) {
    if (error instanceof Error && 'code' in error) return String(error.code);
    throw error;
  } finally {
    datagrams?.close();
  }
}

/** The different answers to so many questions, sorted. */
async function answers(count: number, ...where: Parameters<typeof ask>): Promise<readonly string[]> {
  const all = new Set<string>();
  for (let asked = 0; asked < count; asked++) all.add(await ask(...where));
  return [...all].sort();
}

/** Until a node leads to these hosts, and each answers. */
const untilLeads = (hosts: readonly string[], ...where: Parameters<typeof ask>) =>
  until(
    `${where.join(' ')} leads to ${hosts.join()}`,
    async () => (await answers(hosts.length, ...where)).map((one) => one.split(' ')[0]).join() === hosts.join(),
    120_000,
  );

test('a published port answers on all eight hosts and on loopback, and each task sees the client through each host', async () => {
  await create('all', '--mode global --publish 18081:8080 --publish 18081:8080/udp');
  const { hosts } = swarm;
  const expected = hosts.map((host) => `${host} ${gatewayOf(swarm.lab)}`);
  for (const entry of [...hosts.map(at), '127.0.0.1'])
    for (const protocol of ['tcp', 'udp'] as const) {
      await untilLeads(hosts, protocol, entry, 18_081);
      expect(await answers(hosts.length, protocol, entry, 18_081), `${protocol} by ${entry}`).toEqual(expected);
    }
}, 300_000);

test('labels say for each port of a range whom tasks see, and where connections go', async () => {
  const place = '--mode global --constraint node.role==manager';
  await create('some', `${place} --publish 18090-18091:8080-8081 --label ruche.mesh=snat,18091=local`);
  await untilLeads(swarm.managers, 'tcp', at('node3'), 18_090);
  const seen = new Set((await answers(3, 'tcp', at('node3'), 18_090)).map((one) => one.split(' ')[1]));
  const self = '{{range .Containers}}{{if eq .Name "ingress-endpoint"}}{{.IPv4Address}}{{end}}{{end}}';
  expect([...seen]).toEqual([(await docker('node3', 'network', 'inspect', 'ingress', '-f', self)).split('/')[0]]);

  await untilLeads(['node2'], 'tcp', at('node2'), 18_091);
  expect(await answers(6, 'tcp', at('node2'), 18_091)).toEqual([`node2 ${gatewayOf(swarm.lab)}`]);
  expect(await ask('tcp', at('node8'), 18_091)).toBe('ECONNREFUSED');
}, 300_000);

test('with ruche.lb=random all tasks get connections, and not in turn', async () => {
  await create('any', '--mode global --constraint node.role==manager --publish 18095:8080 --label ruche.lb=random');
  const hosts = async (count: number) => {
    const all: string[] = [];
    while (all.length < count) all.push((await ask('tcp', at('node5'), 18_095)).split(' ')[0] ?? '');
    return all;
  };
  const isWhole = async () => [...new Set(await hosts(12))].sort().join() === swarm.managers.join();
  await until('all three answer', isWhole, 120_000);
  // That of sixty none is as the one before comes once in 2 * 10^10 times.
  expect((await hosts(60)).some((host, place, all) => host === all[place - 1])).toBe(true);
}, 300_000);

// As in Swarm the option counts what is put around a task's packet.
test.each([
  ['plain', [], 1250],
  ['sealed', ['--opt', 'encrypted'], 1150],
])(
  'a %s network has the MTU that its option leaves, and packets of that size pass',
  async (name, more, mtu) => {
    await docker(
      'node1',
      'network',
      'create',
      '-d',
      'overlay',
      '--opt',
      'com.docker.network.driver.mtu=1300',
      ...more,
      name,
    );
    for (const host of ['node4', 'node6'])
      await create(`${name}-${host}`, `--network ${name} --constraint node.hostname==${host}`);
    const running = async () => (await docker('node4', 'ps', '-q', '-f', `name=${name}-node4`)) || undefined;
    const task = await until('it runs', running, 60_000);
    const inside = (script: string) => docker('node4', 'exec', task, 'sh', '-c', script);
    expect(await inside('cat /sys/class/net/eth0/mtu')).toBe(String(mtu));
    const ping = `ping -c1 -W2 -s ${mtu - 28} tasks.${name}-node6 > /dev/null 2>&1 && echo passed || :`;
    await until('a full packet passes', async () => (await inside(ping)) === 'passed', 60_000);
  },
  300_000,
);
