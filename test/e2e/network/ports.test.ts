import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { waitForReplicas } from '../../support/services.ts';

/** Creates a CGI script that responds with the service name and the client address. */
const page = 'mkdir -p /www/cgi-bin; printf "#!/bin/sh\\necho; echo \\$NAME \\$REMOTE_ADDR\\n" > /www/cgi-bin/who';
const serve = `${page}; chmod +x /www/cgi-bin/who; trap "exit 0" TERM; httpd -f -h /www & wait $!`;
const HOST = '198.51.100.1';
const OUTSIDER = '198.51.100.100';

let networks: readonly NetworkNamespace[] = [];
let daemon: Daemon;
let before = '';
/** Captures the network state of the host's namespace, including its sysctls. */
const captureHostState = () => {
  const lists = ['ip -o address', 'ip route show table all', 'ip rule', 'nft list ruleset', 'ip netns list-id'];
  const script = [...lists, 'sysctl -a --pattern "^net.(ipv4|ipv6|bridge)"'].join('; ');
  return succeed('nsenter', [...(networks[0]?.nsenterPrefix.slice(1) ?? []), 'sh', '-c', script]);
};
beforeAll(async () => {
  networks = await NetworkNamespace.createBridged(1);
  const [network] = networks;
  if (network === undefined) throw new Error('failed to create a network namespace');
  daemon = await Daemon.start({ engine: 'embedded', network });
  await importImages(daemon, { 'who:1': [`CMD ${JSON.stringify(['sh', '-c', serve])}`] });
  await succeed('nsenter', [...network.nsenterPrefix.slice(1), 'sysctl', '-wq', 'net.ipv4.ip_forward=0']);
  // A new interface gets an IPv6 link-local address, which stays tentative for about a second during duplicate address
  // detection.
  before = await waitFor('duplicate address detection has finished', async () => {
    const text = await captureHostState();
    return /inet6 fe80\S+ scope link \\/.test(text) ? text : undefined;
  });
  await daemon.initSwarm();
});
afterAll(async () => {
  await daemon?.dispose();
  for (const network of networks) await network.dispose();
});

const create = (name: string, ...flags: readonly string[]) =>
  daemon.dockerOk(['service', 'create', '-q', '-d', '--name', name, '--env', `NAME=${name}`, ...flags, 'who:1']);
const taskStates = async (name: string) =>
  (await daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.CurrentState}} {{.Error}}', name])).split(
    '\n',
  );
const remove = (...names: readonly string[]) => daemon.dockerOk(['service', 'rm', ...names]);

const REQUEST = 'exec 3<> /dev/tcp/$0 && printf "GET /cgi-bin/who HTTP/1.0\r\n\r\n" >&3 && tail -n 1 <&3';

/**
 * Sends an HTTP request to an address such as `127.0.0.1/80`, from outside or from the host, and returns the response
 * body.
 */
async function httpGet(from: 'outside' | 'host', address: string): Promise<string> {
  const network = from === 'host' ? networks[0] : networks.at(-1);
  const [program = '', ...args] = [...(network?.nsenterPrefix ?? []), 'timeout', '5', 'bash', '-c', REQUEST, address];
  return (await run(program, args)).stdout.trim().replace(/\[::ffff:(.*)\]/, '$1');
}

const waitForResponse = (from: 'outside' | 'host', address: string, expected: string) =>
  waitFor(
    `${address} responds with "${expected}" to a request from ${from}`,
    async () => (await httpGet(from, address)) === expected,
  );

const runOnHost = (command: readonly string[], input = '') =>
  succeed('nsenter', [...(networks[0]?.nsenterPrefix.slice(1) ?? []), ...command], { input });

