/**
 * The programs that a node needs. `ruche doctor`, the installation, the status and the code that runs a program all read this table, and
 * tests compare it with the Debian package and with docs/reference/requirements.md.
 */
import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { isOlderVersion, messageOf } from '../base/index.ts';
import { type Distribution, type PackageManager, packageCommand, readDistribution } from './distribution.ts';
import { osError } from './errors.ts';
import { execOutput } from './exec.ts';
import { findExecutable } from './search-path.ts';
import { TOOL_ENVIRONMENT, TOOL_TIMEOUT_MS } from './tools.ts';

export interface ProgramRequirement {
  /** Says what it is needed for, after "not found; ". */
  readonly purpose: string;
  /** True if the daemon can run without it. */
  readonly isOptional?: true;
  /** Its package on Debian, and those with other names elsewhere. */
  readonly packages: { readonly apt: string } & Readonly<Partial<Record<PackageManager, string>>>;
  /** Where it may be, if that is not the search path. */
  readonly paths?: readonly string[];
  /** True for a file that is only read, and so need not be executable. */
  readonly isData?: true;
  /** If this is set, the check runs the program with this argument. */
  readonly versionArgument?: string;
  readonly oldestVersion?: string;
  /** A defect of the versions that are supported, but older than `fixedIn`. Ruche cannot work around it. */
  readonly defect?: { readonly fixedIn: string; readonly effect: string; readonly fix: string };
  /** How to get a newer version than the distribution's, by its release or by default. */
  readonly upgrades?: Readonly<Record<string, string>>;
}

const requirements = {
  runc: { purpose: 'required to run containers', packages: { apt: 'runc' } },
  conmon: { purpose: 'required to monitor containers', packages: { apt: 'conmon' }, versionArgument: '--version' },
  'seccomp profile': {
    purpose: 'required to restrict the system calls of containers',
    packages: {
      apt: 'golang-github-containers-common',
      dnf: 'containers-common',
      zypper: 'libcontainers-common',
      pacman: 'containers-common',
    },
    paths: ['/usr/share/containers/seccomp.json', '/etc/containers/seccomp.json'],
    isData: true,
  },
  catatonit: {
    purpose: 'required for containers that use --init',
    packages: { apt: 'catatonit' },
    paths: ['/usr/local/bin/catatonit', '/usr/bin/catatonit', '/usr/libexec/catatonit/catatonit'],
  },
  ip: {
    purpose: 'required to create network namespaces',
    packages: { apt: 'iproute2', dnf: 'iproute' },
    versionArgument: '-V',
  },
  nft: {
    purpose: 'required for overlay networks, published ports and outbound traffic',
    packages: { apt: 'nftables' },
    versionArgument: '--version',
    // Earlier versions do not know the egress hook.
    oldestVersion: '1.0.1',
  },
  conntrack: {
    purpose: 'required to clear connections to stopped tasks',
    packages: { apt: 'conntrack', dnf: 'conntrack-tools', zypper: 'conntrack-tools', pacman: 'conntrack-tools' },
  },
  haproxy: {
    purpose: 'without it, this node cannot serve HTTP routes',
    isOptional: true,
    packages: { apt: 'haproxy' },
    versionArgument: '-v',
    // Earlier versions cannot add servers while they run.
    oldestVersion: '2.6',
    defect: {
      fixedIn: '3.0',
      effect: 'browsers get HTTP/1.1, because a download that was cut would look complete over HTTP/2',
      fix: 'install HAProxy 3.0, which Debian 13 has',
    },
    upgrades: { 'ubuntu 22.04': 'add-apt-repository ppa:vbernat/haproxy-2.8 && apt-get install haproxy' },
  },
  perl: {
    purpose: 'without it, the health URL of the HTTP proxy and the floating address do not work on this node',
    isOptional: true,
    packages: { apt: 'perl-base', dnf: 'perl-interpreter', pacman: 'perl' },
  },
  keepalived: {
    purpose: 'without it, this node cannot hold a floating address',
    isOptional: true,
    packages: { apt: 'keepalived' },
  },
  gdnsd: {
    purpose: 'without it, this node cannot be a name server of the ingress',
    isOptional: true,
    packages: { apt: 'gdnsd' },
  },
  restic: {
    purpose: 'without it, this node cannot back up or restore volumes as a manager',
    isOptional: true,
    packages: { apt: 'restic' },
    versionArgument: 'version',
    // Earlier versions cannot read compressed repositories.
    oldestVersion: '0.14',
    upgrades: { default: 'install a release from https://github.com/restic/restic/releases as /usr/local/bin/restic' },
  },
  rsync: {
    purpose: 'without it, volumes cannot move to or from this node',
    isOptional: true,
    packages: { apt: 'rsync' },
    versionArgument: '--version',
    // A move announces the protocol features of this version.
    oldestVersion: '3.2',
  },
  lego: {
    purpose: 'without it, this node cannot order certificates with DNS challenges as a manager',
    isOptional: true,
    packages: { apt: 'lego', dnf: 'golang-github-acme-lego' },
  },
  btrfs: {
    purpose: 'without it, this node cannot create a volume pool',
    isOptional: true,
    packages: { apt: 'btrfs-progs', zypper: 'btrfsprogs' },
  },
  wg: {
    purpose: 'without it, this node cannot run tasks on encrypted networks',
    isOptional: true,
    packages: { apt: 'wireguard-tools' },
  },
  'wireguard-go': {
    purpose: 'without it, encrypted networks need a kernel with WireGuard',
    isOptional: true,
    packages: { apt: 'wireguard-go' },
  },
  apparmor_parser: {
    purpose: 'required to load the container profile if AppArmor is enabled',
    isOptional: true,
    packages: { apt: 'apparmor', dnf: 'apparmor-parser', zypper: 'apparmor-parser' },
  },
} as const satisfies Record<string, ProgramRequirement>;

