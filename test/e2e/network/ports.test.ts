import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { importImages } from '../../support/busybox.ts';
import { run, succeed, until } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { OwnNetwork } from '../../support/network.ts';
import { untilRunning } from '../../support/services.ts';

/** Answers who it is and who asks. */
const page = 'mkdir -p /www/cgi-bin; printf "#!/bin/sh\\necho; echo \\$NAME \\$REMOTE_ADDR\\n" > /www/cgi-bin/who';
const serve = `${page}; chmod +x /www/cgi-bin/who; trap "exit 0" TERM; httpd -f -h /www & wait $!`;
const HOST = '198.51.100.1';
const OUTSIDER = '198.51.100.100';

let networks: readonly OwnNetwork[] = [];
let daemon: Daemon;
let before = '';
/** All that a machine's own namespace has of networks, and the switches. */
const machine = () => {
  const lists = ['ip -o address', 'ip route show table all', 'ip rule', 'nft list ruleset', 'ip netns list-id'];
  const script = [...lists, 'sysctl -a --pattern "^net.(ipv4|ipv6|bridge)"'].join('; ');
  return succeed('nsenter', [...(networks[0]?.entry.slice(1) ?? []), 'sh', '-c', script]);
};
beforeAll(async () => {
  networks = await OwnNetwork.makeWired(1);
  const [network] = networks;
  if (network === undefined) throw new Error('no network was made');
  daemon = await Daemon.start({ engine: 'embedded', network });
  await importImages(daemon, { 'who:1': [`CMD ${JSON.stringify(['sh', '-c', serve])}`] });
  await succeed('nsenter', [...network.entry.slice(1), 'sysctl', '-wq', 'net.ipv4.ip_forward=0']);
  // A new device gets an address by itself, and asks around for a second whether it is another's.
  before = await until('the addresses are settled', async () => {
    const text = await machine();
    return /inet6 fe80\S+ scope link \\/.test(text) ? text : undefined;
  });
  await daemon.initSwarm();
}, 120_000);
afterAll(async () => {
  await daemon?.dispose();
  for (const network of networks) await network.dispose();
}, 120_000);

const create = (name: string, ...flags: readonly string[]) =>
  daemon.dockerOk(['service', 'create', '-q', '-d', '--name', name, '--env', `NAME=${name}`, ...flags, 'who:1']);
const tasksOf = async (name: string) =>
  (await daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.CurrentState}} {{.Error}}', name])).split(
    '\n',
  );
const remove = (...names: readonly string[]) => daemon.dockerOk(['service', 'rm', ...names]);

const REQUEST = 'exec 3<> /dev/tcp/$0 && printf "GET /cgi-bin/who HTTP/1.0\r\n\r\n" >&3 && tail -n 1 <&3';

/** What is answered at an address like `127.0.0.1/80` to who asks from outside, or from the machine itself. */
async function ask(from: 'outside' | 'machine', address: string): Promise<string> {
  const network = from === 'machine' ? networks[0] : networks.at(-1);
  const [program = '', ...args] = [...(network?.entry ?? []), 'timeout', '5', 'bash', '-c', REQUEST, address];
  return (await run(program, args)).stdout.trim().replace(/\[::ffff:(.*)\]/, '$1');
}

const untilAsked = (from: 'outside' | 'machine', address: string, answer: string) =>
  until(`${address} answers ${answer} to the ${from}`, async () => (await ask(from, address)) === answer);

const onMachine = (command: readonly string[], input = '') =>
  succeed('nsenter', [...(networks[0]?.entry.slice(1) ?? []), ...command], { input });

