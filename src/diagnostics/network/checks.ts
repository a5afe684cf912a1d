import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { connect, isIPv4 } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { COMMAND, commandOf, DEFAULT_DATA_PATH_PORT } from '../../model/index.ts';
import { followProcess, NAME_SERVER, tableName } from '../../network/index.ts';
import type { Finding } from '../findings.ts';
import { inspectNetworks, type ObservedNetwork, type Run, runOnHost } from './inspect.ts';
import { respondsToDns, respondsToPing, respondsToTcp } from './probes.ts';
import { FIREWALLD_TABLE, type KnownFirewall, openPortCommand, parseFirewalls } from './remediation.ts';
import { checkSysctls } from './sysctls.ts';
import { disableTracingScript, enableTracingScript, findBlockingRules } from './trace.ts';

/** Limits the number of peers to probe, because a node in a large cluster has hundreds. */
const MAX_NODES = 20;
const MAX_PORTS = 20;
const MAX_ADDRESSES = 4;
const CONNECT_TIMEOUT_MS = 1_000;
const MARKER_INTERVAL_MS = 25;
const MAX_MARKERS = 100;

const ok = (name: string, detail: string): Finding => ({ name, state: 'ok', detail });
const failed = (name: string, detail: string, fix: string): Finding => ({ name, state: 'missing', detail, fix });

/**
 * Runs the checks of `ruche network doctor`. It probes peer nodes, outbound traffic, DNS and published ports, and
 * reports the firewall rules that drop the probes.
 */
export async function checkNetworks(run: Run = runOnHost): Promise<readonly Finding[]> {
  const networks = await inspectNetworks(run);
  const [first] = networks;
  if (first === undefined)
    return [
      { name: 'networks', state: 'note', detail: 'nothing to check; no task on this node is attached to a network' },
    ];
  const nodes = [...new Set(networks.flatMap(({ peers }) => [...peers.keys()]))].slice(0, MAX_NODES);
  const dataPathAddress = networks.find(({ localAddress }) => localAddress !== undefined)?.localAddress ?? '';
  const [rules, sysctls] = [await checkRules(run), await checkSysctls(run, dataPathAddress)];
  const port = networks.find((network) => network.port > 0)?.port ?? DEFAULT_DATA_PATH_PORT;
  const firewalls = await detectFirewalls(run);
  const probeFindings = await withTracing(run, port, firewalls, async () => [
    ...(await Promise.all(nodes.map((node) => checkPeer(run, node, networks, firewalls)))),
    await checkOutbound(run, first, nodes.filter(isIPv4)),
    ...(await checkDns(first)),
    ...(await checkPublishedPorts(run)),
  ]);
  return [ok('networks', `${networks.length} on this node`), rules, ...sysctls, ...probeFindings];
}

async function detectFirewalls(run: Run): Promise<readonly KnownFirewall[]> {
  const chains = await run(['nft', 'list', 'chains']);
  const hasFirewalld = chains.includes(`table ${FIREWALLD_TABLE} `);
  return parseFirewalls(chains, hasFirewalld ? await run(['nft', '--terse', `list table ${FIREWALLD_TABLE}`]) : '');
}

/** Runs the probes with nftables tracing enabled, and adds a finding for each rule that dropped packets. */
async function withTracing(
  run: Run,
  port: number,
  firewalls: readonly KnownFirewall[],
  probe: () => Promise<readonly Finding[]>,
): Promise<readonly Finding[]> {
  let trace = '';
  const data = (chunk: Buffer) => {
    trace += chunk;
  };
  const stop = followProcess(['nft', 'monitor', 'trace'], { data, end: () => undefined });
  const flushTrace = () => waitForTrace(port, (marker) => trace.includes(marker));
  try {
    await run(['nft', '-f', '-'], enableTracingScript(port));
    await flushTrace();
    const findings = await probe();
    await flushTrace();
    const blocked = findBlockingRules(trace, port, firewalls).map(({ chain, rule, fix }) =>
      failed('firewall', `swarm traffic is dropped by "${rule}" in chain ${chain}`, fix),
    );
    return [...findings, ...blocked];
  } finally {
    stop();
    await run(['nft', '-f', '-'], disableTracingScript);
  }
}

/**
 * Sends marker packets until one appears in the trace, which shows that all earlier packets have been traced too. If
 * none appears, tracing is unavailable.
 */
async function waitForTrace(port: number, isTraced: (marker: string) => boolean): Promise<void> {
  const socket = createSocket('udp4');
  try {
    await once(socket.bind(0, '127.0.0.1'), 'listening');
    for (let tries = 0; tries < MAX_MARKERS && !isTraced(`udp sport ${socket.address().port} `); tries++) {
      socket.send('', port, '127.0.0.1');
      await setTimeout(MARKER_INTERVAL_MS);
    }
  } finally {
    socket.close();
  }
}

async function checkRules(run: Run): Promise<Finding> {
  const table = tableName('inet');
  const exists = await run(['nft', 'list', 'table', ...table.split(' ')]).then(
    () => true,
    () => false,
  );
  if (exists) return ok('rules', `table ${table}`);
  return failed(
    'rules',
    `nftables table ${table} does not exist`,
    `start the daemon, which creates the table: ${commandOf({ Kind: 'start-daemon' })}`,
  );
}

