// Debian servers in QEMU. They use fixed names and addresses, so they need the network namespace of the test runner.
import { type ChildProcess, spawn } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join, resolve } from 'node:path';
import { run, succeed, succeedOnline, waitFor } from '../support/command.ts';
import { buildPackages } from '../support/machines/machines.ts';

/** Emulated guests are about twenty times slower than their host. */
export const STEP_TIMEOUT_MS = 10 * 60_000;
export const CACHE = resolve('node_modules/.cache/ruche-vm');
export const GATEWAY = 254;
const guests = new Map<number, ChildProcess>();

const dataDiskOf = (directory: string, index: number) => join(directory, `vm${index}-data.img`);
const monitorOf = (directory: string, index: number) => join(directory, `vm${index}-monitor.sock`);

/** Returns the address of the guest `vm1`, `vm2` and so on. */
export const address = (index: number) => `198.18.0.${index}`;

/**
 * Returns the directory with the image of a Debian suite, and builds it unless it is cached. The guests are offline, so
 * the image contains the dependencies that the package declares, and Debian 13's crun.
 */
export async function buildImage(suite: string, architecture: 'amd64' | 'arm64' = 'amd64'): Promise<string> {
  const script = join(import.meta.dirname, architecture === 'amd64' ? 'build-image.sh' : 'build-arm64-image.sh');
  const parent = join(CACHE, architecture === 'amd64' ? suite : `${suite}-${architecture}`);
  const [, depends = ''] = /^Depends: (.+)/m.exec(await readFile('packaging/debian/control', 'utf8')) ?? [];
  const packages = depends.replace(/\(.*?\)| /g, '') + (suite === 'trixie' ? ',crun' : '');
  const image = join(parent, hash('sha256', packages + (await readFile(script, 'utf8'))).slice(0, 12));
  if (existsSync(join(image, 'disk.img'))) return image;
  await rm(parent, { recursive: true, force: true });
  await succeedOnline(script, [suite, image, packages], { timeoutMs: STEP_TIMEOUT_MS });
  return image;
}

/** Creates the guests' network, an empty package disk, an SSH key, and a wrapper `ssh` in `directory` that uses the key. */
export async function prepareHost(directory: string): Promise<void> {
  const input = `link add lan up type bridge\naddress add ${address(GATEWAY)}/24 dev lan\n`;
  await succeed('ip', ['-batch', '-'], { input });
  await succeed('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', join(directory, 'key')]);
  await succeed('truncate', ['-s', '512M', join(directory, 'packages.img')]);
  const settings = `User root
IdentityFile ${directory}/key
BatchMode yes
KexAlgorithms curve25519-sha256
LogLevel error
StrictHostKeyChecking accept-new
UserKnownHostsFile ${directory}/known_hosts
ControlMaster auto
ControlPath ${directory}/%h
ControlPersist yes
StreamLocalBindUnlink yes
`;
  await writeFile(join(directory, 'ssh_config'), settings);
  const wrapper = `#!/bin/sh\nexec /usr/bin/ssh -F ${directory}/ssh_config "$@"\n`;
  await writeFile(join(directory, 'ssh'), wrapper, { mode: 0o755 });
}

/**
 * Writes `VERSION.deb` for each version to the guests' `/dev/vdb`. The packages are uncompressed, because a guest would
 * spend minutes on receiving and decompressing them.
 */
export async function writePackageDisk(directory: string, versions: readonly string[]): Promise<void> {
  const files = join(directory, 'packages');
  const options = { timeoutMs: STEP_TIMEOUT_MS };
  await mkdir(files);
  await Promise.all(
    versions.map(async (version) => {
      const output = join(directory, version);
      await buildPackages(output, '--format', 'deb', '--version', version);
      await succeed('dpkg-deb', ['-R', `${output}/ruche_${version}_amd64.deb`, `${output}/root`], options);
      await succeed('dpkg-deb', ['-Znone', '-b', `${output}/root`, `${files}/${version}.deb`], options);
    }),
  );
  await succeed('mke2fs', ['-q', '-t', 'ext4', '-d', files, join(directory, 'packages.img')], options);
}

/**
 * Creates a guest with its own copy of the image, and starts it. With `hasDataDisk`, its `/dev/vdc` is an empty ext4
 * file system.
 */
export async function createGuest(
  directory: string,
  image: string,
  index: number,
  { hasDataDisk = false } = {},
): Promise<void> {
  const name = `vm${index}`;
  if (hasDataDisk) await succeed('mke2fs', ['-q', '-t', 'ext4', dataDiskOf(directory, index), '16G']);
  await succeed('ip', ['-batch', '-'], { input: `tuntap add ${name} mode tap\nlink set ${name} up master lan\n` });
  await succeed('cp', ['--sparse=always', `${image}/disk.img`, `${directory}/${name}.img`], {
    timeoutMs: STEP_TIMEOUT_MS,
  });
  await writeFile(`${CACHE}/${name}.log`, '');
  await boot(directory, image, index);
}

