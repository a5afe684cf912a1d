#!/usr/bin/env node
// Prepares this checkout by installing the npm packages from the lock file and the required system packages.
// This script runs before anything is installed, so it has no dependencies.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline/promises';

const libatomic = ['libatomic1', 'is a library that Node.js needs', []];
const imageTools = [['docker-registry', 'receives pushed images', ['/usr/bin/docker-registry']]];

/**
 * The Debian and Ubuntu packages for each purpose, as `[name, description, files]`. A package counts as installed if
 * any of its files exists, so the check also works on other distributions.
 */
const packages = {
  build: [],
  client: [],
  docs: [],
  start: [
    ['runc', 'runs containers', ['/usr/sbin/runc', '/usr/bin/runc']],
    ['conmon', 'captures the output and exit status of containers', ['/usr/bin/conmon']],
    ['golang-github-containers-common', 'provides the default seccomp profile', ['/usr/share/containers/seccomp.json']],
    ['catatonit', 'provides the init process for --init', ['/usr/bin/catatonit', '/usr/libexec/catatonit/catatonit']],
    ['xz-utils', 'decompresses xz archives', ['/usr/bin/xz']],
    ['bzip2', 'decompresses bzip2 archives', ['/usr/bin/bzip2', '/bin/bzip2']],
    ['iproute2', 'creates network namespaces and interfaces', ['/usr/sbin/ip', '/sbin/ip', '/usr/bin/ip']],
    ['nftables', 'publishes ports and load-balances traffic', ['/usr/sbin/nft', '/usr/bin/nft']],
    ['conntrack', 'removes connections to failed tasks', ['/usr/sbin/conntrack', '/usr/bin/conntrack']],
    ['wireguard-tools', 'configures encrypted overlay networks', ['/usr/bin/wg']],
    ['wireguard-go', 'provides WireGuard if the kernel does not', ['/usr/bin/wireguard-go']],
    ['btrfs-progs', 'takes snapshots of volumes', ['/usr/bin/btrfs', '/bin/btrfs']],
  ],
  test: [
    ['docker.io', 'provides the Docker Engine and CLI for tests', ['/usr/sbin/dockerd', '/usr/bin/dockerd']],
    ['busybox-static', 'provides the contents of test images', ['/bin/busybox', '/usr/bin/busybox']],
    ['socat', 'sends and relays traffic in tests', ['/usr/bin/socat']],
    ['ethtool', 'reads and changes interface offload settings in tests', ['/usr/sbin/ethtool', '/sbin/ethtool']],
    ['shellcheck', 'checks the shell scripts', ['/usr/bin/shellcheck']],
    ['zstd', 'compresses image layers in tests', ['/usr/bin/zstd']],
    ['chromium', 'runs the dashboard in tests', ['/usr/bin/chromium']],
    ['rsync', 'copies volumes between nodes', ['/usr/bin/rsync']],
    ['haproxy', 'proxies HTTP requests for the ingress', ['/usr/sbin/haproxy']],
  ],
  full: [
    ...imageTools,
    ['keepalived', 'moves the floating address of the ingress', ['/usr/sbin/keepalived']],
    ['gdnsd', 'serves the DNS zone of the ingress', ['/usr/sbin/gdnsd']],
    ['unbound', 'runs as a recursive resolver in tests', ['/usr/sbin/unbound']],
    ['redis-server', 'provides Redis for the DockerCoins example', ['/usr/bin/redis-server']],
    ['prometheus', 'runs in the monitoring example', ['/usr/bin/prometheus']],
    ['prometheus-alertmanager', 'runs in the monitoring example', ['/usr/bin/prometheus-alertmanager']],
    ['influxdb', 'stores metrics in tests', ['/usr/bin/influxd']],
    ['tmux', 'provides a terminal for the tests of ruche top', ['/usr/bin/tmux']],
    ['rsyslog', 'collects logs in tests', ['/usr/sbin/rsyslogd']],
    ['systemd', 'boots test servers, and provides the journal for its log driver', ['/lib/systemd/systemd-journald']],
    ['ngrep', 'captures traffic in the network demo', ['/usr/bin/ngrep']],
    ['nginx-light', 'runs as a reverse proxy in tests', ['/usr/sbin/nginx']],
    ['postgresql-15', 'runs as a stateful service in tests', ['/usr/lib/postgresql/15/bin/postgres']],
    ['mariadb-server-core', 'has its dumps restored in tests', ['/usr/sbin/mariadbd']],
    ['mariadb-client', 'writes and loads those dumps', ['/usr/bin/mariadb-dump']],
    ['sqlite3', 'has its dumps restored in tests', ['/usr/bin/sqlite3']],
    ['golang-cfssl', 'runs as an external CA in tests', ['/usr/bin/cfssl']],
    ['pebble', 'runs as an ACME server in tests', ['/usr/bin/pebble']],
    ['lego', 'passes the DNS challenges of ACME', ['/usr/bin/lego']],
    ['knot', 'runs as a DNS server in tests', ['/usr/sbin/knotd']],
    ['rclone', 'runs as a volume plugin and a backup server in tests', ['/usr/bin/rclone']],
    ['restic', 'stores the backups of volumes', ['/usr/bin/restic']],
    ['attr', 'sets extended attributes in tests', ['/usr/bin/setfattr']],
    ['iputils-ping', 'runs without raw sockets in tests', ['/usr/bin/ping', '/bin/ping']],
    ['fuse3', 'mounts the volumes of rclone', ['/usr/bin/fusermount3', '/bin/fusermount3']],
    ['openssh-server', 'serves the SSH transport in tests', ['/usr/sbin/sshd']],
    ['curl', 'runs in the example workflows', ['/usr/bin/curl']],
    ['jq', 'reads the plans in those workflows', ['/usr/bin/jq']],
    ['gpg', 'signs a release in tests', ['/usr/bin/gpg']],
    ['gpg-agent', 'holds the key of that release', ['/usr/bin/gpg-agent']],
    ['mmdebstrap', 'unpacks a current Docker as the reference of tests', ['/usr/bin/mmdebstrap']],
    ['patchelf', "links Debian 13's programs to their libraries in tests", ['/usr/bin/patchelf']],
    ['lintian', 'checks the Debian package', ['/usr/bin/lintian']],
    ['sudo', 'lets an ordinary user set up test machines', ['/usr/bin/sudo']],
    ['openssh-client', 'connects the docker CLI over SSH in tests', ['/usr/bin/ssh']],
  ],
  vm: [
    ['qemu-system-x86', 'runs the virtual machines', ['/usr/bin/qemu-system-x86_64']],
    ['qemu-system-arm', 'runs the arm64 machine', ['/usr/bin/qemu-system-aarch64']],
    ['mmdebstrap', 'installs Debian for the virtual machines', ['/usr/bin/mmdebstrap']],
    ['kmod', "indexes the arm64 machine's kernel modules", ['/usr/sbin/depmod', '/sbin/depmod']],
    ['e2fsprogs', 'creates their disk image', ['/usr/sbin/mke2fs', '/sbin/mke2fs']],
    ['openssh-client', 'connects to them', ['/usr/bin/ssh']],
  ],
  bench: [
    ...imageTools,
    ['mmdebstrap', 'unpacks a current Docker for the comparison', ['/usr/bin/mmdebstrap']],
    ['etcd-server', 'provides the baseline for the Raft benchmark', ['/usr/bin/etcd']],
    ['wrk', 'generates HTTP load in network benchmarks', ['/usr/bin/wrk']],
    ['iperf3', 'measures throughput in network benchmarks', ['/usr/bin/iperf3']],
  ],
};