/** Starts a host process that listens on a port, on the loopback address only. */
function listenOnHost(port: number): ChildProcess {
  const handler = 'SYSTEM:"read x; echo HTTP/1.0 200 OK; echo; echo host process"';
  const socat = ['socat', `TCP4-LISTEN:${port},bind=127.0.0.1,fork,reuseaddr`, handler];
  const [program = '', ...args] = [...(networks[0]?.nsenterPrefix ?? []), ...socat];
  const child = spawn(program, args, { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

test('a task without a network, or with --network bridge, has outbound access as soon as it starts', async () => {
  const ping = [
    '-qd',
    '--cap-add=NET_RAW',
    '--restart-condition',
    'none',
    'who:1',
    'ping',
    '-c',
    '1',
    '-W',
    '5',
    OUTSIDER,
  ];
  await daemon.dockerOk(['service', 'create', '--name', 'first', ...ping]);
  await daemon.dockerOk(['service', 'create', '--name', 'bridged', '--network', 'bridge', ...ping]);
  for (const name of ['first', 'bridged'])
    await waitFor(`${name} is complete`, async () => {
      const [state = ''] = await taskStates(name);
      if (/^(Failed|Rejected)/.test(state)) throw new Error(state);
      return state.startsWith('Complete');
    });
  await remove('first', 'bridged');
});

test('lists a task without a network on `bridge`, with the address that its hostname resolves to', async () => {
  await daemon.dockerOk([
    'service',
    'create',
    '-q',
    '-d',
    '--name',
    'shown',
    '--cap-add=NET_RAW',
    '--stop-signal',
    'KILL',
    'who:1',
    'sleep',
    '600',
  ]);
  const id = await waitFor(
    'the container is running',
    async () => (await daemon.dockerOk(['ps', '-q', '-f', 'name=shown'])) || undefined,
  );
  const address = await daemon.dockerOk(['exec', id, 'hostname', '-i']);
  const own = '{{.HostConfig.NetworkMode}} {{.NetworkSettings.Networks.bridge.IPAddress}}';
  expect(await daemon.dockerOk(['inspect', '-f', own, id])).toBe(`default ${address}`);
  const members = '{{.Name}}:{{range .Containers}}{{.IPv4Address}}{{end}}';
  expect(await daemon.dockerOk(['network', 'inspect', '-f', members, 'bridge', 'none'])).toBe(
    `bridge:${address}/32\nnone:`,
  );
});

test("repairs a task's link with the same address if it was deleted while the daemon was down", async () => {
  const id = await daemon.dockerOk(['ps', '-q', '-f', 'name=shown']);
  const address = await daemon.dockerOk(['exec', id, 'hostname', '-i']);
  await daemon.kill();
  const [, link = ''] = / dev (\S+)/.exec(await runOnHost(['ip', 'route', 'show', address])) ?? [];
  await runOnHost(['ip', 'link', 'delete', link]);
  await daemon.launch();
  const ping = ['exec', id, 'ping', '-c1', '-W1', '-I', address, OUTSIDER];
  await waitFor('the task has outbound access', async () => (await daemon.docker(ping)).status === 0);
  await remove('shown');
});

test('blocks forwarding between host interfaces if only Ruche enabled forwarding, even with no networks left', async () => {
  await waitFor('no task interface is left', async () => !(await runOnHost(['ip', 'link'])).includes('ruche.'));
  await daemon.stop();
  await daemon.launch();
  const rules = () => runOnHost(['nft', 'list', 'ruleset']);
  await waitFor('the network rules are removed', async () => !(await rules()).includes('source_nat'));
  expect(await rules()).toMatch(
    /elements = { "eth0" }.*iifname @isolated_links oifname @isolated_links jump drop_routed/s,
  );
  await runOnHost(['nft', 'flush', 'ruleset']);
  await waitFor('the rule is restored', async () => (await rules()).includes('@isolated_links jump'));
});

test('a host-mode port reaches its task without a network and preserves the client address', async () => {
  await create('fixed', '-p', 'mode=host,published=8070,target=80');
  await create('chosen', '-p', 'mode=host,target=80');
  await waitForReplicas(daemon, 'fixed');
  await waitForReplicas(daemon, 'chosen');
  await waitForResponse('outside', `${HOST}/8070`, `fixed ${OUTSIDER}`);
  expect(await httpGet('host', `${HOST}/8070`)).toBe(`fixed ${HOST}`);
  expect(await httpGet('host', '127.0.0.1/8070')).toMatch(/^fixed 169\.254\./);
  const ports = await daemon.dockerOk(['service', 'ps', '--format', '{{.Ports}}', 'chosen']);
  const port = /^\*:(\d+)->80\/tcp$/.exec(ports)?.[1];
  await waitForResponse('outside', `${HOST}/${port}`, `chosen ${OUTSIDER}`);
  expect(await daemon.dockerOk(['ps', '--format', '{{.Ports}}', '--filter', 'name=fixed'])).toBe(
    '0.0.0.0:8070->80/tcp',
  );
});

test('a host-mode port works during and after a daemon outage, including for a task on an overlay network', async () => {
  await daemon.dockerOk(['network', 'create', '-d', 'overlay', 'front']);
  await create('joined', '--network', 'front', '-p', 'mode=host,published=8071,target=80');
  await waitForReplicas(daemon, 'joined');
  await waitForResponse('outside', `${HOST}/8071`, `joined ${OUTSIDER}`);
  await daemon.kill();
  expect(await httpGet('outside', `${HOST}/8071`)).toBe(`joined ${OUTSIDER}`);
  await daemon.launch();
  await waitForReplicas(daemon, 'joined');
  // Once this update has converged, the new daemon has reconciled the existing state.
  await daemon.dockerOk(['service', 'update', '-q', '--publish-add', 'mode=host,published=8075,target=80', 'joined']);
  await waitForResponse('outside', `${HOST}/8075`, `joined ${OUTSIDER}`);
  await waitForResponse('outside', `${HOST}/8070`, `fixed ${OUTSIDER}`);
  await waitForResponse('outside', `${HOST}/8071`, `joined ${OUTSIDER}`);
  expect(await httpGet('host', '127.0.0.1/8071')).toMatch(/^joined /);
  await remove('fixed', 'chosen', 'joined');
  await waitFor('the port is released', async () => (await httpGet('outside', `${HOST}/8070`)) === '');
});

test('fails a task whose host-mode port is used by a host process, and names the port', async () => {
  const program = listenOnHost(8072);
  await waitForResponse('host', '127.0.0.1/8072', 'host process');
  await create('late', '-p', 'mode=host,published=8072,target=80', '--restart-condition', 'none');
  await waitFor('the task reports the port conflict', async () =>
    (await daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.Error}}', 'late'])).includes(
      'port 8072/tcp is already in use on this node',
    ),
  );
  program.kill('SIGKILL');
  await remove('late');
});

test("attaches a task on a macvlan network to its node's LAN, with an address allocated by the node", async () => {
  const range = ['--subnet', '198.51.100.0/24', '--ip-range', '198.51.100.192/28', '-o', 'parent=eth0'];
  const vlan = ['-d', 'macvlan', '--scope', 'swarm', '--config-from', 'lan-config', 'vlan'];
  await daemon.dockerOk(['network', 'create', ...vlan]);
  await create('lan', '--network', 'vlan', '--restart-delay', '1s');
  await waitFor('the task reports the missing configuration network', async () =>
    (await daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.Error}}', 'lan'])).includes(
      'configuration network "lan-config" does not exist on this node',
    ),
  );
  await daemon.dockerOk(['network', 'create', '--config-only', ...range, 'lan-config']);
  await waitForReplicas(daemon, 'lan');
  const container = await daemon.dockerOk(['ps', '-q', '--filter', 'name=lan[.]']);
  const own = await daemon.dockerOk(['exec', container, 'ip', '-o', '-4', 'address', 'show', 'eth0']);
  const address = /inet (198\.51\.100\.(?:19[2-9]|20[0-7]))\/24/.exec(own)?.[1];
  expect(await httpGet('outside', `${address}/80`)).toBe(`lan ${OUTSIDER}`);
  await remove('lan');
});

