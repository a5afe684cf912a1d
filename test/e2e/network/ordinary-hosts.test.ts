// Firewalls, kernel settings, IPv6, LANs and restarts, as they are found on ordinary hosts. The tests share one cluster.
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { cliOf, SERVE_HTTP } from '../../support/local-networks.ts';
import { CLIENT_ADDRESS } from '../../support/routed-network.ts';
import { waitForReplicas } from '../../support/services.ts';

/** node2 has a Docker Engine. */
const NODES = ['node1', 'node2'] as const;
type NodeName = (typeof NODES)[number];
type Place = readonly string[];

const ROUTER6 = 'fd18::100';
const NODE1 = '198.51.100.1';

let cluster: Cluster;
const { docker } = cliOf(() => cluster.manager);
const dockerOn = (node: NodeName) => cliOf(() => cluster.node(node)).docker;
const host = (node: NodeName = 'node1') => cluster.nsenterPrefix(node);
const router = () => ['nsenter', ...cluster.bridgeNsenterArgs];
const client = () => cluster.clientNsenterPrefix;

const shell = ([program = '', ...args]: Place, script: string) => succeed(program, [...args, 'sh', '-ec', script]);
const works = async ([program = '', ...args]: Place, script: string) =>
  (await run(program, [...args, 'sh', '-ec', script])).status === 0;
const until = (place: Place, script: string) => waitFor(`this succeeds: ${script}`, () => works(place, script));
const ping = (address: string) => `busybox ping -c1 -W1 ${address}`;
const curl = (url: string) => `curl -sfg -m2 --noproxy '*' ${url}`;
const resolves = (name: string) => `timeout 2 busybox nslookup -type=a ${name}. 169.254.255.53 | grep -q '^Name'`;

async function createService(name: string, flags: string, replicas = 1): Promise<void> {
  await docker(`service create -qd --no-resolve-image --name ${name} ${flags} busybox`, ...SERVE_HTTP);
  await waitForReplicas(cluster.manager, name, replicas, 60_000);
}

/** Returns the network namespace of a service's task. */
async function inside(service: string, node: NodeName = 'node1'): Promise<Place> {
  const id = await dockerOn(node)(`ps -q -f name=^${service}\\.`);
  return ['nsenter', '-n', '-t', await dockerOn(node)('inspect -f {{.State.Pid}}', id)];
}

const addressIn = async (place: Place, subnet: string) =>
  /inet6? ([^/]+)/.exec(await shell(place, `ip -o address show to ${subnet}`))?.[1] ?? '';

/** Waits until each kind of traffic that crosses node1 gets through. */
async function expectDataPath(): Promise<void> {
  const [web, plain] = [await inside('web'), await inside('plain')];
  for (const task of [web, plain]) await until(task, ping(CLIENT_ADDRESS));
  await until(web, `${resolves('web')}; ${ping(ROUTER6)}`);
  await until(plain, 'timeout 2 busybox nslookup unknown. 169.254.255.53 | grep -q "t find unknown"');
  await until(web, ping(await addressIn(await inside('web', 'node2'), '10.0.1.0/24')));
  await until(client(), curl(`${NODE1}:8080`));
  await until(host(), curl('127.0.0.1:8080'));
  await until(router(), curl('[fd18::1]:8080'));
}

