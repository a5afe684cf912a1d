import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { version } from '../../../src/cli/shared/version.ts';
import { whyRuncIsUnavailable } from '../../../tools/package/runc.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { ARCHITECTURE, buildPackages, INSTALL_TIMEOUT_MS, Machines } from '../../support/machines/machines.ts';

let machines: Machines;
let stem: string;
const server = (script: string) => machines.on(1, script);
const docker = (args: string) =>
  machines.succeed(['docker', '-H', `ssh://root@${Machines.address(1)}`, ...args.split(' ')]);
const taskPid = () => server('pgrep -fx "sleep 4545" || true');
const daemonPid = () => server('systemctl show --property MainPID --value ruche');
const leftovers = () =>
  server(`find /run/ruche /run/docker.sock /usr/bin/docker {/usr,/usr/local}/{bin,lib,share/doc}/ruche /var/{lib,cache}/ruche /etc/ruche -prune 2>/dev/null || true
    ip netns; nft list ruleset; { ip address; cat /etc/group; } | grep ruche || true
    ps -eo comm | grep -vE '^(COMMAND|systemd|systemd-journal|sshd.*|bash|ps|grep)$' || true`);

const includesRunc = whyRuncIsUnavailable(ARCHITECTURE) === undefined;

/** Checks that the installation under `prefix` uses its own runc if it has one, and the host's otherwise. */
async function expectRunc(prefix: string): Promise<void> {
  const runc = includesRunc ? `${prefix}/lib/ruche/runc` : '/usr/sbin/runc';
  expect(await server('ruche doctor')).toContain(`${runc}, from the ${includesRunc ? 'Ruche package' : 'host'}`);
  await importBusybox({ socket: machines.socket(1) });
  const id = await docker('run -d busybox sleep 600');
  expect(await server('pgrep -a conmon')).toContain(runc);
  expect(await docker(`exec ${id} grep Seccomp: /proc/self/status`)).toBe('Seccomp:\t2');
  await docker(`rm -f ${id}`);
  if (!includesRunc || ARCHITECTURE === 'arm64') return;
  const librarySearch = await server(`LD_DEBUG=libs ${runc} --version 2>&1`);
  expect(librarySearch).toContain(`calling init: ${prefix}/lib/ruche/libseccomp.so.2`);
  expect(librarySearch).not.toContain('/home/');
  const licenses = await server(`grep ^===== ${prefix}/share/doc/ruche/third-party-licenses.txt`);
  expect(licenses).toMatch(/ runc .* libseccomp /s);
}

beforeAll(async () => {
  machines = await Machines.start(1);
  await buildPackages(machines.directory, '--format', 'deb', 'tar', 'npm');
  stem = join(machines.directory, `ruche_${version}_${ARCHITECTURE}`);
  await server('cp -r /etc/ruche /root/configuration');
}, INSTALL_TIMEOUT_MS);
afterAll(() => machines?.stop());

test('the server cannot reach the cgroups, kernel settings or disks of the machine that runs the tests', async () => {
  expect(await server('find /proc/sys -path /proc/sys/net -prune -o -type f -writable -print')).toBe('');
  expect(await server('find /dev -type b')).toBe('');
  expect(await server('find /sys/fs/cgroup -name "ruche*"')).toBe('');
});

test('the checksums match, and the SBOM lists the shipped software but not the build tools', async () => {
  expect((await server(`cd ${machines.directory}; sha256sum -c SHA256SUMS`)).match(/: OK/g)).toHaveLength(4);
  const { components } = JSON.parse(await readFile(`${stem}.cdx.json`, 'utf8'));
  const names = components.map(({ name }: { name: string }) => name);
  expect(names).toEqual(expect.arrayContaining([`node-linux-${process.arch}`, 'react', 'commander']));
  expect(names).not.toContain('vitest');
  expect(names.includes('runc')).toBe(includesRunc);
});

test('lintian finds no errors', { timeout: INSTALL_TIMEOUT_MS }, async () => {
  expect(await succeed('lintian', [`${stem}.deb`], { timeoutMs: INSTALL_TIMEOUT_MS })).not.toMatch(/^E:/m);
});