/** A program of the machine that listens at a port, on loopback alone. */
function listenOnMachine(port: number): ChildProcess {
  const serving = 'SYSTEM:"read x; echo HTTP/1.0 200 OK; echo; echo the machine"';
  const socat = ['socat', `TCP4-LISTEN:${port},bind=127.0.0.1,fork,reuseaddr`, serving];
  const [program = '', ...args] = [...(networks[0]?.entry ?? []), ...socat];
  const child = spawn(program, args, { stdio: 'ignore' });
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

test('a task that names no network reaches the outside with its first instruction, also by --network bridge', async () => {
  const ping = ['-q', '-d', '--restart-condition', 'none', 'who:1', 'ping', '-c', '1', '-W', '5', OUTSIDER];
  await daemon.dockerOk(['service', 'create', '--name', 'first', ...ping]);
  await daemon.dockerOk(['service', 'create', '--name', 'bridged', '--network', 'bridge', ...ping]);
  for (const name of ['first', 'bridged'])
    await until(`${name} is complete`, async () => {
      const [state = ''] = await tasksOf(name);
      if (/^(Failed|Rejected)/.test(state)) throw new Error(state);
      return state.startsWith('Complete');
    });
  await remove('first', 'bridged');
});

test('such a task is shown on `bridge`, with the address that its hostname leads to', async () => {
  await daemon.dockerOk([
    'service',
    'create',
    '-q',
    '-d',
    '--name',
    'shown',
    '--stop-signal',
    'KILL',
    'who:1',
    'sleep',
    '600',
  ]);
  const id = await until('it runs', async () => (await daemon.dockerOk(['ps', '-q', '-f', 'name=shown'])) || undefined);
  const address = await daemon.dockerOk(['exec', id, 'hostname', '-i']);
  const own = '{{.HostConfig.NetworkMode}} {{.NetworkSettings.Networks.bridge.IPAddress}}';
  expect(await daemon.dockerOk(['inspect', '-f', own, id])).toBe(`default ${address}`);
  const members = '{{.Name}}:{{range .Containers}}{{.IPv4Address}}{{end}}';
  expect(await daemon.dockerOk(['network', 'inspect', '-f', members, 'bridge', 'none'])).toBe(
    `bridge:${address}/32\nnone:`,
  );
});

test('its link is mended, with that address, when it was broken while the daemon was away', async () => {
  const id = await daemon.dockerOk(['ps', '-q', '-f', 'name=shown']);
  const address = await daemon.dockerOk(['exec', id, 'hostname', '-i']);
  await daemon.kill();
  const [, link = ''] = / dev (\S+)/.exec(await onMachine(['ip', 'route', 'show', address])) ?? [];
  await onMachine(['ip', 'link', 'delete', link]);
  await daemon.launch();
  const ping = ['exec', id, 'ping', '-c1', '-W1', '-I', address, OUTSIDER];
  await until('it reaches the outside', async () => (await daemon.docker(ping)).status === 0);
  await remove('shown');
});

test('a machine that forwards for us alone does so between none of its links, also when no network is left', async () => {
  await until('no task is left', async () => !(await onMachine(['ip', 'link'])).includes('ruche.'));
  await daemon.stop();
  await daemon.launch();
  const rules = () => onMachine(['nft', 'list', 'ruleset']);
  await until('the rules of networks are gone', async () => !(await rules()).includes('way_out'));
  expect(await rules()).toMatch(/elements = { "eth0" }.*iifname @closed_links oifname @closed_links drop/s);
  await onMachine(['nft', 'flush', 'ruleset']);
  await until('the rule is put back', async () => (await rules()).includes('@closed_links drop'));
});

test('a port of the node alone leads to its task, which sees who asks, and needs no network for it', async () => {
  await create('fixed', '-p', 'mode=host,published=8070,target=80');
  await create('chosen', '-p', 'mode=host,target=80');
  await untilRunning(daemon, 'fixed');
  await untilRunning(daemon, 'chosen');
  await untilAsked('outside', `${HOST}/8070`, `fixed ${OUTSIDER}`);
  expect(await ask('machine', `${HOST}/8070`)).toBe(`fixed ${HOST}`);
  expect(await ask('machine', '127.0.0.1/8070')).toMatch(/^fixed 169\.254\./);
  const shown = await daemon.dockerOk(['service', 'ps', '--format', '{{.Ports}}', 'chosen']);
  const port = /^\*:(\d+)->80\/tcp$/.exec(shown)?.[1];
  await untilAsked('outside', `${HOST}/${port}`, `chosen ${OUTSIDER}`);
  expect(await daemon.dockerOk(['ps', '--format', '{{.Ports}}', '--filter', 'name=fixed'])).toBe(
    '0.0.0.0:8070->80/tcp',
  );
});

test('it does so while the daemon is away and after it was, also for a task in a network', async () => {
  await daemon.dockerOk(['network', 'create', '-d', 'overlay', 'front']);
  await create('joined', '--network', 'front', '-p', 'mode=host,published=8071,target=80');
  await untilRunning(daemon, 'joined');
  await untilAsked('outside', `${HOST}/8071`, `joined ${OUTSIDER}`);
  await daemon.kill();
  expect(await ask('outside', `${HOST}/8071`)).toBe(`joined ${OUTSIDER}`);
  await daemon.launch();
  await untilRunning(daemon, 'joined');
  // By now the new daemon has looked at what there is.
  await daemon.dockerOk(['service', 'update', '-q', '--publish-add', 'mode=host,published=8075,target=80', 'joined']);
  await untilAsked('outside', `${HOST}/8075`, `joined ${OUTSIDER}`);
  await untilAsked('outside', `${HOST}/8070`, `fixed ${OUTSIDER}`);
  await untilAsked('outside', `${HOST}/8071`, `joined ${OUTSIDER}`);
  expect(await ask('machine', '127.0.0.1/8071')).toMatch(/^joined /);
  await remove('fixed', 'chosen', 'joined');
  await until('the port is free', async () => (await ask('outside', `${HOST}/8070`)) === '');
});

test('a port that a program of the node has fails the task that asks for it, by name', async () => {
  const program = listenOnMachine(8072);
  await untilAsked('machine', '127.0.0.1/8072', 'the machine');
  await create('late', '-p', 'mode=host,published=8072,target=80', '--restart-condition', 'none');
  await until('the task says so', async () =>
    (await daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.Error}}', 'late'])).includes(
      'port 8072/tcp of this node is taken',
    ),
  );
  program.kill('SIGKILL');
  await remove('late');
});

