import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { release } from 'node:os';
import { commandOf } from '../../model/index.ts';
import { findProgram, installCommand } from '../../os/index.ts';
import type { Finding } from '../findings.ts';

/**
 * Checks whether the kernel can mount overlayfs, given `/proc/filesystems` and the running kernel's `modules.dep`. A
 * module that is not loaded yet is sufficient, because the first mount loads it.
 */
export function overlayFinding(filesystems: string, modules: string): Finding {
  const name = 'overlayfs';
  if (/\toverlay$/m.test(filesystems)) return { name, state: 'ok', detail: 'supported by the kernel' };
  if (/(^|\/)overlay\.ko(\.\w+)?:/m.test(modules))
    return { name, state: 'ok', detail: 'available as a module, which is loaded on first use' };
  return {
    name,
    state: 'missing',
    detail: 'not built into this kernel and not available as a module',
    fix: 'boot a kernel with overlayfs; if the kernel was just upgraded, reboot, because the old modules may have been removed',
  };
}

/**
 * Checks whether this host can join encrypted networks.
 *
 * @param hasTool Whether `wg` is installed.
 * @param modules The kernel's built-in and loadable modules.
 * @param userspacePath The path of the userspace implementation, if it is installed.
 */
export function wireguardFinding(hasTool: boolean, modules: string, userspacePath: string | undefined): Finding {
  const name = 'WireGuard';
  const isInKernel = /(^|\/)wireguard(\.ko\S*)?$/m.test(modules);
  if (hasTool && isInKernel) return { name, state: 'ok', detail: 'supported by the kernel' };
  if (hasTool && userspacePath !== undefined)
    return { name, state: 'ok', detail: `using ${userspacePath}; the kernel module would be much faster` };
  return {
    name,
    state: 'note',
    detail: 'not found; this node cannot run tasks on encrypted networks',
    fix: `${installCommand(isInKernel ? ['wg'] : ['wg', 'wireguard-go'])} && ${commandOf({ Kind: 'restart-daemon' })}`,
  };
}

/** What a host has of the things that a volume pool needs. */
export interface PoolSupport {
  /** The contents of `/proc/filesystems` and of `modules.dep`. */
  readonly filesystems: string;
  readonly modules: string;
  readonly hasTools: boolean;
  readonly hasLoopDevices: boolean;
}

/** Checks whether this host can create a volume pool. The daemon runs without one. */
export function btrfsFinding({ filesystems, modules, hasTools, hasLoopDevices }: PoolSupport): Finding {
  const name = 'btrfs';
  const lacking = (what: string, fix: string): Finding => ({
    name,
    state: 'note',
    detail: `${what}; this node cannot create a volume pool`,
    fix,
  });
  const isInKernel = /\tbtrfs$/m.test(filesystems) || /(^|\/)btrfs\.ko(\.\w+)?:/m.test(modules);
  if (!isInKernel) return lacking('not supported by the kernel', 'boot a kernel with btrfs');
  if (!hasTools) return lacking('btrfs-progs was not found', installCommand(['btrfs']));
  if (!hasLoopDevices)
    return lacking('there are no loop devices', 'modprobe loop, or set "volumePool" to a btrfs mount');
  return { name, state: 'ok', detail: 'supported by the kernel' };
}

/** Returns the `btrfsFinding` of this host. */
export async function checkBtrfs(): Promise<Finding> {
  return btrfsFinding({
    filesystems: await readFile('/proc/filesystems', 'utf8'),
    modules: await readFile(`/lib/modules/${release()}/modules.dep`, 'utf8').catch(() => ''),
    hasTools: findProgram('btrfs') !== undefined,
    hasLoopDevices: existsSync('/dev/loop-control'),
  });
}

/** Checks for `apparmor_parser` if AppArmor is enabled. The engine does not start if it cannot load its profile. */
export function appArmorFinding(isEnabled: boolean, parserPath: string | undefined): Finding {
  const name = 'AppArmor';
  if (!isEnabled) return { name, state: 'ok', detail: 'not enabled on this host' };
  if (parserPath !== undefined) return { name, state: 'ok', detail: `enabled; profiles are loaded with ${parserPath}` };
  return {
    name,
    state: 'missing',
    detail: 'enabled, but apparmor_parser was not found; it is required to load the container profile',
    fix: installCommand(['apparmor_parser']),
  };
}

/** Reports the mode of SELinux, given `/sys/fs/selinux/enforce`, which exists only if it is enabled. */
export function selinuxFinding(enforce: string | undefined): Finding {
  const name = 'SELinux';
  if (enforce === undefined) return { name, state: 'ok', detail: 'not enabled on this host' };
  if (enforce.trim() === '0') return { name, state: 'ok', detail: 'permissive, so it denies nothing' };
  return {
    name,
    state: 'note',
    detail:
      'enforcing; Ruche has no policy and is not tested with it, and the embedded engine does not label containers',
    fix: 'if something fails with "permission denied", list the denials with: ausearch -m avc -ts recent',
  };
}

const REQUIRED_CONTROLLERS = ['memory', 'cpu', 'pids'];

/** Checks that cgroup v2 has the controllers that resource limits need, given the root `cgroup.controllers` file. */
export function cgroupV2Finding(controllers: string): Finding {
  const name = 'cgroups';
  const missing = REQUIRED_CONTROLLERS.filter((controller) => !controllers.split(/\s+/).includes(controller));
  if (missing.length === 0) return { name, state: 'ok', detail: 'version 2' };
  return {
    name,
    state: 'missing',
    detail: `version 2, missing controllers: ${missing.join(', ')}`,
    fix: 'boot with cgroup_enable=memory; if Ruche runs in a container, delegate the controllers from the host',
  };
}

/** Checks that cgroup v1 has the controllers that resource limits need, given the names of the mounted hierarchies. */
export function cgroupV1Finding(hierarchies: readonly string[]): Finding {
  const name = 'cgroups';
  const mounted = hierarchies.flatMap((entry) => entry.split(','));
  const missing = REQUIRED_CONTROLLERS.filter((controller) => !mounted.includes(controller));
  if (missing.length === 0) return { name, state: 'ok', detail: 'version 1' };
  return {
    name,
    state: 'missing',
    detail: `version 1, missing controllers: ${missing.join(', ')}`,
    fix: 'boot with cgroup_enable=memory swapaccount=1, or use cgroup version 2',
  };
}