test('the Debian package serves docker, keeps tasks through an upgrade and state through a removal, and purges', async () => {
  expect(await server(`dpkg -i ${stem}.deb`)).not.toContain('docker context create');
  // The package of gdnsd starts its service like this.
  expect(await server('systemctl start gdnsd; systemctl show --property ActiveState,ConditionResult gdnsd')).toBe(
    'ActiveState=inactive\nConditionResult=no',
  );
  await expect(server('ruche network doctor')).rejects.toThrow('this machine is in no cluster');
  await expect(server('sudo -u guest ruche status')).rejects.toThrow(/group "?ruche/);
  await docker('swarm init');
  expect(await server('usermod -aG ruche guest; sudo -u guest ruche join-token worker')).toMatch(
    /^To add a worker.*\n\n +ruche join --token SWMTKN-\S+ 198\.18\.0\.1:2377$/,
  );
  const cli = await succeed('sh', [
    '-c',
    'cp "$(command -v docker)" "$0" && echo "$0"',
    join(machines.directory, 'cli'),
  ]);
  expect(await server(`${cli} node ls`)).toContain('server1');
  expect(await server('man ruche')).toContain('ruche join-token');
  await expectRunc('/usr');
  await docker('service create -d --no-resolve-image --name web -p 8080:80 busybox sleep 4545');
  await expect.poll(taskPid).not.toBe('');
  const [task, daemon] = [await taskPid(), await daemonPid()];

  await server(`dpkg -i ${stem}.deb`);
  expect(await daemonPid()).not.toBe(daemon);
  expect(await taskPid()).toBe(task);

  const crashed = await daemonPid();
  await server(`kill -KILL ${crashed}`);
  await expect.poll(daemonPid).not.toMatch(new RegExp(`^(0|${crashed})$`));
  await server('systemctl start ruche');
  expect(await taskPid()).toBe(task);

  expect(await server('dpkg --remove ruche 2>&1')).not.toContain('ruche: ');
  expect(await taskPid()).toBe('');
  await server(`dpkg -i ${stem}.deb`);
  await expect.poll(taskPid).not.toBe('');

  await server('dpkg --purge ruche');
  await expect.poll(leftovers).toBe('');
});

test('the tarball installs nothing on a server without nft', async () => {
  await server(`tar -xzf ${stem}.tar.gz; mv /usr/sbin/nft /root`);
  onTestFinished(async () => void (await server('mv /root/nft /usr/sbin')));
  await expect(server('ruche/install.sh')).rejects.toThrow(/MISSING +nft.*nftables.*nothing was installed/s);
  expect(await server('find /usr/local -name "ruche*"; getent group ruche || true')).toBe('');
});

test('the tarball leaves the socket of a Docker Engine alone, and it uninstalls', async () => {
  await server('cp -rT /root/configuration /etc/ruche; install /bin/true /usr/bin/dockerd');
  expect(await server('ruche/install.sh')).toContain(
    'docker context create ruche --docker host=unix:///run/ruche/ruche.sock',
  );
  expect(await server('ls /run')).not.toContain('docker.sock');
  expect(await server('ruche --version')).toBe(version);
  await expectRunc('/usr/local');
  await server('systemctl is-active ruche; /usr/local/lib/ruche/uninstall.sh --purge');
  await expect.poll(leftovers).toBe('');
});

test('a purge keeps the data of a bind volume that it could not unmount', async () => {
  const volume = '/var/lib/ruche/engine/volumes/data';
  await server(`dpkg --unpack ${stem}.deb; mkdir -p /var/lib/precious ${volume}
    touch /var/lib/precious/file; mount --bind /var/lib/precious ${volume}`);
  expect(await server('dpkg --purge ruche 2>&1')).toContain('/var/lib/ruche was kept');
  expect(await server('ls /var/lib/precious')).toBe('file');
});

test('ruche cluster create installs nothing on a node of a Docker Swarm, even while Docker is stopped', async () => {
  await succeed('sh', ['-c', 'cp "$(command -v docker)" "$(command -v dockerd)" "$0"', machines.directory]);
  await server(`rm /usr/bin/dockerd; install ${machines.directory}/docker ${machines.directory}/dockerd /usr/bin
    mkdir -p /var/lib/docker; mount -t tmpfs tmpfs /var/lib/docker
    systemd-run --unit engine --service-type notify dockerd --storage-driver vfs --bridge none --iptables=false
    docker swarm init`);
  const target = `root@${Machines.address(1)}`;
  const create = [process.execPath, 'dist/ruche.mjs', 'cluster', 'create', '--packages', machines.directory, target];
  await expect(machines.succeed(create)).rejects.toThrow('ruche migrate');
  await server('systemctl stop engine');
  await expect(machines.succeed(create)).rejects.toThrow('ruche migrate');
  expect(await server('command -v ruche || true')).toBe('');
});
