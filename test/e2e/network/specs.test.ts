import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { waitForReplicas } from '../../support/services.ts';

/** The first node runs the embedded engine, and the second runs a Docker Engine. */
const NODES = ['node1', 'node2'];
const addressOf = (node: string) => `198.51.100.${NODES.indexOf(node) + 1}`;
const OUTSIDER = '198.51.100.100';
const VXLAN_ID = 'com.docker.network.driver.overlay.vxlanid_list';

/** Responds with the hostname on port 80. After SIGTERM, it runs until the file /stop exists. */
const SERVER = `trap 'touch /stopping' TERM; nc -ll -p 80 -e hostname & until [ -e /stop ]; do sleep 0.3; done`;

const networks = {
  mesh: '--ingress --subnet 10.60.0.0/24 --opt com.docker.network.driver.mtu=1300',
  pool: `--subnet 10.61.0.0/24 --ip-range 10.61.0.64/27 --gateway 10.61.0.65 --aux-address printer=10.61.0.66 --opt com.docker.network.driver.mtu=1400 --opt ${VXLAN_ID}=5000 --attachable --label tier=web`,
  dual: '--ipv6 --subnet 10.62.0.0/24 --subnet fd00:62::/64',
  closed: '--internal',
};
const services = {
  web: '--network name=pool,alias=www --network dual -p 8080:80 -p mode=host,published=8090,target=80 -p target=80 -p 8053:53/udp',
  hidden: '--network closed --endpoint-mode dnsrr',
};

