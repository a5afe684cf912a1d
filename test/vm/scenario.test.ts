// The tests follow one cluster through its life, so they run in order. See docs/testing.md#vm-tests.

import { mkdtemp, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { version } from '../../src/cli/shared/version.ts';
import type { VolumeRecordInfo } from '../../src/contract/index.ts';
import { commandsOn } from '../support/backups.ts';
import { importBusybox } from '../support/busybox.ts';
import { run, succeed } from '../support/command.ts';
import { requiresMicromamba } from '../support/conda.ts';
import {
  address,
  boot,
  buildImage,
  createGuest,
  cutPower,
  on,
  powerOff,
  prepareHost,
  STEP_TIMEOUT_MS,
  writePackageDisk,
} from './guests.ts';

const NEXT_VERSION = `${Number.parseInt(version, 10) + 1}.0.0`;
const SUITE = process.env.DEBIAN_SUITE ?? 'bookworm';
const RUNTIME = SUITE === 'trixie' ? 'crun' : 'runc';
const MANAGER = 1;
const WORKER = 2;
const GUESTS = [MANAGER, WORKER];
const SECRET = 'bonjour';
const RUNNING = 'app_store=1/1\napp_web=1/1';
/** The magic number of btrfs, as `stat -f` prints it. */
const BTRFS = '9123683e';

const directory = await mkdtemp(join(tmpdir(), 'vm-'));
process.env.PATH = `${directory}:${process.env.PATH}`;
let image: string;
let snapshotBeforeReboot: string;

const socket = (index: number) => join(directory, `${index}.sock`);
const forwardSocket = (index: number) =>
  succeed('ssh', ['-L', `${socket(index)}:/var/run/docker.sock`, address(index), 'true'], {
    timeoutMs: STEP_TIMEOUT_MS,
  });
const dockerOn = (index: number, args: readonly string[], input = '') =>
  succeed('docker', ['-H', `unix://${socket(index)}`, ...args], { input, timeoutMs: STEP_TIMEOUT_MS });
const docker = (args: string, ...rest: string[]) => dockerOn(MANAGER, [...args.split(' '), ...rest]);
const onBoth = (script: string) => Promise.all(GUESTS.map((index) => on(index, script)));
const { ruche } = commandsOn(() => socket(MANAGER));
const replicas = () => docker('service ls -f name=app --format {{.Name}}={{.Replicas}}');
const inTask = async (service: string, script: string) =>
  docker(`exec ${await docker(`ps -qf name=${service}`)} sh -c`, script);
const inStore = (script: string) => inTask('app_store', script);
const writeNote = (text: string) => inTask('notes', `echo ${text} | dd conv=fsync of=/data/note`);
/** Returns the note, and then the file system that the volume had at each start of the task. */
const readNotes = async () => (await inTask('notes', 'cat /data/note /data/starts')).split('\n');
const takeSnapshot = () => ruche('volume snapshot create -q notes');
const taskPids = () => onBoth('pgrep -of "^(httpd|sh -c trap)"');
const storeLog = () => on(WORKER, 'cat /srv/log');

async function expectTraffic(): Promise<void> {
  await expect.poll(() => inStore('timeout 20 wget -qO- web/greeting')).toBe(SECRET);
  for (const index of GUESTS) {
    const get = () => fetch(`http://${address(index)}:8080/greeting`).then((response) => response.text());
    await expect.poll(get).toBe(SECRET);
  }
}

async function expectConfinement(): Promise<void> {
  const output = await inStore('cd /sys/fs/cgroup; cat cpu.max memory.max pids.max /proc/1/attr/current');
  expect(output.split('\n')).toEqual(['50000 100000', String(32 * 1024 ** 2), '50', 'ruche-default (enforce)']);
}

beforeAll(async () => {
  image = await buildImage(SUITE);
  await prepareHost(directory);
  await Promise.all([
    ...GUESTS.map((index) => createGuest(directory, image, index)),
    writePackageDisk(directory, [version, NEXT_VERSION]),
  ]);
  const versions = 'cat /etc/debian_version; uname -r; dpkg-query -W systemd apparmor runc conmon nftables';
  process.stdout.write(`Debian ${await on(MANAGER, versions)}\n`);
});
afterAll(powerOff);

afterEach(async ({ task }) => {
  if (task.result?.state === 'fail') process.stderr.write(`${(await onBoth('journalctl -n 60')).join('\n\n')}\n`);
});

test('installs the package', async () => {
  await on(WORKER, "echo '/srv *(rw,no_root_squash,no_subtree_check)' >/etc/exports; systemctl start nfs-server");
  await onBoth(`mkdir /etc/ruche; echo '{"taskRuntime": "${RUNTIME}"}' > /etc/ruche/ruche.json`);
  await onBoth(`mount -r /dev/vdb /mnt; dpkg -i /mnt/${version}.deb; systemctl is-active ruche`);
  await Promise.all(GUESTS.map(forwardSocket));
  await Promise.all(GUESTS.map((index) => expect.poll(() => importBusybox({ socket: socket(index) })).toBeUndefined()));
});

test('uses the packaged runc', requiresMicromamba, async () => {
  const packaged = await on(MANAGER, '$(dpkg -L ruche | grep /runc$ | head -1) --version');
  expect(await docker('info --format {{.RuncCommit.ID}}')).toBe(/version (\S+)/.exec(packaged)?.[1]);
});

test('forms a cluster', async () => {
  // An emulated daemon needs more than the default 15 seconds to restart.
  await docker(`swarm init --advertise-addr ${address(MANAGER)} --dispatcher-heartbeat 2m`);
  const token = await docker('swarm join-token -q worker');
  // The worker waits in real time, so an attempt can time out while the manager's code is still being translated.
  await expect
    .poll(() => dockerOn(WORKER, ['swarm', 'join', '--token', token, address(MANAGER)]).catch(String))
    .toMatch(/joined a swarm|already part of/);
  await expect.poll(() => docker('node ls --format {{.Hostname}}={{.Status}}')).toBe('vm1=Ready\nvm2=Ready');
});

/** Like Ubuntu's profile, it lets wg open no file outside /etc/wireguard. */
const WG_PROFILE = `abi <abi/3.0>,
include <tunables/global>
profile wg /usr/bin/wg flags=(attach_disconnected) {
  include <abstractions/base>
  capability net_admin,
  network,
  /usr/bin/wg mr,
  /etc/wireguard/{,**} rw,
}`;

test('confines wg before the first encrypted network', async () => {
  await onBoth(`echo '${WG_PROFILE}' > /etc/apparmor.d/wg && apparmor_parser --replace /etc/apparmor.d/wg`);
  const setKey = 'umask 077; wg genkey | cat > /run/key; wg set none private-key /run/key 2>&1 || true';
  expect(await on(WORKER, setKey)).toContain('Permission denied');
  expect(await on(WORKER, 'ruche doctor || true')).toMatch(/WireGuard.*supported by the kernel/);
});

test('deploys a stack with a secret, a published port and an NFS volume', async () => {
  await dockerOn(MANAGER, ['secret', 'create', 'greeting', '-'], SECRET);
  await docker('stack deploy --resolve-image never -c test/vm/stack.yml app');
  await expect.poll(replicas).toBe(RUNNING);
  await expect.poll(storeLog).toBe('started');
  await expectTraffic();
});

test('confines a task with cgroup v2 and AppArmor', async () => {
  await expectConfinement();
  expect(await inStore('dd if=/dev/zero of=/dev/null bs=64M count=1; echo $?')).toBe('137');
});

test('runs a task with a secret, a volume and a published port in a user namespace', async () => {
  const web = await dockerOn(WORKER, ['ps', '-qf', 'name=app_web']);
  const script = `for file in /files/owned /etc/passwd; do touch $file; chown 70:71 $file; done; echo linked >/proc/1/fd/1
stat -c %u /run/secrets/greeting; cat /proc/sys/kernel/shmmni /proc/1/attr/current /sys/fs/cgroup/memory.max`;
  expect(await dockerOn(WORKER, ['exec', web, 'sh', '-ec', script])).toBe('0\n99\nruche-default (enforce)\nmax');
  expect(await on(WORKER, 'stat -c %u /proc/$(pgrep -of ^httpd)')).toBe(String(2 ** 30));
  const volume = await dockerOn(WORKER, ['volume', 'inspect', '-f', '{{.Mountpoint}}', 'app_files']);
  expect(await on(WORKER, `stat -c %u:%g ${volume}/owned`)).toBe('70:71');
  await expect.poll(() => dockerOn(WORKER, ['logs', web])).toContain('linked');
  await expect.poll(() => dockerOn(WORKER, ['diff', web])).toContain('/etc/passwd');
});

test(`confines the execs of a task of ${RUNTIME}, and leaves the host's /dev/null alone`, async () => {
  const web = await dockerOn(WORKER, ['ps', '-qf', 'name=app_web']);
  expect(await dockerOn(WORKER, ['inspect', '-f', '{{.HostConfig.Runtime}}', web])).toBe(RUNTIME);
  await dockerOn(WORKER, ['update', '--pids-limit', '77', web]);
  const script = `cat /proc/self/attr/current /proc/self/oom_score_adj /proc/self/cgroup /sys/fs/cgroup/pids.max
sleep 600 & kill $!; wait $! 2> /dev/null; echo $? > /dev/stdout; touch /run/secrets/greeting 2> /dev/null || echo read-only`;
  const expected = ['ruche-default (enforce)', '0', '0::/', '77', '143', 'read-only'];
  for (const flags of [[], ['--tty']])
    expect((await dockerOn(WORKER, ['exec', ...flags, web, 'sh', '-c', script])).split(/\r?\n/)).toEqual(expected);
  expect(await on(WORKER, 'stat -c %u:%g:%a /dev/null')).toBe('0:0:666');
  expect(await on(WORKER, 'journalctl -u ruche')).not.toContain('cannot copy the rules');
});

test('keeps a volume with snapshots in a btrfs pool, for a task in a user namespace', async () => {
  const options = '--label ruche.volume.snapshots=24h --constraint node.role==manager --mount src=notes,dst=/data';
  await docker(
    `service create -d --no-resolve-image --name notes --stop-signal KILL ${options} busybox sh -c`,
    'stat -f -c %t /data | dd conv=fsync >>/data/starts; exec sleep 86400',
  );
  await expect.poll(() => inTask('notes', 'cat /data/starts')).toBe(BTRFS);
  expect(await inTask('notes', 'xargs </proc/self/uid_map')).toBe(`0 ${2 ** 30} 3000000000`);
  await writeNote('before-reboot');
  snapshotBeforeReboot = await takeSnapshot();
  await writeNote('current');
});

test('encrypts traffic with kernel WireGuard', async () => {
  const received = async () => {
    const output = await on(WORKER, 'ip -n ruche-net-tunnels -s link show type wireguard');
    return [...output.matchAll(/RX:.*\n *(\d+)/g)].reduce((sum, [, bytes]) => sum + Number(bytes), 0);
  };
  const before = await received();
  await inStore('ping -c 3 -W 60 -s 1000 tasks.web');
  expect((await received()) - before).toBeGreaterThan(3_000);
});

test('upgrades without restarting a task', async () => {
  const processes = await taskPids();
  await onBoth(`dpkg -i /mnt/${NEXT_VERSION}.deb`);
  await expect
    .poll(async () => (await docker('node ls --format {{.EngineVersion}}')).split('\n'))
    .toEqual(GUESTS.map(() => expect.stringContaining(`ruche.${NEXT_VERSION}`)));
  await expectTraffic();
  await expectConfinement();
  expect(await taskPids()).toEqual(processes);
});

test('stops tasks gracefully for a reboot, and starts them again', async () => {
  await on(MANAGER, 'systemd-run --on-active=1 --timer-property=AccuracySec=1 systemctl reboot');
  await run('ssh', ['-O', 'exit', address(MANAGER)]);
  await expect.poll(storeLog).toContain('started\nstopped\nstarted');
  await forwardSocket(MANAGER);
  await expect.poll(replicas).toBe(RUNNING);
  await expectTraffic();
  await expect.poll(readNotes).toEqual(['current', BTRFS, BTRFS]);
});

test('keeps its state, its volume records, synced data and snapshots in a power failure', async () => {
  const readRecords = async () => {
    const records: VolumeRecordInfo[] = JSON.parse(await ruche('volume inspect orders'));
    return records.map(({ ID, Generation, Problem }) => ({ ID, Generation, Problem }));
  };
  const readStarts = () => inTask('orders', 'cat /data/starts');
  await on(MANAGER, 'sysctl vm.dirty_writeback_centisecs=0; mount -o remount,commit=3600 /');
  const options = '--label ruche.volume.affinity=require --constraint node.role==manager --mount src=orders,dst=/data';
  await docker(
    `service create -d --no-resolve-image --name orders --stop-signal KILL ${options} busybox sh -c`,
    'echo started | dd conv=fsync >>/data/starts; exec sleep 86400',
  );
  await expect.poll(readStarts).toBe('started');
  await expect.poll(readRecords).toMatchObject([{ Problem: undefined }]);
  const records = await readRecords();
  await writeNote('before-failure');
  const snapshotBeforeFailure = await takeSnapshot();
  await writeNote('synced');
  await dockerOn(MANAGER, ['secret', 'create', 'last-write', '-'], SECRET);

  // The loss of this file proves that the page cache was not written.
  await on(MANAGER, 'echo lost >/unsynced');
  await cutPower(MANAGER);
  await boot(directory, image, MANAGER);
  await expect.poll(storeLog).toContain('started\nstarted');
  expect(await on(MANAGER, 'cat /unsynced || true')).toBe('');
  await forwardSocket(MANAGER);
  await expect.poll(readStarts).toBe('started\nstarted');
  expect(await readRecords()).toEqual(records);
  expect(await docker('secret ls')).toContain('last-write');
  await expectTraffic();

  await expect.poll(readNotes).toEqual(['synced', BTRFS, BTRFS, BTRFS]);
  await ruche(`volume export notes ${directory}/notes --snapshot ${snapshotBeforeReboot}`);
  expect(await readFile(`${directory}/notes/note`, 'utf8')).toBe('before-reboot\n');
  await ruche(`volume restore notes --yes --snapshot ${snapshotBeforeFailure}`);
  await expect.poll(() => inTask('notes', 'cat /data/note')).toBe('before-failure');
});

test('a purge leaves nothing behind, and keeps the data on the NFS server', async () => {
  await onBoth('dpkg --purge ruche; rm -rf /etc/ruche');
  // An idle kernel worker keeps the name of its last queue, which can be that of a deleted WireGuard link.
  const state = `ps -eo args | grep -v '^.kworker/[0-9u]'; ip link; ip netns; losetup; nft list tables; cat /proc/mounts /etc/group
ls /etc /run /usr/bin /usr/lib /var/lib /var/cache /sys/fs/cgroup /etc/systemd/system/*.wants`;
  await expect.poll(async () => (await onBoth(state)).join('\n').match(/.*(ruche|docker|httpd|sleep 8).*/g)).toBeNull();
  expect(await storeLog()).toContain('started');
});
