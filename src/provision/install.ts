import { hash } from 'node:crypto';
import { formatBytes, isOlderVersion } from '../base/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { type Finding, missingNftFeaturesFinding, nftFeaturesScript } from '../diagnostics/index.ts';
import { COMMAND, commandOf } from '../model/index.ts';
import { packageCommand, parseDistribution, readScript } from '../os/index.ts';
import type { Machine } from './machine.ts';
import type { Packages } from './packages.ts';

/** The package, its unpacked files and its dependencies need about this much. */
const MIN_FREE_BYTES = 500 * 1024 ** 2;
/** Certificates are valid from one hour before they are issued, and two machines can be off in opposite directions. */
const MAX_CLOCK_OFFSET_SECONDS = 1_800;
/** Node.js needs the version for amd64, and the packaged runc needs that for arm64. */
const MIN_GLIBC = { amd64: '2.28', arm64: '2.34' };
const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: 'amd64', aarch64: 'arm64' };
const LOCK = '/run/ruche-install.lock';

/** An installation continues after its connection is lost. */
const WAIT_FOR_INSTALLATION = `[ ! -e ${LOCK} ] || flock ${LOCK} true`;

/**
 * A new server updates its package lists during its first minutes, and apt has no option to wait for that lock. This waits for ten minutes.
 * Optional package sources often fail to update. If that matters, the installation reports the missing package.
 */
export const UPDATE_PACKAGE_LISTS = `for attempt in $(seq 120); do
  LC_ALL=C apt-get -q update >update.log 2>&1 || true
  grep -q 'Could not get lock' update.log || break
  sleep 5
done
cat update.log`;
const INSTALL_DEB = `export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
dpkg --configure -a
${UPDATE_PACKAGE_LISTS}
apt-get -qy --no-remove --reinstall -o DPkg::Lock::Timeout=600 install ./ruche.deb`;
const INSTALL_TARBALL = 'tar -xzf ruche.tar.gz && sh ruche/install.sh';

/** Prints the findings of `ruche doctor` as JSON. */
const START = `${COMMAND.doctor} --json || { ${COMMAND.doctor} | sed -n '/^MISSING/,$p' >&2; exit 1; }
systemctl enable --quiet ruche.service; systemctl start ruche.service`;
const START_FAILURE = `the daemon cannot start; for details, run there: ${commandOf({ Kind: 'read-daemon-log' })}`;

type SystemInfo = Readonly<Partial<Record<string, string>>>;

/** A machine that has passed the checks. */
export interface CheckedMachine {
  readonly machine: Machine;
  /** The version of a complete installation, or an empty string. */
  readonly installed: string;
  readonly format: string;
  readonly archive: Buffer;
  /** Whether its Docker Engine is in a Swarm, or will be again when it starts. */
  readonly isInSwarm: boolean;
}

/** Checks that a machine can run Ruche and that there is a package for it. It changes nothing. */
export async function checkMachine(machine: Machine, packages: Packages): Promise<CheckedMachine> {
  machine.report('checking the system');
  const output = await machine.run(
    [WAIT_FOR_INSTALLATION, readScript('inspect-machine.sh'), 'printf kernelLacks=', nftFeaturesScript()].join('\n'),
    'the system could not be checked',
  );
  const info: SystemInfo = Object.fromEntries(output.split('\n').map((line) => line.split('=')));
  const problem = findProblem(info, packages.version, Date.now() / 1000);
  if (problem !== undefined) throw machine.error(problem);
  const { installed = '', format = '', arch = '' } = info;
  const platform = `${ARCHITECTURES[arch]}.${format}`;
  machine.report(`preparing ruche_${packages.version}_${platform}`);
  const archive = await packages.load(platform);
  return { machine, installed, format, archive, isInSwarm: isInSwarm(info) };
}

/** A Docker Engine that responds knows best. Otherwise, the state in its default directory decides. */
export function isInSwarm({ swarm, swarmState }: SystemInfo): boolean {
  return swarm ? swarm !== 'inactive' : swarmState !== undefined;
}

