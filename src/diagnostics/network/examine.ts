import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { DEFAULT_DATA_PATH_PORT } from '../../model/index.ts';
import { followProgram, NAME_SERVER, tableOf } from '../../network/index.ts';
import type { Finding } from '../findings.ts';
import { type Run, runHere, type SeenNetwork, seenNetworks } from './inspect.ts';
import { answersEcho, answersNames, answersTcp } from './probes.ts';
import { FIREWALLD_TABLE, firewallsIn, type KnownFirewall, openingOf } from './remediation.ts';
import { blockedIn, noTracing, tracing } from './trace.ts';

/** So many others are asked: a node of a large cluster has hundreds. */
const MOST_NODES = 20;
const MOST_PORTS = 20;
const MOST_ADDRESSES = 4;
const CONNECT_TIMEOUT_MS = 1_000;
const MARK_MS = 25;
const MOST_MARKS = 100;

const ok = (name: string, detail: string): Finding => ({ name, state: 'ok', detail });
const bad = (name: string, detail: string, mend: string): Finding => ({ name, state: 'missing', detail, mend });

/** Follows the ways of a node's packets, from its tasks to other nodes, outside and back, and says what holds them up. */
export async function examineNetworks(run: Run = runHere): Promise<readonly Finding[]> {
  const networks = await seenNetworks(run);
  const [first] = networks;
  if (first === undefined)
    return [{ name: 'networks', state: 'note', detail: 'this node has none now: it runs no task that is in one' }];
  const nodes = [...new Set(networks.flatMap(({ others }) => [...others.keys()]))].slice(0, MOST_NODES);
  const [rules, forwarding] = [await rulesThere(run), await forwards()];
  const port = networks.find((network) => network.port > 0)?.port ?? DEFAULT_DATA_PATH_PORT;
  const firewalls = await knownFirewalls(run);
  const heard = await traced(run, port, firewalls, async () => [
    ...(await Promise.all(nodes.map((node) => reaches(run, node, networks, firewalls)))),
    await wayOut(run, first, nodes),
    ...(await names(first)),
    ...(await publishedPorts(run)),
  ]);
  return [ok('networks', `${networks.length} on this node`), rules, forwarding, ...heard];
}

async function knownFirewalls(run: Run): Promise<readonly KnownFirewall[]> {
  const chains = await run(['nft', 'list', 'chains']);
  const hasFirewalld = chains.includes(`table ${FIREWALLD_TABLE} `);
  return firewallsIn(chains, hasFirewalld ? await run(['nft', '--terse', `list table ${FIREWALLD_TABLE}`]) : '');
}

/** What was found meanwhile, and the rules that dropped packets. */
async function traced(
  run: Run,
  port: number,
  firewalls: readonly KnownFirewall[],
  probe: () => Promise<readonly Finding[]>,
): Promise<readonly Finding[]> {
  let trace = '';
  const data = (chunk: Buffer) => {
    trace += chunk;
  };
  const stop = followProgram(['nft', 'monitor', 'trace'], { data, end: () => undefined });
  const isRead = () => untilTraced(port, (sent) => trace.includes(sent));
  try {
    await run(['nft', '-f', '-'], tracing(port));
    await isRead();
    const found = await probe();
    await isRead();
    const blocked = blockedIn(trace, port, firewalls).map(({ chain, rule, mend }) =>
      bad('firewall', `drops packets of networks: ${rule} (${chain})`, mend),
    );
    return [...found, ...blocked];
  } finally {
    stop();
    await run(['nft', '-f', '-'], noTracing);
  }
}

/** Sends packets of its own until one shows: all before it have shown as well. Where none does, nothing can be traced. */
async function untilTraced(port: number, isTraced: (sent: string) => boolean): Promise<void> {
  const socket = createSocket('udp4');
  try {
    await once(socket.bind(0, '127.0.0.1'), 'listening');
    for (let tries = 0; tries < MOST_MARKS && !isTraced(`udp sport ${socket.address().port} `); tries++) {
      socket.send('', port, '127.0.0.1');
      await setTimeout(MARK_MS);
    }
  } finally {
    socket.close();
  }
}

async function rulesThere(run: Run): Promise<Finding> {
  const table = tableOf('inet');
  const isThere = await run(['nft', 'list', 'table', ...table.split(' ')]).then(
    () => true,
    () => false,
  );
  if (isThere) return ok('rules', `table ${table}`);
  return bad('rules', `there is no table ${table}`, 'start the daemon, which makes it: systemctl start ruche');
}

async function forwards(): Promise<Finding> {
  const isOn = (await readFile('/proc/sys/net/ipv4/ip_forward', 'utf8')).trim() === '1';
  if (isOn) return ok('forwarding', 'net.ipv4.ip_forward = 1');
  return bad('forwarding', 'this machine passes no packets on', 'sysctl -w net.ipv4.ip_forward=1');
}

