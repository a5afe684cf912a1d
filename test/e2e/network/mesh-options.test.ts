import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { labGateway } from '../../../src/lab/plan/names.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { unusedPort } from '../../support/network/ports.ts';

type Protocol = 'tcp' | 'udp';

/**
 * A socat address that responds with the hostname and the client address. Tasks run the host's socat through `MOUNTS`.
 */
const RESPONDER = `'SYSTEM:read x; echo $HOSTNAME $SOCAT_PEERADDR'`;
const SERVE = `socat TCP4-LISTEN:8080,fork ${RESPONDER} & socat TCP4-LISTEN:8081,fork ${RESPONDER} & socat -t5 UDP4-RECVFROM:8080,fork ${RESPONDER} & wait`;
const MOUNTS = ['/usr', '/lib', '/lib64'].map((path) => `--mount=type=bind,readonly,source=${path},target=${path}`);
const RESPONSE_TIMEOUT_MS = 5_000;

let swarm: LabSwarm;
beforeAll(async () => {
  swarm = await LabSwarm.up(`mesh-${process.pid}`, { managers: 3, workers: 1, heartbeat: 'long' });
});
afterAll(() => swarm?.down());

const docker = (host: string, ...args: string[]) =>
  succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...args]);
const hostAddress = (name: string) => labHostAddress(swarm.lab, { name });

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

/**
 * Sends a request from this host on a new source port. Returns the response, or the error code if the request fails.
 */
async function request(protocol: Protocol, host: string, port: number): Promise<string> {
  const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS);
  const datagrams = protocol === 'udp' ? createSocket('udp4') : undefined;
  try {
    if (datagrams === undefined) {
      const stream = connect({ host, port, signal });
      stream.write('x\n');
      return (await text(stream)).trim();
    }
    // Never reuse a source port, because the nodes would treat the datagram as part of the earlier flow.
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

/** Sends `count` requests and returns the distinct responses, sorted. */
async function distinctResponses(count: number, ...target: Parameters<typeof request>): Promise<readonly string[]> {
  const all = new Set<string>();
  for (let sent = 0; sent < count; sent++) all.add(await request(...target));
  return [...all].sort();
}

/** Waits until requests to the target are load-balanced to exactly these hosts. */
const waitForBackends = (hosts: readonly string[], ...target: Parameters<typeof request>) =>
  waitFor(
    `${target.join(' ')} is load-balanced to ${hosts.join()}`,
    async () =>
      (await distinctResponses(hosts.length, ...target)).map((response) => response.split(' ')[0]).join() ===
      hosts.join(),
    120_000,
  );

test('serves a published port on all hosts and on loopback, and preserves the client address', async () => {
  await create('all', '--mode global --publish 18081:8080 --publish 18081:8080/udp');
  const { hosts } = swarm;
  const expected = hosts.map((host) => `${host} ${labGateway(swarm.lab)}`);
  for (const entry of [...hosts.map(hostAddress), '127.0.0.1'])
    for (const protocol of ['tcp', 'udp'] as const) {
      await waitForBackends(hosts, protocol, entry, 18_081);
      expect(await distinctResponses(hosts.length, protocol, entry, 18_081), `${protocol} via ${entry}`).toEqual(
        expected,
      );
    }
});

test('the ruche.mesh label selects SNAT or local routing for each port of a range', async () => {
  const placement = '--mode global --constraint node.role==manager';
  await create('some', `${placement} --publish 18090-18091:8080-8081 --label ruche.mesh=snat,18091=local`);
  await waitForBackends(swarm.managers, 'tcp', hostAddress('node3'), 18_090);
  const seen = new Set(
    (await distinctResponses(3, 'tcp', hostAddress('node3'), 18_090)).map((response) => response.split(' ')[1]),
  );
  const endpointFormat = '{{range .Containers}}{{if eq .Name "ingress-endpoint"}}{{.IPv4Address}}{{end}}{{end}}';
  expect([...seen]).toEqual([
    (await docker('node3', 'network', 'inspect', 'ingress', '-f', endpointFormat)).split('/')[0],
  ]);

  await waitForBackends(['node2'], 'tcp', hostAddress('node2'), 18_091);
  expect(await distinctResponses(6, 'tcp', hostAddress('node2'), 18_091)).toEqual([`node2 ${labGateway(swarm.lab)}`]);
  expect(await request('tcp', hostAddress('node4'), 18_091)).toBe('ECONNREFUSED');
});

test('ruche.lb=random distributes connections to all tasks, but not in round-robin order', async () => {
  await create('any', '--mode global --constraint node.role==manager --publish 18095:8080 --label ruche.lb=random');
  const hosts = async (count: number) => {
    const all: string[] = [];
    while (all.length < count) all.push((await request('tcp', hostAddress('node4'), 18_095)).split(' ')[0] ?? '');
    return all;
  };
  const allManagersRespond = async () => [...new Set(await hosts(12))].sort().join() === swarm.managers.join();
  await waitFor('all three tasks respond', allManagersRespond, 120_000);
  // The probability that no two consecutive requests out of 60 reach the same task is 1 in 2 * 10^10.
  expect((await hosts(60)).some((host, index, all) => host === all[index - 1])).toBe(true);
});

// As in Docker Swarm, the MTU option includes the encapsulation overhead.
test.each([
  ['plain', [], 1250],
  ['encrypted', ['--opt', 'encrypted'], 1150],
])(
  '%s network: subtracts the overhead from the MTU option and carries packets of that size',
  async (name, extraFlags, mtu) => {
    await docker(
      'node1',
      'network',
      'create',
      '-d',
      'overlay',
      '--opt',
      'com.docker.network.driver.mtu=1300',
      ...extraFlags,
      name,
    );
    for (const host of ['node4', 'node3'])
      await create(`${name}-${host}`, `--cap-add NET_RAW --network ${name} --constraint node.hostname==${host}`);
    const running = async () => (await docker('node4', 'ps', '-q', '-f', `name=${name}-node4`)) || undefined;
    const task = await waitFor('the task is running', running);
    const inside = (script: string) => docker('node4', 'exec', task, 'sh', '-c', script);
    expect(await inside('cat /sys/class/net/eth0/mtu')).toBe(String(mtu));
    const ping = `ping -c1 -W2 -s ${mtu - 28} tasks.${name}-node3 > /dev/null 2>&1 && echo passed || :`;
    await waitFor('a full-size packet gets through', async () => (await inside(ping)) === 'passed');
  },
  300_000,
);