/** Returns why `version` cannot be installed on a machine with this system, if there is a reason. */
export function findProblem(info: SystemInfo, version: string, nowSeconds: number): string | undefined {
  const { system, kernelLacks, arch = '', glibc, init, installed, fullest } = info;
  const unsupported = (need: string) => `this system is not supported; Ruche needs ${need}`;
  if (system !== 'Linux') return unsupported(`Linux, but it has ${system}`);
  if (ARCHITECTURES[arch] === undefined) return unsupported(`an amd64 or arm64 CPU, but it has ${arch}`);
  const minGlibc = arch === 'aarch64' ? MIN_GLIBC.arm64 : MIN_GLIBC.amd64;
  if (!glibc || isOlderVersion(glibc, minGlibc)) return unsupported(`glibc ${minGlibc} or newer`);
  if (init !== 'systemd') return unsupported('systemd');
  const distribution = parseDistribution(
    Object.entries(info)
      .map(([name, value]) => `${name}=${value}`)
      .join('\n'),
  );
  // The Debian package installs its dependencies itself. On a machine without nft, `ruche doctor` probes the kernel after that.
  if (info.format === 'tar.gz' && info.nft === 'missing')
    return `it has no nft, which the networks need. To fix it: ${packageCommand(distribution, ['nftables'])}`;
  if (kernelLacks) {
    const { detail, fix } = missingNftFeaturesFinding(kernelLacks.trim().split(' '), distribution);
    return `${detail}. To fix it: ${fix}`;
  }
  if (installed && isOlderVersion(version, installed))
    return `it has Ruche ${installed}, which is newer than ${version}; select other packages with --packages`;
  const freeBytes = Number(info.freeKiB) * 1024;
  if (installed !== version && freeBytes < MIN_FREE_BYTES)
    return `the disk at ${fullest} has only ${formatBytes(freeBytes)} free; free up ${formatBytes(MIN_FREE_BYTES)}`;
  if (Math.abs(Number(info.time) - nowSeconds) > MAX_CLOCK_OFFSET_SECONDS)
    return "its clock differs from this machine's; run on the one that is wrong: timedatectl set-ntp true";
  return undefined;
}

/** Makes a machine's daemon run `version`, and skips the steps that are already done. */
export async function install({ machine, installed, format, archive }: CheckedMachine, version: string): Promise<void> {
  if (installed !== version) {
    machine.report(`uploading and installing Ruche ${version} (${formatBytes(archive.length)})`);
    // The output goes to a file, so that a lost connection does not stop the package manager halfway.
    const script = `trap '' HUP; exec 9>${LOCK}; flock 9
directory=$(mktemp -d /var/tmp/ruche.XXXXXX); trap 'rm -rf "$directory"' EXIT; trap exit PIPE
chmod 755 "$directory"; cd "$directory"; cat >ruche.${format}
echo '${hash('sha256', archive)}  ruche.${format}' | sha256sum --quiet -c >&2
(${format === 'deb' ? INSTALL_DEB : INSTALL_TARBALL}) >log 2>&1 9>&- || { tail -n 20 log >&2; exit 1; }`;
    await machine.run(script, 'the installation failed', archive);
  }
  const findings = await startDaemon(machine);
  for (const { name, detail, fix } of findings.filter(({ hasDefect }) => hasDefect))
    machine.report(`note: ${name}: ${detail}; ${fix}`);
  if ((await runningVersion(machine.daemon)) === version) return;
  await machine.run('systemctl restart ruche.service', START_FAILURE);
  const running = await runningVersion(machine.daemon);
  if (running !== version)
    throw machine.error(`it still runs Ruche ${running}; check the unit with: ${COMMAND.systemctlCat} ruche`);
}

/** Runs `ruche doctor`, reports outdated programs, and starts the daemon unless it is running. Returns all findings. */
export async function startDaemon(machine: Machine): Promise<readonly Finding[]> {
  const output = await machine.run(START, START_FAILURE);
  // A login script may print something before the list.
  const findings: readonly Finding[] = JSON.parse(output.slice(output.search(/^\[(\{|$)/m)));
  for (const { name, detail, fix } of findings.filter(({ isOutdated }) => isOutdated))
    machine.report(`warning: ${name}: ${detail}. To fix it: ${fix}`);
  return findings;
}

/** Returns a daemon's Ruche version, or `undefined` if it is a Docker Engine. */
export async function runningVersion(daemon: DaemonAddress): Promise<string | undefined> {
  const { Components } = await fetchApi<{ Components: Array<{ Name: string; Version: string }> }>(daemon, '/version');
  return Components.find(({ Name }) => Name === 'Ruche')?.Version;
}