/** Probes a peer node directly, through the shared overlay networks, and with packets of the maximum size. */
async function checkPeer(
  run: Run,
  node: string,
  networks: readonly ObservedNetwork[],
  firewalls: readonly KnownFirewall[],
): Promise<Finding> {
  const name = `node ${node}`;
  const shared = networks.filter(({ peers }) => peers.has(node));
  const targets = shared.flatMap(({ sandbox: namespace, peers }) =>
    (peers.get(node) ?? []).slice(0, MAX_ADDRESSES).map((address) => ({ namespace, address })),
  );
  const replies = await Promise.all(targets.map((target) => respondsToPing(target)));
  const bytes = Math.max(...shared.map((network) => network.maxPacketBytes));
  const isDirectlyReachable = await respondsToPing({ address: node });
  if (!replies.includes(true)) {
    const port = shared[0]?.port ?? DEFAULT_DATA_PATH_PORT;
    // If both nodes block the port, no packet arrives for the trace to show, so suggest the firewall commands here.
    const commands = firewalls.map((firewall) => ` (on each node: ${openPortCommand(firewall, port)})`).join('');
    return isDirectlyReachable
      ? failed(
          name,
          `reachable directly, but not over the overlay network; UDP port ${port} is blocked`,
          `open UDP port ${port} between the nodes${commands}, and run ${COMMAND.networkDoctor} on that node too`,
        )
      : failed(
          name,
          'unreachable (no reply to ping)',
          'check that the node is up and that no firewall blocks traffic between the nodes',
        );
  }
  // The kernel computes ICMP checksums itself but offloads TCP checksums to the device, so TCP needs its own probe.
  if (!(await Promise.all(targets.filter((_, index) => replies[index]).map(respondsToTcp))).includes(true))
    return failed(
      name,
      "ping works over the overlay network, but TCP does not; some network devices, such as VMware's, corrupt checksums inside VXLAN",
      `on both nodes: ethtool -K ${await deviceTo(run, node)} tx-checksum-ip-generic off`,
    );
  if (!isDirectlyReachable)
    return ok(name, 'reachable over the overlay network; the path MTU was not checked, because the node ignores ping');
  if (await respondsToPing({ address: node }, bytes))
    return ok(name, 'reachable directly and over the overlay network');
  const device = await deviceTo(run, node);
  return failed(
    name,
    `packets of ${bytes} bytes are dropped; the path MTU or the MTU of ${device} is too small`,
    `ip link set ${device} mtu ${bytes}, or if a link between the nodes cannot carry that size, lower the MTU of ${device} to that of the path, or create networks with a smaller MTU: ${COMMAND.dockerNetworkCreate} --opt com.docker.network.driver.mtu=…`,
  );
}

async function deviceTo(run: Run, address: string): Promise<string> {
  return / dev (\S+)/.exec(await run(['ip', 'route', 'get', address]))?.[1] ?? 'the network interface';
}

/** Checks that a task with a default route can reach another host through this host's NAT. */
async function checkOutbound(run: Run, { tasks }: ObservedNetwork, nodes: readonly string[]): Promise<Finding> {
  const name = 'outbound';
  const routes = await Promise.all(tasks.map((task) => run(['ip', '-n', task, 'route', 'show', 'default'])));
  const namespace = tasks.find((_, index) => routes[index] !== '');
  const replies = await Promise.all(nodes.map((address) => respondsToPing({ address })));
  const address = nodes.find((_, index) => replies[index]);
  if (namespace === undefined || address === undefined)
    return {
      name,
      state: 'note',
      detail: 'not checked: requires a task with a default route and another node that is reachable over IPv4',
    };
  // This probe exists only for the trace, because ufw accepts ICMP echo before all of its rules. The peer does not need
  // to respond.
  await respondsToTcp({ namespace, address });
  if (await respondsToPing({ namespace, address })) return ok(name, `tasks can reach ${address}`);
  const fix = "allow forwarding to and from the ruche.* interfaces in this host's firewall";
  return failed(name, `this host can reach ${address}, but its tasks cannot`, fix);
}

async function checkDns({ tasks }: ObservedNetwork): Promise<readonly Finding[]> {
  const [namespace] = tasks;
  if (namespace === undefined) return [];
  if (await respondsToDns({ namespace, address: NAME_SERVER })) return [ok('DNS', 'queries from tasks are answered')];
  const fix = 'check that ruche-netd is running and that the name servers in /etc/resolv.conf respond';
  return [failed('DNS', 'a query from a task got no response', fix)];
}

/** Connects to the TCP ports that this node publishes, through the loopback address. */
async function checkPublishedPorts(run: Run): Promise<readonly Finding[]> {
  const set = await run(['nft', 'list', 'set', ...tableName('inet').split(' '), 'published']).catch(() => '');
  const ports = [...set.matchAll(/tcp \. (\d+)/g)].map(([, port]) => Number(port)).slice(0, MAX_PORTS);
  return Promise.all(
    ports.map(async (port) =>
      (await canConnect(port))
        ? ok(`port ${port}`, 'accepting connections')
        : failed(
            `port ${port}`,
            'published, but not accepting connections',
            `check that its service has running tasks: ${commandOf({ Kind: 'list-services' })}`,
          ),
    ),
  );
}

async function canConnect(port: number): Promise<boolean> {
  const socket = connect({ port, host: '127.0.0.1' });
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_TIMEOUT_MS) });
    return true;
  } catch {
    // A rejected connection and a timeout are the same failure to a client.
    return false;
  } finally {
    socket.destroy();
  }
}