test('a task in a macvlan network is on the wire of its node, at an address that the node gives', async () => {
  const range = ['--subnet', '198.51.100.0/24', '--ip-range', '198.51.100.192/28', '-o', 'parent=eth0'];
  const vlan = ['-d', 'macvlan', '--scope', 'swarm', '--config-from', 'lan-config', 'vlan'];
  await daemon.dockerOk(['network', 'create', ...vlan]);
  await create('lan', '--network', 'vlan', '--restart-delay', '1s');
  await until('the task says what its node lacks', async () =>
    (await daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.Error}}', 'lan'])).includes(
      'configuration network "lan-config" does not exist on this node',
    ),
  );
  await daemon.dockerOk(['network', 'create', '--config-only', ...range, 'lan-config']);
  await untilRunning(daemon, 'lan');
  const container = await daemon.dockerOk(['ps', '-q', '--filter', 'name=lan[.]']);
  const own = await daemon.dockerOk(['exec', container, 'ip', '-o', '-4', 'address', 'show', 'eth0']);
  const address = /inet (198\.51\.100\.(?:19[2-9]|20[0-7]))\/24/.exec(own)?.[1];
  expect(await ask('outside', `${address}/80`)).toBe(`lan ${OUTSIDER}`);
  await remove('lan');
});

test.each([
  ['a bridge of the swarm', ['-d', 'bridge', '--scope', 'swarm'], /^one .*172\.18\.0\.\d/],
  ['a network with IPv6 alone', ['-d', 'overlay', '--ipv6', '--subnet', 'fd66::/64'], /^one \[fd66::\w+\]/],
])('tasks in %s find each other by name and reach the outside, also under the next daemon', async (_what, flags, answer) => {
  await daemon.dockerOk(['network', 'create', ...flags, 'near']);
  await create('one', '--network', 'near', '-p', 'mode=host,published=8076,target=80');
  await untilAsked('outside', `${HOST}/8076`, `one ${OUTSIDER}`);
  await daemon.kill();
  await daemon.launch();
  await create('other', '--network', 'near');
  await untilRunning(daemon, 'other');
  const other = await daemon.dockerOk(['ps', '-q', '-f', 'name=other']);
  const script = `ping -c1 -W5 ${OUTSIDER} > /dev/null && wget -qO- http://one/cgi-bin/who`;
  await expect.poll(() => daemon.dockerOk(['exec', other, 'sh', '-c', script])).toMatch(answer);
  await remove('one', 'other');
  await daemon.dockerOk(['network', 'rm', 'near']);
  await until('its way is gone', async () => !(await onMachine(['ip', 'route'])).includes('172.18.'));
});