test.each([
  ['a swarm-scoped bridge network', ['-d', 'bridge', '--scope', 'swarm'], /^one .*172\.18\.0\.\d/],
  ['an IPv6-only network', ['-d', 'overlay', '--ipv6', '--subnet', 'fd66::/64'], /^one \[fd66::\w+\]/],
])(
  'tasks on %s resolve each other by name and have outbound access, even after a daemon restart',
  async (_description, flags, expected) => {
    await daemon.dockerOk(['network', 'create', ...flags, 'near']);
    await create('one', '--network', 'near', '-p', 'mode=host,published=8076,target=80');
    await waitForResponse('outside', `${HOST}/8076`, `one ${OUTSIDER}`);
    await daemon.kill();
    await daemon.launch();
    await create('other', '--cap-add=NET_RAW', '--network', 'near');
    await waitForReplicas(daemon, 'other');
    const other = await daemon.dockerOk(['ps', '-q', '-f', 'name=other']);
    const script = `ping -c1 -W5 ${OUTSIDER} > /dev/null && wget -qO- http://one/cgi-bin/who`;
    await expect.poll(() => daemon.dockerOk(['exec', other, 'sh', '-c', script])).toMatch(expected);
    await remove('one', 'other');
    await daemon.dockerOk(['network', 'rm', 'near']);
    await waitFor(
      'the route to the network is removed',
      async () => !(await runOnHost(['ip', 'route'])).includes('172.18.'),
    );
  },
);

test('a host process keeps an ingress port until it exits, and the service and node report the conflict', async () => {
  const program = listenOnHost(8073);
  await waitForResponse('host', '127.0.0.1/8073', 'host process');
  await create('web', '-l', 'ruche.ports.ipv6=true', '-p', '8073:80', '-p', '8074:80', '-p', '8074:80/sctp');
  await waitForResponse('outside', `${HOST}/8074`, `web ${OUTSIDER}`);
  expect(await httpGet('host', '127.0.0.1/8073')).toBe('host process');
  expect(await httpGet('outside', `${HOST}/8073`)).toBe('');
  const errors = () =>
    daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.CurrentState}} {{.Error}}', 'web']);
  await waitFor('the task reports the port conflict', async () =>
    /^Running .*port 8073\/tcp is taken on /.test(await errors()),
  );
  expect(await daemon.dockerOk(['inspect', 'web'])).toContain('port 8073/tcp is taken on ');
  expect(await daemon.dockerOk(['node', 'inspect', '--pretty', 'self'])).toContain(
    'in use by host processes: tcp/8073',
  );
  program.kill('SIGKILL');
  await waitForResponse('outside', `${HOST}/8073`, `web ${OUTSIDER}`);
  await waitFor('the task no longer reports the conflict', async () => !(await errors()).includes('8073'));
});