describe('on ordinary hosts', requiresDockerd, () => {
  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 1, heartbeat: 'longest', isolateNetworks: true, hasDockerNode: true });
    await shell(router(), `ip address add ${ROUTER6}/64 dev br0 nodad`);
    for (const [index, node] of NODES.entries())
      await shell(host(node), `ip address add fd18::${index + 1}/64 dev eth0 nodad`);
    await docker('network create -d overlay --attachable --subnet 10.0.1.0/24 --ipv6 --subnet fd81::/64 both');
    await createService('web', '--network both -p 8080:8080 -l ruche.ports.ipv6=true --mode global', 2);
    await createService('plain', '--constraint node.hostname==node1');
  });
  afterAll(() => cluster?.dispose());

  describe('a task on an IPv6 network', () => {
    test.each(NODES)('on %s reaches the outside, which cannot reach it', async (node) => {
      const task = await inside('web', node);
      await until(task, ping(ROUTER6));
      await shell(router(), `ip route replace fd81::/64 via fd18::${NODES.indexOf(node) + 1}`);
      onTestFinished(async () => void (await shell(router(), 'ip route delete fd81::/64')));
      expect(await works(router(), ping(await addressIn(task, 'fd81::/64')))).toBe(false);
    });

    test('learns from its node that a destination has no route', async () => {
      await until(
        await inside('web'),
        'timeout 5 socat -u /dev/null "TCP6:[2001:db8::1]:80" 2>&1 | grep -q unreachable',
      );
    });

    test.each([
      ['six', '--ipv6 --subnet fd82::/64', true],
      ['closed', '--ipv6 --internal', false],
    ])('%s (%s) reaches the outside: %s', async (name, flags, isExternal) => {
      await docker(`network create -d overlay ${flags} ${name}`);
      await createService(name, `--network ${name} --constraint node.hostname==node1`);
      const task = await inside(name);
      if (isExternal) await until(task, ping(ROUTER6));
      else expect(await works(task, ping(ROUTER6))).toBe(false);
      expect(await works(task, ping(await addressIn(await inside('web'), 'fd81::/64')))).toBe(false);
      await docker(`service rm ${name}`);
    });
  });

  const allowed = 'ct state established,related accept; tcp dport { 2377, 8080 } accept; udp dport 4789 accept';
  const nftChains = (ending: string) =>
    ['input', 'forward', 'output']
      .map((hook) => {
        const loopback = hook === 'output' ? 'oif' : 'iif';
        return `chain ${hook} { type filter hook ${hook} priority 0; policy drop; ${loopback} lo accept;
        meta l4proto ipv6-icmp ${hook === 'forward' ? 'counter' : 'accept'}; ${hook === 'forward' ? 'ct state established accept' : allowed}; ${ending}
      }`;
      })
      .join('\n');
  const legacyRules = [
    ...['INPUT', 'OUTPUT'].flatMap((chain) =>
      ['-m conntrack --ctstate ESTABLISHED', '-p tcp --dport 2377', '-p tcp --dport 8080', '-p udp --dport 4789'].map(
        (match) => `-A ${chain} ${match} -j ACCEPT`,
      ),
    ),
    ...['INPUT', 'FORWARD', 'OUTPUT'].map((chain) => `-A ${chain} -j DROP`),
  ];

  test.each([
    ['drop policies', `nft 'table inet wall { ${nftChains('')}\n}'`, 'nft delete table inet wall'],
    [
      'a table for each family that ends with a reject rule',
      ['ip', 'ip6'].map((family) => `nft 'table ${family} wall { ${nftChains('reject')}\n}'`).join('\n'),
      'nft delete table ip wall; nft delete table ip6 wall',
    ],
    [
      'a rule against private destinations',
      `nft 'table ip wall { chain out { type filter hook output priority 0; ct state established accept; oif lo accept;
        ip daddr { 10.0.0.0/8, 169.254.0.0/16 } drop; }; }'`,
      'nft delete table ip wall',
    ],
    [
      'iptables-legacy',
      [...legacyRules.map((rule) => `iptables-legacy -w ${rule}`), 'ip6tables-legacy -w -A FORWARD -j DROP'].join('\n'),
      'iptables-legacy -w -F; ip6tables-legacy -w -F',
    ],
  ])('containers work behind a firewall with %s', async (_, load, unload) => {
    onTestFinished(async () => void (await shell(host(), unload)));
    await shell(host(), load);
    await expectDataPath();
    // This is the connection attempt of a peer probe.
    const peer = await addressIn(await inside('web', 'node2'), '10.0.1.0/24');
    await until(
      host(),
      `socat -u /dev/null TCP4:${peer}:9,bind=169.254.255.53,connect-timeout=1 2>&1 | grep -q refused`,
    );
  });

  test.each([
    ['ipv4/ip_forward', 0],
    ['ipv4/conf/eth0/forwarding', 0],
    ['ipv4/conf/*/forwarding', 0],
    ['ipv4/conf/ruche.*/forwarding', 0],
    ['ipv4/conf/*/route_localnet', 0],
    ['ipv4/conf/*/rp_filter', 1],
    ['ipv4/conf/*/arp_ignore', 2],
    ['ipv4/conf/*/arp_filter', 1],
    ['ipv6/conf/all/forwarding', 0],
    ['ipv6/conf/ruche.*/disable_ipv6', 1],
  ])('the data path recovers when %s is set to %i', async (pattern, value) => {
    await shell(host(), `for file in /proc/sys/net/${pattern}; do echo ${value} > $file; done`);
    await expectDataPath();
  });

  test('new links work whatever the defaults of the host are', async () => {
    await shell(host(), 'sysctl -qw net.ipv4.conf.default.forwarding=0 net.ipv6.conf.default.disable_ipv6=1');
    await docker('network create -d overlay --ipv6 late');
    await createService('late', '--network late --constraint node.hostname==node1');
    await until(await inside('late'), `${ping(CLIENT_ADDRESS)}; ${ping(ROUTER6)}`);
    await docker('service rm late');
  });

  test('the host keeps accepting router advertisements, and does not become an IPv6 router', async () => {
    const acceptsAdvertisements = 'grep -qx 2 /proc/sys/net/ipv6/conf/eth0/accept_ra';
    await shell(host(), `${acceptsAdvertisements}; sysctl -qw net.ipv6.conf.eth0.accept_ra=1`);
    await until(host(), acceptsAdvertisements);
    await shell(host(), 'sysctl -qw net.ipv6.conf.eth0.accept_redirects=0');
    await shell(router(), 'sysctl -qw net.ipv6.conf.br0.accept_redirects=0; ip route add fd18::2/128 via fd18::1');
    onTestFinished(async () => void (await shell(router(), 'ip route delete fd18::2/128')));
    expect(await works(router(), ping('fd18::2'))).toBe(false);
  });

  test('ruche network doctor names an interface whose forwarding the daemon leaves alone', async () => {
    await shell(host(), 'ip link add spare0 type veth peer name spare1; sysctl -qw net.ipv4.conf.spare0.forwarding=0');
    const output = await shell(host(), `${process.execPath} dist/ruche.mjs network doctor || :`);
    expect(output).toContain('sysctl -w net.ipv4.conf.spare0.forwarding=1');
  });

  describe('a task on a macvlan network', () => {
    /** Each LAN is a further subnet on the hosts' link. */
    const LANS = { first: '100.64.1', second: '100.64.2' };
    beforeAll(async () => {
      await shell(router(), 'sysctl -qw net.ipv4.conf.all.rp_filter=0');
      for (const [name, prefix] of Object.entries(LANS)) {
        await shell(router(), `ip address add ${prefix}.1/24 dev br0`);
        for (const [index, node] of NODES.entries()) {
          const ranges = `--subnet ${prefix}.0/24 --gateway ${prefix}.1 --ip-range ${prefix}.${64 * (index + 1)}/26`;
          await dockerOn(node)(`network create --config-only ${ranges} -o parent=eth0 ${name}-config`);
        }
        await docker(`network create -d macvlan --scope swarm --config-from ${name}-config ${name}`);
      }
    });

    test.each(NODES)("on %s uses the LAN's router, and keeps its overlay network and its ports", async (node) => {
      const [name, port] = [`lan-${node}`, 8081 + NODES.indexOf(node)];
      const ports = `-p ${port}:8080 -p mode=host,published=8090,target=8080`;
      await createService(name, `--network both --network first ${ports} --constraint node.hostname==${node}`);
      const task = await inside(name, node);
      const address = await addressIn(task, `${LANS.first}.0/24`);
      await until(client(), curl(`${address}:8080`));
      // A UDP server takes its source address from this route.
      expect(await shell(task, `ip route get ${CLIENT_ADDRESS}`)).toContain(`src ${address}`);
      await until(task, `${resolves('web')}; ${ping('169.254.255.5')}; ${ping(ROUTER6)}`);
      for (const target of [`${NODE1}:${port}`, `198.51.100.2:${port}`, `198.51.100.${NODES.indexOf(node) + 1}:8090`])
        await until(client(), `${curl(`${target}/cgi-bin/client`)} | grep -qx ${CLIENT_ADDRESS}`);
    });

    test('responds through the router of each of its LANs', async () => {
      await createService('two', '--network first --network second --constraint node.hostname==node1');
      const task = await inside('two');
      await shell(task, 'sysctl -qw net.ipv4.conf.all.rp_filter=1');
      for (const prefix of Object.values(LANS))
        await until(client(), curl(`${await addressIn(task, `${prefix}.0/24`)}:8080`));
    });
  });

  describe("an attached container's old address leaves DNS", () => {
    const addressesOf = async (name: string) => {
      const output = await shell(await inside('web'), `busybox nslookup -type=a ${name}. 169.254.255.53 || :`);
      return output.match(/10\.0\.1\.\d+/g) ?? [];
    };
    /** The address would leave anyway after a minute. */
    const promptly = { timeout: 25_000 };
    const whileDaemonIsDown = async (node: NodeName, change: () => Promise<unknown>) => {
      await cluster.node(node).kill();
      await change();
      await cluster.node(node).launch();
    };
    const kill = async (pid: string) => process.kill(Number(pid), 'SIGKILL');

    test.each<[string, NodeName, (name: string, pid: string) => Promise<unknown>]>([
      ['is disconnected', 'node1', (name) => dockerOn('node1')(`network disconnect both ${name}`)],
      ['is renamed', 'node1', (name) => dockerOn('node1')(`rename ${name} ${name}-new`)],
      ['exits while the daemon is down', 'node1', (_, pid) => whileDaemonIsDown('node1', () => kill(pid))],
      ['is disconnected', 'node2', (name) => dockerOn('node2')(`network disconnect both ${name}`)],
      ['is renamed', 'node2', (name) => dockerOn('node2')(`rename ${name} ${name}-new`)],
      ['exits while the daemon is down', 'node2', (_, pid) => whileDaemonIsDown('node2', () => kill(pid))],
      [
        'exits while the engine is down',
        'node2',
        async (_, pid) => {
          await cluster.dockerd?.crash();
          onTestFinished(() => cluster.dockerd?.restart());
          await kill(pid);
        },
      ],
    ])('when it %s on %s', async (event, node, change) => {
      const name = `${node}-${event.replaceAll(' ', '-')}`;
      await dockerOn(node)(`run -d --name ${name} --stop-signal KILL --network both busybox sleep 9999`);
      await expect.poll(() => addressesOf(name), promptly).toHaveLength(1);
      await change(name, await dockerOn(node)(`inspect -f {{.State.Pid}} ${name}`));
      await expect.poll(() => addressesOf(name), promptly).toEqual([]);
    });

    test('when the engine restarts it while the daemon is down', async () => {
      const onNode2 = dockerOn('node2');
      await onNode2('run -d --name db --restart always --stop-signal KILL --network both busybox sleep 9999');
      await expect.poll(() => addressesOf('db'), promptly).toHaveLength(1);
      await cluster.node('node2').kill();
      await cluster.dockerd?.crash();
      await Promise.all([cluster.dockerd?.restart(), cluster.node('node2').launch()]);
      const current = await waitFor(
        'the container runs again',
        async () => {
          const { status, stdout } = await cluster.node('node2').docker(['exec', 'db', 'ip', '-4', 'address']);
          return status === 0 && (/10\.0\.1\.\d+/.exec(stdout)?.[0] ?? false);
        },
        120_000,
      );
      await expect.poll(() => addressesOf('db'), promptly).toEqual([current]);
    });
  });
});