test('a program keeps a port that is published on all nodes until it ends, and people see it with service and node', async () => {
  const program = listenOnMachine(8073);
  await untilAsked('machine', '127.0.0.1/8073', 'the machine');
  await create('web', '-p', '8073:80', '-p', '8074:80', '-p', '8074:80/sctp');
  await untilAsked('outside', `${HOST}/8074`, `web ${OUTSIDER}`);
  expect(await ask('machine', '127.0.0.1/8073')).toBe('the machine');
  expect(await ask('outside', `${HOST}/8073`)).toBe('');
  const errors = () =>
    daemon.dockerOk(['service', 'ps', '--no-trunc', '--format', '{{.CurrentState}} {{.Error}}', 'web']);
  await until('its task says so', async () => /^Running .*port 8073\/tcp is taken on /.test(await errors()));
  expect(await daemon.dockerOk(['inspect', 'web'])).toContain('port 8073/tcp is taken on ');
  expect(await daemon.dockerOk(['node', 'inspect', '--pretty', 'self'])).toContain('keep published ports: tcp/8073');
  program.kill('SIGKILL');
  await untilAsked('outside', `${HOST}/8073`, `web ${OUTSIDER}`);
  await until('its task has nothing to say', async () => !(await errors()).includes('8073'));
});

/** What ufw and Docker do to the packets that a machine passes on, what OpenWrt does, and what firewalld does. */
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

test('it answers beside other firewalls, unless the chain of those who run the machine says no', async () => {
  const nft = (text: string) => onMachine(['nft', '-f', '-'], text);
  await nft(otherFirewalls);
  await untilAsked('outside', `${HOST}/8074`, `web ${OUTSIDER}`);
  const task = await daemon.dockerOk(['ps', '-q', '-f', 'name=web[.]']);
  const connect = ['exec', task, 'nc', '-w1', '169.254.255.53', '53', '-e', 'true'];
  await until('its task reaches the name server', async () => (await daemon.docker(connect)).status === 0);
  await nft('add rule inet ruche-user ruche-user meta l4proto tcp ct original proto-dst 8074 reject');
  expect(await ask('outside', `${HOST}/8074`)).toBe('');
  expect(await ask('outside', `${HOST}/8073`)).toBe(`web ${OUTSIDER}`);
  await nft('flush chain inet ruche-user ruche-user');
  expect(await ask('outside', `${HOST}/8074`)).toBe(`web ${OUTSIDER}`);
  // What another firewall drops on purpose stays out, also where it says so later.
  await nft(`add rule ip filter FORWARD ip saddr ${OUTSIDER} meta l4proto tcp ct original proto-dst 8074 reject`);
  await untilAsked('outside', `${HOST}/8074`, '');
  expect(await ask('outside', `${HOST}/8073`)).toBe(`web ${OUTSIDER}`);
  await nft('delete table ip filter\ndelete table inet fw4\ndelete table inet firewalld');
});

test('it answers over IPv6 as well, and no program gets it, also while the daemon is away', async () => {
  for (const [at, network] of networks.entries())
    await succeed('ip', [
      '-n',
      network.name,
      'address',
      'add',
      `fd00::${at + 1}/64`,
      'dev',
      at === 0 ? 'eth0' : 'br0',
      'nodad',
    ]);
  await daemon.kill();
  expect(await ask('outside', 'fd00::1/8074')).toMatch(/^web 10\./);
  expect(await ask('machine', '::1/8074')).toMatch(/^web 10\./);
  await onMachine([
    'nft',
    'add rule inet ruche-user ruche-user meta l4proto tcp ct original proto-dst 8074 reject with tcp reset',
  ]);
  expect(await ask('outside', 'fd00::1/8074')).toBe('');
  expect(await ask('outside', 'fd00::1/8073')).toMatch(/^web 10\./);
  await onMachine(['nft', 'flush chain inet ruche-user ruche-user']);
  const late = listenOnMachine(8074);
  const [code] = await once(late, 'exit');
  expect(code).toBe(1);
  await daemon.launch();
  await untilRunning(daemon, 'web');
  await remove('web');
  await until('nobody holds the port', async () => (await onMachine(['ss', '-Hltn', 'sport = :8074'])) === '');
  await succeed('ip', ['-n', networks[0]?.name ?? '', 'address', 'delete', 'fd00::1/64', 'dev', 'eth0']);
});

test('who leaves the swarm leaves nothing of it on the machine, and its switches as they were', async () => {
  await daemon.dockerOk(['swarm', 'leave', '--force']);
  expect((await machine()).split('\n')).toEqual(before.split('\n'));
});