/** Rules like those that ufw and Docker, OpenWrt, and firewalld apply to forwarded packets, in that order. */
const otherFirewalls = `
table ip filter {
  chain FORWARD { type filter hook forward priority filter; policy drop; iifname "docker0" accept; }
  chain INPUT { type filter hook input priority filter; policy drop; iifname "lo" accept; ct state established accept; }
}
table inet fw4 {
  chain handle_reject { meta l4proto tcp reject with tcp reset; reject; }
  chain forward { type filter hook forward priority filter; ct state established accept; log prefix "no " jump handle_reject; }
}
table inet firewalld {
  chain filter_FORWARD { type filter hook forward priority filter + 10; ct state established accept; reject; }
}`;

test("a published port works alongside other firewalls unless an operator's rule rejects it", async () => {
  const nft = (text: string) => runOnHost(['nft', '-f', '-'], text);
  await nft(otherFirewalls);
  await waitForResponse('outside', `${HOST}/8074`, `web ${OUTSIDER}`);
  const task = await daemon.dockerOk(['ps', '-q', '-f', 'name=web[.]']);
  const connect = ['exec', task, 'nc', '-w1', '169.254.255.53', '53', '-e', 'true'];
  await waitFor('the task can reach the DNS server', async () => (await daemon.docker(connect)).status === 0);
  await nft('add rule inet ruche-user ruche-user meta l4proto tcp ct original proto-dst 8074 reject');
  expect(await httpGet('outside', `${HOST}/8074`)).toBe('');
  expect(await httpGet('outside', `${HOST}/8073`)).toBe(`web ${OUTSIDER}`);
  await nft('flush chain inet ruche-user ruche-user');
  expect(await httpGet('outside', `${HOST}/8074`)).toBe(`web ${OUTSIDER}`);
  // Traffic that another firewall rejects explicitly stays blocked, even if that rule is added later.
  await nft(`add rule ip filter FORWARD ip saddr ${OUTSIDER} meta l4proto tcp ct original proto-dst 8074 reject`);
  await waitForResponse('outside', `${HOST}/8074`, '');
  expect(await httpGet('outside', `${HOST}/8073`)).toBe(`web ${OUTSIDER}`);
  await nft('delete table ip filter\ndelete table inet fw4\ndelete table inet firewalld');
});

test('a published port serves IPv6 and stays reserved against host processes while the daemon is down', async () => {
  for (const [index, network] of networks.entries())
    await succeed('ip', [
      '-n',
      network.name,
      'address',
      'add',
      `fd00::${index + 1}/64`,
      'dev',
      index === 0 ? 'eth0' : 'br0',
      'nodad',
    ]);
  await daemon.kill();
  expect(await httpGet('outside', 'fd00::1/8074')).toMatch(/^web 10\./);
  expect(await httpGet('host', '::1/8074')).toMatch(/^web 10\./);
  await runOnHost([
    'nft',
    'add rule inet ruche-user ruche-user meta l4proto tcp ct original proto-dst 8074 reject with tcp reset',
  ]);
  expect(await httpGet('outside', 'fd00::1/8074')).toBe('');
  expect(await httpGet('outside', 'fd00::1/8073')).toMatch(/^web 10\./);
  await runOnHost(['nft', 'flush chain inet ruche-user ruche-user']);
  const listener = listenOnHost(8074);
  const [code] = await once(listener, 'exit');
  expect(code).toBe(1);
  await daemon.launch();
  await waitForReplicas(daemon, 'web');
  await remove('web');
  await waitFor(
    'no process is listening on the port',
    async () => (await runOnHost(['ss', '-Hltn', 'sport = :8074'])) === '',
  );
  await succeed('ip', ['-n', networks[0]?.name ?? '', 'address', 'delete', 'fd00::1/64', 'dev', 'eth0']);
});

test('leaving the swarm removes all network state from the host and restores its sysctls', async () => {
  await daemon.dockerOk(['swarm', 'leave', '--force']);
  expect((await captureHostState()).split('\n')).toEqual(before.split('\n'));
});
