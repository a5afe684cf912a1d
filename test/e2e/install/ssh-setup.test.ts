// The tests follow one cluster through its life, so they run in order.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import { importBusybox } from '../../support/busybox.ts';
import { buildPackages, INSTALL_TIMEOUT_MS, Machines } from '../../support/machines/machines.ts';
import { publishRelease } from '../../support/machines/release.ts';
import type { TrafficCalls } from '../../support/traffic/client.ts';
import { startClient } from '../../support/traffic/traffic.ts';

const NEXT_VERSION = `${Number.parseInt(version, 10) + 1}.0.0`;
const RUCHE = [process.execPath, 'dist/ruche.mjs'];
const SERVERS = [1, 2, 3];
const { address } = Machines;
const [first, second, third] = [`root@${address(1)}`, `deploy@${address(2)}`, `root@${address(3)}:22`];
const slow = { timeout: INSTALL_TIMEOUT_MS };
const patient = { timeout: 120_000, interval: 500 };
const env = { DOCKER_CONTEXT: 'ruche' };

let machines: Machines;
/** The administrator's password, which `ruche cluster create` prints once. */
let password: string;
const packages = (name: string) => join(machines.directory, name);
const create = () => `cluster create --packages ${packages('current')} ${first} ${second} ${third}`;
const signed = () =>
  `--packages ${packages(`site/${NEXT_VERSION}`)} --packages-key ${packages('site/ruche-keyring.gpg')}`;
const upgrade = () => `cluster upgrade ${signed()}`;
const docker = (args: string) => machines.succeed(['docker', ...args.split(' ')], { env });
const nodes = async (format: string) => (await docker(`node ls --format ${format}`)).split('\n');
const replicas = () => docker('service ls --format {{.Replicas}}');

/** Runs a command that must exit with `status`, and returns all of its output. */
async function ruche(args: string, status = 0): Promise<string> {
  const result = await machines.run([...RUCHE, ...args.split(' ')], { env });
  expect(result.status, result.stderr).toBe(status);
  return result.stderr + result.stdout;
}

async function logIn(server: number): Promise<void> {
  const login = ['login', address(server), '-u', 'admin', '--password-file', '-'];
  await machines.succeed([...RUCHE, ...login], { input: password });
}

beforeAll(async () => {
  machines = await Machines.start(SERVERS.length);
  await Promise.all([
    buildPackages(packages('current'), '--format', 'deb'),
    buildPackages(packages('next'), '--format', 'deb', '--version', NEXT_VERSION),
  ]);
  expect(await publishRelease(machines.directory, packages('next'))).toMatchObject({ status: 0 });
}, INSTALL_TIMEOUT_MS);
afterAll(() => machines?.stop());

test('reports an unreachable host, a wrong key and a user without sudo together', async () => {
  await machines.succeed(['ip', 'route', 'add', 'unreachable', address(1)]);
  await machines.on(2, "ssh-keygen -q -t ed25519 -N '' -f other; cp other.pub /etc/ssh/keys.deploy");
  const output = await ruche(`${create()} guest@${address(3)}`, 1);
  await machines.succeed(['ip', 'route', 'delete', 'unreachable', address(1)]);
  await machines.on(2, 'cp /etc/ssh/keys.root /etc/ssh/keys.deploy');
  expect(output).toContain(`${first}: it is unreachable`);
  expect(output).toContain(`${second}: it rejected your SSH key`);
  expect(output).toContain(`guest@${address(3)}: log in as root, or as a user who can run sudo`);
});

test('reports an unsupported system and a full disk before it installs anything', async () => {
  await machines.on(2, 'rmdir /run/systemd/system');
  await machines.on(3, 'mount -t tmpfs -o size=1m tmpfs /var/tmp');
  const output = await ruche(create(), 1);
  await machines.on(2, 'mkdir /run/systemd/system');
  await machines.on(3, 'umount /var/tmp');
  expect(output).toContain(`${second}: this system is not supported; Ruche needs systemd`);
  expect(output).toContain(`${third}: the disk at /var/tmp has only 1 MiB free`);
  expect(await machines.on(1, 'command -v ruche || true')).toBe('');
});