// Encryption, node-local drivers and `--config-from` are observed in docker-networks.test.ts and ports.test.ts, and SCTP
// in mesh.test.ts and ports.test.ts.
describe('network and endpoint specs on both engines', requiresDockerd, () => {
  let cluster: Cluster;
  const docker = (line: string, ...rest: string[]) => cluster.docker(...line.split(' '), ...rest);
  const containers = new Map<string, string>();
  const inTask = async (node: string, service: string, script: string) =>
    cluster.node(node).dockerOk(['exec', containers.get(`${node} ${service}`) ?? '', 'sh', '-c', script]);
  const request = async (node: string, port: string) =>
    (
      await run('nsenter', [...cluster.bridgeNsenterArgs, 'busybox', 'nc', '-w', '2', addressOf(node), port], {
        input: '',
      })
    ).stdout.trim();
  const responders = async (send: () => Promise<string>) => {
    const found = new Set<string>();
    for (let attempt = 0; attempt < 4; attempt++) found.add(await send());
    return [...found].sort().join();
  };

  beforeAll(async () => {
    cluster = await Cluster.start({ workers: 1, heartbeat: 'longest', isolateNetworks: true, hasDockerNode: true });
    await cluster.manager.dockerOk(['network', 'rm', 'ingress'], { input: 'y\n' });
    for (const [name, flags] of Object.entries(networks)) await docker(`network create -d overlay ${flags} ${name}`);
    const common = '-q -d --no-resolve-image --mode global --hostname {{.Node.Hostname}} --stop-grace-period 2m';
    for (const [name, flags] of Object.entries(services))
      await docker(`service create ${common} --cap-add NET_RAW --name ${name} ${flags} busybox sh -c`, SERVER);
    for (const name of Object.keys(services)) {
      await waitForReplicas(cluster.manager, name, 2);
      for (const node of NODES)
        containers.set(`${node} ${name}`, await cluster.node(node).dockerOk(['ps', '-q', '-f', `name=${name}`]));
    }
  });
  afterAll(async () => {
    // Without this, a killed task could be restarted and delay the cleanup by its grace period.
    await cluster?.manager.docker(['service', 'rm', ...Object.keys(services)]);
    for (const [key, id] of containers) await cluster.node(key.split(' ')[0] ?? '').docker(['kill', id]);
    await cluster?.dispose();
  });

  const canReachOutside = `ping -c1 -W2 ${OUTSIDER} > /dev/null 2>&1 && echo yes || echo no`;
  const lookup = (name: string) => `nslookup -type=a ${name} | grep -c '^Address: 10'`;
  const requestAll = (name: string) => `for i in 1 2 3 4; do nc -w 2 ${name} 80; done | sort -u | xargs`;

  describe.each(NODES)('on %s', (node) => {
    test.each([
      [
        'Subnet, IPRange, Gateway and AuxiliaryAddresses',
        'web',
        'ip -o -4 address',
        / 10\.61\.0\.(6[47-9]|[78]\d|9[0-5])\/24 /,
      ],
      ['the MTU option', 'web', 'ip address | grep -B2 10.61.0', /mtu 1350 /],
      ['a custom ingress network', 'web', 'ip address | grep -B2 10.60.0', /mtu 1250 /],
      ['EnableIPv6', 'web', 'ip -o -6 address', / fd00:62::\w+\/64 /],
      ['a network without Internal', 'web', canReachOutside, /^yes$/],
      ['Internal', 'hidden', canReachOutside, /^no$/],
      ['Aliases', 'web', requestAll('www'), /^node1 node2$/],
      ['the endpoint mode vip', 'web', lookup('www'), /^1$/],
      ['the endpoint mode dnsrr', 'hidden', lookup('hidden'), /^2$/],
    ])('%s takes effect in a task', async (_field, service, script, expected) => {
      await expect.poll(() => inTask(node, service, script)).toMatch(expected);
    });

    test('ingress, host-mode and automatic ports reach the right tasks', async () => {
      const published = await docker('service inspect web -f', '{{range .Endpoint.Ports}}{{.PublishedPort}} {{end}}');
      const automatic = /\b3\d{4}\b/.exec(published)?.[0] ?? expect.unreachable(`no automatic port in ${published}`);
      for (const [port, expected] of [
        ['8080', NODES.join()],
        [automatic, NODES.join()],
        ['8090', node],
      ] as const)
        await expect.poll(() => responders(() => request(node, port))).toBe(expected);
    });

    test('a UDP port delivers datagrams to the task', async () => {
      // BusyBox has no UDP server, so the test reads the kernel's count of datagrams for closed ports.
      const received = async () => Number(await inTask(node, 'web', `awk '/^Udp: [0-9]/ { print $3 }' /proc/net/snmp`));
      const before = await received();
      const send = [...cluster.bridgeNsenterArgs, 'socat', '-u', '-', `UDP:${addressOf('node1')}:8053`];
      const sendAndCount = () => succeed('nsenter', send, { input: 'ping' }).then(received);
      await expect.poll(sendAndCount).toBeGreaterThan(before);
    });
  });

  // The embedded engine does not attach standalone containers to networks.
  test('only an attachable network accepts standalone containers', async () => {
    const attach = (name: string) =>
      cluster.node('node2').docker(['run', '--rm', '--network', name, 'busybox', 'nc', '-w', '5', 'web', '80']);
    expect((await attach('pool')).stdout).toMatch(/^node/);
    expect((await attach('dual')).stderr).toContain('not manually attachable');
  });

  test('the VXLAN ID and labels take effect', async () => {
    const id = await docker('network ls -q --no-trunc -f label=tier=web');
    const sandboxes = (await succeed('ls', ['/run/netns'])).split('\n').filter((name) => name.endsWith(`-net-${id}`));
    expect(sandboxes).toHaveLength(2);
    for (const name of sandboxes)
      expect(await succeed('ip', ['-n', name, '-d', 'link', 'show', 'vx0'])).toContain('vxlan id 5000 ');
  });

  test.each([
    ['network create -d overlay --opt encrypt=true bad', 'no option encrypt'],
    [
      'network create -d overlay --opt com.docker.network.bridge.name=br9 bad',
      'no option com.docker.network.bridge.name',
    ],
    ['network create -d overlay --ipam-opt a=b bad', 'IPAM driver has no options'],
    ['network create -d overlay --ipam-driver other bad', 'other'],
    ['network create -d overlay --config-from other bad', 'not supported for overlay networks'],
    ['network create -d overlay --ingress --internal bad', 'remove --internal'],
    ['network create -d overlay --ingress --ipv6 --subnet fd00:63::/64 bad', 'needs an IPv4 subnet'],
    ['network create -d bridge --scope swram bad', 'unknown scope "swram"'],
    ['network create -d host --scope swarm bad', 'use the predefined network host'],
    [
      'service create -d --no-resolve-image --network name=pool,driver-opt=com.docker.network.endpoint.ifname=x busybox',
      'attachment option',
    ],
    ['service create -d --no-resolve-image --endpoint-mode dnsrr -p 81:80 busybox', 'dnsrr'],
  ])('rejects `%s`', async (line, message) => {
    await expect(docker(line)).rejects.toThrow(message);
  });

  test('a node avoids a peer that is cut off from the data path, and uses it again when it returns', async () => {
    const [program = '', ...prefix] = cluster.nsenterPrefix('node2');
    const nft = (commands: string) => succeed(program, [...prefix, 'nft', commands]);
    const observe = async () => [
      await responders(() => request('node1', '8080')),
      await inTask('node1', 'web', `for i in 1 2 3 4; do nc -w 2 www 80 || echo failed; done | sort -u | xargs`),
      await inTask('node1', 'hidden', lookup('hidden')),
    ];
    await nft(
      'add table ip outage { chain input { type filter hook prerouting priority -400; udp dport 4789 drop; }; }',
    );
    try {
      await expect.poll(observe).toEqual(['node1', 'node1', '1']);
    } finally {
      await nft('delete table ip outage');
    }
    await expect.poll(observe).toEqual([NODES.join(), 'node1 node2', '2']);
  });

  test('tasks keep their networks, DNS and peers until they stop, although their service and networks are removed', async () => {
    const peer = await inTask('node2', 'web', `ip -o -4 address | grep -o '10\\.61\\.0\\.[0-9]*' | head -n 1`);
    const id = await docker('network inspect -f {{.ID}} pool');
    await docker('service rm web');
    await waitFor(
      'the networks are removed',
      async () => (await cluster.manager.docker(['network', 'rm', 'pool'])).status === 0,
    );
    await docker('network rm dual');
    await docker('network create -d overlay --subnet 10.61.0.0/24 pool');
    await docker(
      'service create -q -d --no-resolve-image --mode global --stop-signal KILL --name next --network pool busybox sleep 999',
    );
    for (const node of NODES) {
      await expect.poll(() => inTask(node, 'web', 'ls /')).toContain('stopping');
      expect(await inTask(node, 'web', canReachOutside)).toBe('yes');
      // The DNS server responds only to the tasks that it knows.
      expect(await inTask(node, 'web', 'nslookup -type=a missing 2>&1 || :')).toContain('NXDOMAIN');
    }
    expect(await inTask('node1', 'web', `nc -w 5 ${peer} 80`)).toBe('node2');
    for (const node of NODES)
      await cluster.node(node).docker(['exec', containers.get(`${node} web`) ?? '', 'touch', '/stop']);
    await waitForReplicas(cluster.manager, 'next', 2);
    expect(await succeed('ls', ['/run/netns'])).not.toContain(id);
  });
});