/** The other purposes whose packages each purpose also requires. */
const prerequisites = {
  build: [],
  start: [],
  test: ['start'],
  full: ['start', 'test'],
  vm: ['start', 'test', 'full'],
  bench: ['start', 'test'],
};

/** The system services of the packages. The tests start their own instances, so these must not start at boot. */
const services = {
  'etcd-server': 'etcd',
  'docker-registry': 'docker-registry',
  'redis-server': 'redis-server',
  prometheus: 'prometheus',
  'prometheus-alertmanager': 'prometheus-alertmanager',
  influxdb: 'influxdb',
  haproxy: 'haproxy',
  knot: 'knot',
  gdnsd: 'gdnsd',
  unbound: 'unbound',
  rsyslog: 'rsyslog',
  'nginx-light': 'nginx',
  'postgresql-15': 'postgresql',
  'openssh-server': 'ssh',
};

/** The purposes that do not require Linux. */
const portablePurposes = ['build', 'client', 'docs', 'test'];

/** The purposes that only build and run Ruche. Everything that they need must be in `dependencies` of package.json. */
const purposesWithoutDevTools = ['client', 'start'];

/** The major version of Node.js that runs the sources. */
const NODE_MAJOR = 26;

const purpose = process.argv[2] === '--for' ? process.argv[3] : undefined;
if (!Object.hasOwn(packages, purpose ?? '')) fail(`usage: setup.mjs --for ${Object.keys(packages).join('|')}`);
const needsDevTools = !purposesWithoutDevTools.includes(purpose);
const isLinux = process.platform === 'linux';
const commandInContainer = `.devcontainer/run npm run ${process.env.npm_lifecycle_event ?? 'start'}`;
if (!isLinux && !portablePurposes.includes(purpose))
  fail(`this command requires Linux. To run it with Docker, use: ${commandInContainer}`);
