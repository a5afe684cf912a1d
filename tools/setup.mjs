#!/usr/bin/env node
// Makes this checkout ready to run: npm packages at the versions of the lock file, and the system's packages.
// Plain JavaScript for Node 18, without dependencies: it runs before anything is installed.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline/promises';

/** For each purpose the system packages of Debian and Ubuntu, why each is there, and a file by which other systems show that they have it. */
const packages = {
  build: [],
  start: [
    ['runc', 'runs containers', ['/usr/sbin/runc', '/usr/bin/runc']],
    ['conmon', 'stays with each container, owns its output and exit status', ['/usr/bin/conmon']],
    ['golang-github-containers-common', 'the default seccomp profile', ['/usr/share/containers/seccomp.json']],
    [
      'catatonit',
      'the init process of containers that ask for one',
      ['/usr/bin/catatonit', '/usr/libexec/catatonit/catatonit'],
    ],
    ['socat', 'connects to the input of a container', ['/usr/bin/socat']],
    ['iproute2', 'makes network namespaces and links', ['/usr/sbin/ip', '/sbin/ip', '/usr/bin/ip']],
    ['nftables', 'publishes and balances traffic', ['/usr/sbin/nft', '/usr/bin/nft']],
    ['conntrack', 'ends connections to tasks that died', ['/usr/sbin/conntrack', '/usr/bin/conntrack']],
    ['wireguard-tools', 'encrypts networks that ask for it', ['/usr/bin/wg']],
    ['wireguard-go', 'does so where the kernel has no WireGuard', ['/usr/bin/wireguard-go']],
  ],
  test: [
    ['docker.io', 'a Docker Engine and the docker CLI to test with', ['/usr/sbin/dockerd', '/usr/bin/dockerd']],
    ['busybox-static', 'content of the images that tests make', ['/bin/busybox', '/usr/bin/busybox']],
    ['ethtool', 'tells the offloads of devices that tests compare', ['/usr/sbin/ethtool', '/sbin/ethtool']],
    ['zstd', 'makes layers that tests unpack', ['/usr/bin/zstd']],
  ],
  bench: [
    ['etcd-server', 'what the managers’ log is measured against', ['/usr/bin/etcd']],
    ['wrk', 'asks over networks that are measured', ['/usr/bin/wrk']],
    ['iperf3', 'sends over networks that are measured', ['/usr/bin/iperf3']],
  ],
};

/** What each purpose needs beside its own packages. */
const needs = { build: [], start: [], test: ['start'], bench: ['start', 'test'] };

/** Packages that begin a service of their own, which nobody here asked for. */
const services = { 'etcd-server': 'etcd' };

/** The only npm packages whose install scripts may run; all others install as plain files. */
const mayRunScripts = [];

const purpose = process.argv[2] === '--for' ? process.argv[3] : undefined;
if (!Object.hasOwn(packages, purpose ?? '')) fail(`usage: setup.mjs --for ${Object.keys(packages).join('|')}`);
installNpmPackages();
await installSystemPackages([...needs[purpose], purpose].flatMap((each) => packages[each]));

function installNpmPackages() {
  if (isInstalled()) return;
  say('installing npm packages');
  run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error']);
  // npm 9, which Debian 12 has, takes the link away together with the build for the other architecture.
  if (!existsSync('node_modules/.bin/node')) run('npm', ['rebuild', '--ignore-scripts', '--loglevel=error']);
  if (mayRunScripts.length > 0) run('npm', ['rebuild', '--ignore-scripts=false', ...mayRunScripts]);
  if (!existsSync('node_modules/.bin/node'))
    fail(`no build of Node 24 for ${process.platform} on ${process.arch}: Ruche runs on Linux, x64 and arm64`);
}

/** Whether what npm notes of its last whole installation, by whatever command, is what the lock file asks for. */
function isInstalled() {
  const notes = 'node_modules/.package-lock.json';
  if (!existsSync(notes) || !existsSync('node_modules/.bin/node')) return false;
  const packagesOf = (file) => JSON.parse(readFileSync(file, 'utf8')).packages;
  const installed = packagesOf(notes);
  return Object.entries(packagesOf('package-lock.json')).every(
    ([path, { version, optional }]) =>
      path === '' || (installed[path] === undefined ? optional : installed[path].version === version),
  );
}

async function installSystemPackages(wanted) {
  const missing = wanted.filter(([, , files]) => !files.some((file) => existsSync(file)));
  if (missing.length === 0) return;
  const names = missing.map(([name]) => name);
  const command = `apt-get install --no-install-recommends ${names.join(' ')}`;
  say('these packages of the system are missing:');
  for (const [name, why] of missing) say(`  ${name.padEnd(34)}${why}`);
  if (!existsSync('/usr/bin/apt-get')) fail('install them with your system’s package manager, then try again');
  if (process.getuid() !== 0) {
    if (purpose === 'test' || purpose === 'bench')
      return say(`what needs them is left out. To run all: sudo ${command}`);
    fail(`install them, then try again: sudo ${command}`);
  }
  if (process.stdin.isTTY && process.stdout.isTTY) {
    const terminal = createInterface({ input: process.stdin, output: process.stdout });
    const answer = await terminal.question('Install them now? [Y/n] ');
    terminal.close();
    if (/^n/i.test(answer.trim())) fail(`left as it is. To install them: ${command}`);
  }
  const environment = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' };
  run('apt-get', ['update', '-qq'], environment);
  run('apt-get', ['install', '-y', '-qq', '--no-install-recommends', ...names], environment);
  for (const service of names.flatMap((name) => services[name] ?? [])) {
    run('update-rc.d', [service, 'disable']);
    run('service', [service, 'stop']);
  }
}

function run(command, args, env = process.env) {
  const { status, error, signal } = spawnSync(command, args, { stdio: ['ignore', 2, 2], env });
  if (error !== undefined) fail(`${command} could not be started: ${error.message}`);
  if (status !== 0) fail(`${command} ${args[0]} ended with ${signal ?? `status ${status}`}`);
}

function say(text) {
  process.stderr.write(`ruche: ${text}\n`);
}

function fail(text) {
  say(text);
  process.exit(1);
}