test('installs no unsigned packages when it is given a key', async () => {
  const output = await ruche(`${create()} --packages-key ${packages('site/ruche-keyring.gpg')}`, 1);
  expect(output).toContain('they are not signed');
  expect(await machines.on(1, 'command -v ruche || true')).toBe('');
});

test('can be interrupted during the installation', slow, async () => {
  const child = spawn('nsenter', [...machines.workstation, ...RUCHE, ...create().split(' ')]);
  const ended = Promise.all([text(child.stderr), once(child, 'exit')]);
  await Promise.race([ended, machines.on(1, 'until [ -e /usr/lib/ruche ]; do sleep 0.05; done')]);
  child.kill('SIGINT');
  expect(await ended).toEqual([expect.stringContaining('interrupted\nYou can run the command again'), [1, null]]);
});

test('names blocked ports, and creates no cluster until they are open', slow, async () => {
  const rules = 'type filter hook input priority 0; udp dport { 4789, 4791 } drop; tcp dport 2377 drop;';
  await machines.on(3, `echo 'table ip wall { chain input { ${rules} }; }' | nft -f -`);
  const output = await ruche(create(), 1);
  await machines.on(3, 'nft delete table ip wall');
  expect(output.match(/open .* in the firewalls/g)).toEqual([
    `open 2377/tcp, 4789/udp, 4791/udp from ${address(1)}, ${address(2)} to ${address(3)} in the firewalls`,
  ]);
  await expect(machines.on(1, 'ruche network doctor')).rejects.toThrow('this machine is in no cluster');
});

test('completes the cluster, serves the dashboard and logs in', slow, async () => {
  const output = await ruche(create());
  expect(output).not.toMatch(/installing|warning/);
  expect((await nodes('{{.Availability}},{{.ManagerStatus}}')).sort()).toEqual([
    'Active,Leader',
    'Active,Reachable',
    'Active,Reachable',
  ]);
  const [, link = '', printedPassword = ''] = /Dashboard: +(\S+).*Password: +(\S+)/s.exec(output) ?? [];
  password = printedPassword;
  const get = [process.execPath, '-e', 'console.log(await (await fetch(process.argv[1])).text())', link];
  expect(await machines.succeed(get, { env: { NODE_TLS_REJECT_UNAUTHORIZED: '0' } })).toContain('/ui/assets/main-');

  const loginEnd = (text: string) => Date.parse(/logged in as .* until (\S+)\./.exec(text)?.[1] ?? '');
  const repeated = await ruche(create());
  expect(repeated).toMatch(/Password: +unchanged/);
  expect(loginEnd(repeated)).toBeGreaterThanOrEqual(loginEnd(output));
  await logIn(1);
});

test('an upgrade stops at the first node that does not come back', slow, async () => {
  const index = (await nodes('{{.ManagerStatus}}')).indexOf('Reachable') + 1;
  await machines.on(index, 'cp /etc/ruche/ruche.json .; echo broken >/etc/ruche/ruche.json');
  const output = await ruche(upgrade(), 1);
  await machines.on(index, `cp ruche.json /etc/ruche; dpkg -i ${packages('current')}/*.deb`);
  expect(output).toContain(`${address(index)}: the daemon cannot start`);
  expect(output.match(/installing/g)).toHaveLength(1);
});

test('upgrades under load without a failed request or a replaced task', slow, async () => {
  for (const index of SERVERS) await importBusybox({ socket: machines.socket(index) });
  await machines.succeed(
    [
      ...'docker service create -d --no-resolve-image --init --name web --replicas 3 -p 8080:80 busybox sh -c'.split(
        ' ',
      ),
      'echo ok >index.html; exec httpd -f',
    ],
    { env },
  );
  await expect.poll(replicas, patient).toBe('3/3');
  const targets = SERVERS.map((index) => `${address(index)}:8080`);
  const probe = `for target in ${targets.join(' ')}; do for i in 1 2 3 4 5 6; do timeout 5 busybox wget -Y off -qO- $target; done; done`;
  await expect.poll(async () => (await machines.run(['sh', '-ec', probe])).status, patient).toBe(0);
  const tasks = await docker('service ps -q web');

  const client = startClient(['nsenter', ...machines.workstation], { targets, everyMs: 100 });
  await ruche(upgrade()).finally(() => client.child.kill());
  const calls: TrafficCalls = JSON.parse(await client.output);
  expect(calls.new.all.length).toBeGreaterThan(30);
  expect([...calls.new.failures, ...calls.keepAlive.failures]).toEqual([]);
  expect(await nodes('{{.EngineVersion}}')).toEqual(
    SERVERS.map(() => expect.stringContaining(`ruche.${NEXT_VERSION}`)),
  );
  expect(await docker('service ps -q web'), await docker('service ps --no-trunc web')).toBe(tasks);
});

