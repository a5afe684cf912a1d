import { readFile } from 'node:fs/promises';
import { arch, cpus, hostname, release, totalmem } from 'node:os';
import { releaseOf } from '../../../base/index.ts';
import {
  findProgram,
  findRunc,
  missingProgramError,
  parseRuncVersion,
  readBoot,
  readIfExists,
  requireProgram,
  runCommand,
} from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { type Capability, parseCapabilityMask } from '../security/capabilities.ts';
import { parseSeccompProfile, type SeccompProfile } from '../security/seccomp.ts';
import { defaultAppArmorProfile } from './apparmor.ts';
import { readLimitCeilings } from './limit-ceilings.ts';

/** The host's properties and capabilities. They are read once when the engine starts. */
export interface HostInfo {
  readonly hostname: string;
  readonly cpus: number;
  readonly memoryBytes: number;
  readonly architecture: 'amd64' | 'arm64';
  /** The version without its suffix, such as `6.1.0`. */
  readonly kernel: string;
  /** Changes on every boot. It is stored because /run is not always a tmpfs. */
  readonly bootId: string;
  readonly bootedAtMs: number;
  readonly cgroupVersion: 1 | 2;
  /** The mount points of all cgroup hierarchies. */
  readonly cgroupMounts: readonly string[];
  readonly canLimitSwap: boolean;
  readonly capabilities: ReadonlySet<Capability>;
  /** The maximum value of each container ulimit, by Docker's name for it. A ulimit without an entry has no maximum. */
  readonly limitCeilings: ReadonlyMap<string, bigint>;
  readonly ownOomScoreAdj: number;
  /** The default profile for containers. Absent if the kernel has no AppArmor. */
  readonly appArmorProfile?: string;
  readonly seccomp: SeccompProfile;
  /** The static init binary for `Init: true`. Absent if catatonit is not installed. */
  readonly initPath?: string;
  readonly runcPath: string;
  readonly conmonPath: string;
  readonly runcVersion: string;
}

async function readSeccomp(): Promise<SeccompProfile> {
  // Running containers without a seccomp filter would silently weaken security.
  const path = await requireProgram('seccomp profile');
  return parseSeccompProfile(await readFile(path, 'utf8'), path);
}

function cgroupMounts(mountInfo: string): { readonly version: 1 | 2; readonly mounts: string[] } {
  const rows = mountInfo.split('\n').map((line) => line.split(' '));
  const mountsOfType = (type: string): string[] =>
    rows.filter((row) => row[row.indexOf('-') + 1] === type).flatMap((row) => row[4] ?? []);
  const [legacy, unified] = [[...new Set(mountsOfType('cgroup'))], mountsOfType('cgroup2').slice(0, 1)];
  // On a hybrid host, runc also creates a cgroup without controllers in the unified hierarchy.
  return legacy.length > 0 ? { version: 1, mounts: [...legacy, ...unified] } : { version: 2, mounts: unified };
}

function hostArchitecture(): 'amd64' | 'arm64' {
  const name = arch();
  if (name === 'x64') return 'amd64';
  if (name === 'arm64') return 'arm64';
  throw embeddedError('engine-architecture-unsupported', { architecture: name });
}

/** Inspects the host. If a prerequisite for containers is missing, the error explains how to fix it. */
export async function readHostInfo(runDirectory: string, bootIdFile?: string): Promise<HostInfo> {
  if (process.getuid?.() !== 0) throw embeddedError('engine-needs-root');
  const [runc, conmonPath, initPath] = [await findRunc(), findProgram('conmon'), findProgram('catatonit')];
  if (runc === undefined) throw missingProgramError('runc');
  if (conmonPath === undefined) throw missingProgramError('conmon');
  const [status, limitCeilings, mountInfo, boot, oomScoreAdj, version, seccomp, appArmorProfile] = await Promise.all([
    readFile('/proc/self/status', 'utf8'),
    readLimitCeilings(),
    readFile('/proc/self/mountinfo', 'utf8'),
    readBoot(bootIdFile),
    readFile('/proc/self/oom_score_adj', 'utf8'),
    runCommand(runc.path, ['--version']),
    readSeccomp(),
    defaultAppArmorProfile(runDirectory, findProgram('apparmor_parser')),
  ]);
  const mask = (name: string): Set<Capability> =>
    parseCapabilityMask(new RegExp(`^${name}:\\s*([0-9a-f]+)$`, 'm').exec(status)?.[1] ?? '0');
  const effective = mask('CapEff');
  const capabilities = new Set([...mask('CapBnd')].filter((name) => effective.has(name)));
  const cgroups = cgroupMounts(mountInfo);
  const memoryMount = cgroups.mounts.find((path) => /\/memory(,|$)|,memory(,|$)/.test(path));
  const canLimitSwap =
    cgroups.version === 2 ||
    (memoryMount !== undefined && (await readIfExists(`${memoryMount}/memory.memsw.limit_in_bytes`)) !== undefined);
  return {
    hostname: hostname(),
    cpus: cpus().length,
    memoryBytes: totalmem(),
    architecture: hostArchitecture(),
    kernel: releaseOf(release()),
    bootId: boot.id,
    bootedAtMs: boot.atMs,
    cgroupVersion: cgroups.version,
    cgroupMounts: cgroups.mounts,
    canLimitSwap,
    capabilities,
    limitCeilings,
    ownOomScoreAdj: Number(oomScoreAdj),
    ...(appArmorProfile === undefined ? {} : { appArmorProfile }),
    seccomp,
    ...(initPath === undefined ? {} : { initPath }),
    runcPath: runc.path,
    conmonPath,
    runcVersion: parseRuncVersion(version.stdout) ?? 'unknown',
  };
}