/** Starts a guest that is off, and waits until it accepts SSH. */
export async function boot(directory: string, image: string, index: number): Promise<void> {
  const name = `vm${index}`;
  const key = (await readFile(join(directory, 'key.pub'), 'utf8')).trim();
  const kernelArguments = [
    'root=/dev/vda rw console=ttyS0 net.ifnames=0 systemd.condition-needs-update=0',
    ...['e2scrub_reap', 'getty@tty1', 'getty-static', 'systemd-binfmt'].map((unit) => `systemd.mask=${unit}.service`),
    // Without address randomization, QEMU reuses the code that it has translated for earlier processes.
    'norandmaps nokaslr mitigations=off no_timer_check tsc=reliable tsc_early_khz=1000000 cryptomgr.notests init_on_alloc=0',
    `systemd.hostname=${name} ip=${address(index)}::${address(GATEWAY)}:255.255.255.0::eth0:none`,
    `systemd.set_credential="ssh.authorized_keys.root:${key}"`,
  ];
  const dataDisk = dataDiskOf(directory, index);
  const qemu = spawn(
    'qemu-system-x86_64',
    [
      ...'-nodefaults -display none -accel tcg -cpu Nehalem -m 1536 -device virtio-rng-pci'.split(' '),
      // A busy guest's clock counts instructions, so that a loaded host does not cause timeouts inside the guest.
      ...['-icount', 'shift=1'],
      ...['-kernel', `${image}/vmlinuz`, '-initrd', `${image}/initrd.img`, '-append', kernelArguments.join(' ')],
      ...['-drive', `file=${directory}/${name}.img,format=raw,if=virtio,cache=unsafe`],
      ...['-drive', `file=${directory}/packages.img,format=raw,if=virtio,readonly=on`],
      ...(existsSync(dataDisk) ? ['-drive', `id=data,file=${dataDisk},format=raw,if=virtio,cache=unsafe`] : []),
      ...['-monitor', `unix:${monitorOf(directory, index)},server=on,wait=off`],
      ...['-nic', `tap,ifname=${name},script=no,downscript=no,model=virtio-net-pci,mac=52:54:00:00:00:0${index}`],
      ...['-chardev', `file,id=console,path=${CACHE}/${name}.log,append=on`, '-serial', 'chardev:console'],
    ],
    { stdio: ['ignore', 'ignore', 'inherit'] },
  );
  await waitForGuest(index, qemu);
}

/** Waits until the guest that `qemu` runs accepts SSH. `powerOff` ends it. */
export async function waitForGuest(index: number, qemu: ChildProcess): Promise<void> {
  const name = `vm${index}`;
  guests.set(index, qemu);
  await waitFor(
    `${name} accepts SSH (its console is in ${CACHE}/${name}.log)`,
    () => {
      if (qemu.exitCode !== null) throw new Error(`QEMU exited with status ${qemu.exitCode}`);
      return on(index, 'true').catch(() => undefined);
    },
    STEP_TIMEOUT_MS,
  );
}

/** Kills a guest, so that its disk lacks everything that was only in its page cache. */
export async function cutPower(index: number): Promise<void> {
  const qemu = guests.get(index);
  if (!qemu?.kill('SIGKILL')) throw new Error(`vm${index} is not running`);
  await once(qemu, 'exit');
  await run('ssh', ['-O', 'exit', address(index)]);
}

/** Makes each later read and write of a guest's data disk fail with an I/O error. The device stays attached. */
export async function breakDataDisk(directory: string, index: number): Promise<void> {
  const monitor = connect(monitorOf(directory, index));
  monitor.write('drive_del data\n');
  let output = '';
  for await (const chunk of monitor) {
    output += chunk;
    // The monitor prints its prompt before and after the command.
    if (output.split('(qemu)').length > 2) return;
  }
  throw new Error(`the monitor of vm${index} has closed its connection: ${output}`);
}

/** Ends all guests. They share this process's error output, so vitest cannot exit while they run. */
export function powerOff(): void {
  for (const qemu of guests.values()) qemu.kill('SIGKILL');
}

/** Runs a script as root on a guest, and returns its output. The wrapper of `prepareHost` must be on the PATH. */
export function on(index: number, script: string): Promise<string> {
  return succeed('ssh', [address(index), `set -e; ${script}`], { timeoutMs: STEP_TIMEOUT_MS });
}