test('a repeated upgrade only starts and unlocks a stopped manager', slow, async () => {
  await docker('swarm update --autolock=true');
  await machines.on(3, 'systemctl stop ruche');
  const output = await ruche(upgrade());
  expect(output).not.toContain('installing');
  expect(output).toContain('server3 now runs');
});

test('reboots and unlocks one node at a time, and keeps a service with its data', slow, async () => {
  const mount = '--mount source=notes,target=/data --label ruche.volume.affinity=prefer';
  await docker(`service create -q --no-resolve-image --init --name notes ${mount} busybox sleep 9999`);
  await ruche('exec notes mkdir /data/marker');
  expect(await ruche('cluster reboot --yes', 1)).toContain('notes would start elsewhere with empty volumes');
  await docker('service update -d --label-rm ruche.volume.affinity notes');
  await docker('service update -d --label-add ruche.max-unavailable=1 web');

  const bootIds = () => Promise.all(SERVERS.map((index) => machines.on(index, 'cat /run/boot-id')));
  const before = await bootIds();
  const restarts = SERVERS.map((index) => machines.restartAfterShutdown(index));
  const [output] = await Promise.all([ruche('cluster reboot --yes'), ...restarts]);
  expect(output.match(/interrupts \w+/g)).toEqual(['interrupts notes']);
  expect(output.match(/draining|was rebooted/g)).toEqual(SERVERS.flatMap(() => ['draining', 'was rebooted']));
  expect(new Set([...before, ...(await bootIds())]).size).toBe(2 * SERVERS.length);
  expect(await nodes('{{.Status}},{{.Availability}}')).toEqual(SERVERS.map(() => 'Ready,Active'));
  expect(await ruche('exec notes ls /data')).toContain('marker');
  await docker('service rm notes');
  await expect.poll(() => ruche('volume rm --yes notes')).toContain('notes');
});

test('removes a manager after draining it, and adds it again as a worker', slow, async () => {
  // The upgrades have restarted every manager, so the client may have moved to any of them.
  const connected = await docker('info --format {{.Name}}');
  expect(await ruche(`node remove ${connected}`, 1)).toContain('you are connected through this manager');
  await logIn(1);
  expect(await ruche('endpoint status')).toContain(`//${address(3)}:`);
  await ruche('node remove server3');
  expect(await ruche('endpoint status')).not.toContain(`//${address(3)}:`);
  expect(await nodes('{{.Hostname}}')).toEqual(['server1', 'server2']);
  await expect.poll(replicas, patient).toBe('3/3');

  expect(await ruche(`cluster create ${signed()} ${third}`, 1)).toMatch(/context .*ruche.* another cluster/);
  await expect(machines.on(3, 'ruche network doctor')).rejects.toThrow('this machine is in no cluster');

  expect(await ruche(`node add --role worker ${signed()} ${third}`)).not.toContain('warning');
  expect(await nodes('{{.Hostname}},{{.Status}},{{.Availability}},{{.ManagerStatus}}')).toContain(
    'server3,Ready,Active,',
  );
});

test('apt installs the release from its signed repository', slow, async () => {
  const source = `deb [signed-by=${packages('site/ruche-keyring.gpg')}] file:${packages('site/apt')} stable main`;
  const apt = 'apt-get -qy -o APT::Sandbox::User=root';
  await machines.on(3, `echo '${source}' >/etc/apt/sources.list; ${apt} --error-on=any update; dpkg --remove ruche`);
  await machines.on(3, `${apt} --no-install-recommends install ruche; systemctl is-active ruche`);
  expect(await machines.on(3, 'ruche --version')).toBe(NEXT_VERSION);
});