/** A node is asked directly, with packets as large as they may be, and through the networks that both are in. */
async function reaches(
  run: Run,
  node: string,
  networks: readonly SeenNetwork[],
  firewalls: readonly KnownFirewall[],
): Promise<Finding> {
  const name = `node ${node}`;
  if (node.includes(':')) return { name, state: 'note', detail: 'not looked at: its address is one of IPv6' };
  const shared = networks.filter(({ others }) => others.has(node));
  const asked = shared.flatMap(({ sandbox: namespace, others }) =>
    (others.get(node) ?? []).slice(0, MOST_ADDRESSES).map((address) => ({ namespace, address })),
  );
  const answers = await Promise.all(asked.map((one) => answersEcho(one)));
  const bytes = Math.max(...shared.map((network) => network.bytes));
  const isNear = await answersEcho({ address: node });
  if (!answers.includes(true)) {
    const port = shared[0]?.port ?? DEFAULT_DATA_PATH_PORT;
    // Where it is closed on both, nothing comes here that a rule could be seen to drop.
    const how = firewalls.map((firewall) => ` (on each: ${openingOf(firewall, port)})`).join('');
    return isNear
      ? bad(
          name,
          `answers, but not through a network: UDP port ${port} is blocked on the way`,
          `open UDP port ${port} between the nodes${how}, and run this command there`,
        )
      : bad(name, 'does not answer', 'see whether it is up, and whether a firewall is between the nodes');
  }
  // The kernel makes the checksums of echoes itself, and leaves those of TCP to the device.
  if (!(await Promise.all(asked.filter((_, at) => answers[at]).map(answersTcp))).includes(true))
    return bad(
      name,
      'answers echoes through a network, but not TCP: some devices, as those of VMware, spoil checksums within VXLAN',
      `on both nodes: ethtool -K ${await deviceTo(run, node)} tx-checksum-ip-generic off`,
    );
  if (!isNear || (await answersEcho({ address: node }, bytes))) return ok(name, 'answers, also through a network');
  const device = await deviceTo(run, node);
  return bad(
    name,
    `packets of ${bytes} bytes do not arrive: the way carries fewer, or ${device} does`,
    `ip link set ${device} mtu ${bytes}, or networks with smaller packets: docker network create --opt com.docker.network.driver.mtu=…`,
  );
}

async function deviceTo(run: Run, address: string): Promise<string> {
  return / dev (\S+)/.exec(await run(['ip', 'route', 'get', address]))?.[1] ?? 'its device';
}

/** From a task that has one to another machine, under this one's address. */
async function wayOut(run: Run, { tasks }: SeenNetwork, nodes: readonly string[]): Promise<Finding> {
  const name = 'way out';
  const routes = await Promise.all(tasks.map((task) => run(['ip', '-n', task, 'route', 'show', 'default'])));
  const namespace = tasks.find((_, at) => routes[at] !== '');
  const answers = await Promise.all(nodes.map((address) => answersEcho({ address })));
  const address = nodes.find((_, at) => answers[at]);
  if (namespace === undefined || address === undefined)
    return {
      name,
      state: 'note',
      detail: 'not looked at: that takes a task with a way out, and another node that answers',
    };
  // For the trace alone: ufw passes echoes on ahead of all its rules, and the other node need not answer this.
  await answersTcp({ namespace, address });
  if (await answersEcho({ namespace, address })) return ok(name, `tasks reach ${address}`);
  const mend = 'let the rules of this machine forward what comes from ruche.* and goes there';
  return bad(name, `this machine reaches ${address}, its tasks do not`, mend);
}

async function names({ tasks }: SeenNetwork): Promise<readonly Finding[]> {
  const [namespace] = tasks;
  if (namespace === undefined) return [];
  if (await answersNames({ namespace, address: NAME_SERVER })) return [ok('names', 'are answered')];
  const mend = 'see whether ruche-netd runs, and whether the name servers of /etc/resolv.conf answer';
  return [bad('names', 'a question of a task is not answered', mend)];
}

/** The ports that this node publishes, each by its own address. */
async function publishedPorts(run: Run): Promise<readonly Finding[]> {
  const set = await run(['nft', 'list', 'set', ...tableOf('inet').split(' '), 'published']).catch(() => '');
  const ports = [...set.matchAll(/tcp \. (\d+)/g)].map(([, port]) => Number(port)).slice(0, MOST_PORTS);
  return Promise.all(
    ports.map(async (port) =>
      (await connects(port))
        ? ok(`port ${port}`, 'answers')
        : bad(
            `port ${port}`,
            'is published and does not answer',
            `see whether its service has running tasks: docker service ls`,
          ),
    ),
  );
}

async function connects(port: number): Promise<boolean> {
  const socket = connect({ port, host: '127.0.0.1' });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
    return true;
  } catch {
    // Refused, or nobody there: the same to whoever asks.
    return false;
  } finally {
    socket.destroy();
  }
}