export type ProgramName = keyof typeof requirements;
export const PROGRAM_REQUIREMENTS: Readonly<Record<ProgramName, ProgramRequirement>> = requirements;

/** The result of `inspectProgram`. `detail` follows the program's name in a message. */
export type ProgramState =
  | { readonly kind: 'usable'; readonly path: string; readonly version: string | undefined }
  | { readonly kind: 'absent' | 'failing' | 'too-old'; readonly detail: string; readonly fix: string };

/** The machine on which `inspectProgram` looks. */
export interface ProgramHost {
  readonly distribution: Distribution;
  readonly find: (name: ProgramName) => string | undefined;
  /** Returns the output of a program, or rejects if it fails. */
  readonly run: (command: readonly string[]) => Promise<string>;
}

/** Returns the path of a program. One in /usr/local takes precedence over the distribution's. */
export function findProgram(name: ProgramName): string | undefined {
  const inSearchPath = TOOL_ENVIRONMENT.PATH.split(':').map((directory) => `${directory}/${name}`);
  const { paths = inSearchPath, isData } = PROGRAM_REQUIREMENTS[name];
  return isData ? paths.find((path) => existsSync(path)) : findExecutable(paths);
}

/** Describes this machine. */
export function localProgramHost(): ProgramHost {
  const options = { env: TOOL_ENVIRONMENT, timeoutMs: TOOL_TIMEOUT_MS, processGroup: true };
  return {
    distribution: readDistribution(),
    find: findProgram,
    run: ([program = '', ...args]) => execOutput(program, args, options),
  };
}

/** Returns the command that installs programs. */
export function installCommand(
  names: readonly ProgramName[],
  distribution = readDistribution(),
  action: 'install' | 'reinstall' = 'install',
): string {
  const packageOf = (name: ProgramName) => {
    const { packages } = PROGRAM_REQUIREMENTS[name];
    return packages[distribution.packageManager ?? 'apt'] ?? packages.apt;
  };
  return packageCommand(distribution, names.map(packageOf), action);
}

/** Checks that a program is installed, runs and is recent enough. A build that reports no version is accepted. Never rejects. */
export async function inspectProgram(name: ProgramName, host = localProgramHost()): Promise<ProgramState> {
  const { purpose, versionArgument, oldestVersion, upgrades = {} } = PROGRAM_REQUIREMENTS[name];
  const { distribution } = host;
  const path = host.find(name);
  if (path === undefined)
    return { kind: 'absent', detail: `not found; ${purpose}`, fix: installCommand([name], distribution) };
  if (versionArgument === undefined) return { kind: 'usable', path, version: undefined };

  let output: string;
  try {
    output = await host.run([path, versionArgument]);
  } catch (error) {
    const fix = `check the kernel log, and reinstall the program: ${installCommand([name], distribution, 'reinstall')}`;
    return { kind: 'failing', detail: messageOf(error), fix };
  }
  const version = /^.*?(\d+(?:\.\d+)+)/.exec(output)?.[1];
  if (version === undefined || oldestVersion === undefined || !isOlderVersion(version, oldestVersion))
    return { kind: 'usable', path, version };
  const fix =
    upgrades[distribution.release] ??
    upgrades.default ??
    `upgrade the distribution, or install a newer ${name} in /usr/local`;
  return { kind: 'too-old', detail: `version ${version} is older than ${oldestVersion}; ${purpose}`, fix };
}

/** Returns the known defect of a usable version of a program. */
export function defectOf(name: ProgramName, version: string): ProgramRequirement['defect'] {
  const { defect } = PROGRAM_REQUIREMENTS[name];
  return defect !== undefined && isOlderVersion(version, defect.fixedIn) ? defect : undefined;
}

/**
 * Returns the path of a program that meets its requirement.
 *
 * @throws {RucheError} `program-unusable`, with the remedy.
 */
export async function requireProgram(name: ProgramName, host = localProgramHost()): Promise<string> {
  const state = await inspectProgram(name, host);
  if (state.kind === 'usable') return state.path;
  throw osError('program-unusable', { name, node: hostname(), detail: state.detail, fix: state.fix });
}

/** Returns the error of `requireProgram` for a program that is not installed. */
export function missingProgramError(name: ProgramName): Error {
  const detail = `not found; ${PROGRAM_REQUIREMENTS[name].purpose}`;
  return osError('program-unusable', { name, node: hostname(), detail, fix: installCommand([name]) });
}