installNpmPackages();
if ((purpose === 'docs' || purpose === 'full') && !isInstalled('site')) {
  log('installing the npm packages of the documentation site');
  run('npm', ['ci', '--prefix', 'site', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error']);
}
if (isLinux) {
  const programs = [...(prerequisites[purpose] ?? []), purpose].flatMap((name) => packages[name]);
  await installSystemPackages(lacksLibatomic() ? [libatomic, ...programs] : programs);
}

/** Distributions keep libraries in different places, so this asks the dynamic loader. */
function lacksLibatomic() {
  const { stderr } = spawnSync('node_modules/.bin/node', ['--version']);
  return String(stderr).includes('libatomic.so');
}

function installNpmPackages() {
  if (isInstalled('.') && existsSync('node_modules/.bin/node')) return;
  log('installing npm packages');
  const selection = needsDevTools ? '--include=dev' : '--omit=dev';
  // A global installation from Git runs this script, and passes its own location on through the environment.
  const options = ['--global=false', '--location=project', '--ignore-scripts', '--loglevel=error'];
  run('npm', ['ci', selection, '--no-audit', '--no-fund', ...options]);
  if (!existsSync('node_modules/.bin/node')) linkRunningNode();
}

/** The lock file has Node.js only for Linux on x64 and arm64. Other platforms use the one that runs this script. */
function linkRunningNode() {
  if (Number.parseInt(process.versions.node, 10) < NODE_MAJOR)
    fail(
      `on ${process.platform} ${process.arch}, install Node.js ${NODE_MAJOR} from https://nodejs.org/en/download and try again`,
    );
  log(`using ${process.execPath}, because the pinned Node.js was not installed on this platform`);
  mkdirSync('node_modules/.bin', { recursive: true });
  // An upgrade of Node.js can leave a broken link.
  rmSync('node_modules/.bin/node', { force: true });
  symlinkSync(process.execPath, 'node_modules/.bin/node');
}

/** Returns whether npm's record of the last completed installation matches the lock file. */
function isInstalled(directory) {
  const installedLockFile = `${directory}/node_modules/.package-lock.json`;
  if (!existsSync(installedLockFile)) return false;
  const readPackages = (file) => JSON.parse(readFileSync(file, 'utf8')).packages;
  const installed = readPackages(installedLockFile);
  return Object.entries(readPackages(`${directory}/package-lock.json`)).every(([path, locked]) => {
    if (path === '') return true;
    if (installed[path] !== undefined) return installed[path].version === locked.version;
    const isDevTool = locked.dev || locked.devOptional;
    return locked.optional || (isDevTool && !needsDevTools);
  });
}

async function installSystemPackages(required) {
  const missing = required.filter(([, , files]) => !files.some((file) => existsSync(file)));
  if (missing.length === 0) return;
  const names = missing.map(([name]) => name);
  const command = `apt-get install --no-install-recommends ${names.join(' ')}`;
  log('the following system packages are missing:');
  for (const [name, description] of missing) log(`  ${name.padEnd(34)}${description}`);
  if (!existsSync('/usr/bin/apt-get'))
    fail(`install them with the system package manager and try again, or use Docker: ${commandInContainer}`);
  if (process.getuid() !== 0) {
    if (purpose !== 'start' && !missing.includes(libatomic))
      return log(`anything that requires them will be skipped. To install them, run: sudo ${command}`);
    fail(`install them, then try again: sudo ${command}`);
  }
  if (process.stdin.isTTY && process.stdout.isTTY) {
    const terminal = createInterface({ input: process.stdin, output: process.stdout });
    const answer = await terminal.question('Install them now? [Y/n] ');
    terminal.close();
    if (/^n/i.test(answer.trim())) fail(`installation canceled. To install the packages later, run: ${command}`);
  }
  const environment = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  log('updating the package lists');
  run('apt-get', ['update', '-qq'], environment);
  log('installing the system packages, which can take a minute');
  // A service that exists already is the user's. For example, all versions of PostgreSQL share one.
  const newServices = names.flatMap((name) => services[name] ?? []).filter((service) => !isServiceInstalled(service));
  const options = ['-y', '-qq', '--no-install-recommends', '-o', `DPkg::Path=${pathWithoutServiceStarts()}`];
  run('apt-get', ['install', ...options, ...names], environment);
  for (const service of newServices) disableService(service);
}

/**
 * Returns a `PATH` for the installation scripts of packages, in which the two commands that start services do nothing.
 * A `policy-rc.d` file has the same effect, but it applies to the whole system and would outlive an interrupted run.
 */
function pathWithoutServiceStarts() {
  const directory = mkdtempSync(`${tmpdir()}/ruche-setup-`);
  process.on('exit', () => rmSync(directory, { recursive: true }));
  for (const command of ['invoke-rc.d', 'deb-systemd-invoke']) symlinkSync('/bin/true', `${directory}/${command}`);
  return `${directory}:/usr/sbin:/usr/bin:/sbin:/bin`;
}

function isServiceInstalled(service) {
  return hasInitScript(service) || hasSystemdUnit(service);
}

function hasInitScript(service) {
  return existsSync(`/etc/init.d/${service}`);
}

function hasSystemdUnit(service) {
  return existsSync(`/lib/systemd/system/${service}.service`);
}

/** Keeps a service from starting at boot. A package can have an init script, a systemd unit or both. */
function disableService(service) {
  if (hasInitScript(service)) run('/usr/sbin/update-rc.d', [service, 'disable']);
  if (hasSystemdUnit(service) && existsSync('/bin/systemctl')) run('/bin/systemctl', ['disable', `${service}.service`]);
}

/** Runs a command, and shows its output only if it fails. */
function run(command, args, env = process.env) {
  const options = { stdio: ['ignore', 'pipe', 'pipe'], env, maxBuffer: 64 * 1024 * 1024 };
  const { status, error, signal, stdout, stderr } = spawnSync(command, args, options);
  if (error !== undefined) fail(`failed to start ${command}: ${error.message}`);
  if (status === 0) return;
  process.stderr.write(`${stdout}${stderr}`);
  fail(`${command} ${args[0]} failed with ${signal ?? `exit status ${status}`}`);
}

function log(message) {
  process.stderr.write(`ruche: ${message}\n`);
}

function fail(message) {
  log(message);
  process.exit(1);
}
