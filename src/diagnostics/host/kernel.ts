import type { Finding } from '../findings.ts';

/**
 * Whether the kernel can mount overlayfs, from `/proc/filesystems` and the `modules.dep` of the running kernel. A module that is not
 * loaded yet is as good as one that is: the first mount loads it.
 */
export function overlayFinding(filesystems: string, modules: string): Finding {
  const name = 'overlayfs';
  if (/\toverlay$/m.test(filesystems)) return { name, state: 'ok', detail: 'known to the kernel' };
  if (/(^|\/)overlay\.ko(\.\w+)?:/m.test(modules))
    return { name, state: 'ok', detail: 'a module that the first mount loads' };
  return {
    name,
    state: 'missing',
    detail: 'neither in this kernel nor among its modules',
    mend: 'boot a kernel that has it: after an upgrade the modules of the running one may be gone',
  };
}

/**
 * Whether this machine can be in encrypted networks: `hasTool`, that WireGuard's is there; `modules`, the kernel's own and those that it can
 * load; `processPath`, where the program is that does without the kernel.
 */
export function wireguardFinding(hasTool: boolean, modules: string, processPath: string | undefined): Finding {
  const name = 'WireGuard';
  const isInKernel = /(^|\/)wireguard(\.ko\S*)?$/m.test(modules);
  if (hasTool && isInKernel) return { name, state: 'ok', detail: 'in the kernel' };
  if (hasTool && processPath !== undefined)
    return { name, state: 'ok', detail: `${processPath}; a kernel that has it is many times faster` };
  return {
    name,
    state: 'note',
    detail: 'not found: no task in an encrypted network runs here',
    mend: `apt-get install wireguard-tools${isInKernel ? '' : ' wireguard-go'} && systemctl restart ruche`,
  };
}

/** Whether containers can be held by AppArmor where the kernel has it on: the engine refuses to start when it can't load its profile. */
export function appArmorFinding(isEnabled: boolean, parserPath: string | undefined): Finding {
  const name = 'AppArmor';
  if (!isEnabled) return { name, state: 'ok', detail: 'not enabled on this machine' };
  if (parserPath !== undefined) return { name, state: 'ok', detail: `enabled; ${parserPath} loads the profile` };
  return {
    name,
    state: 'missing',
    detail: 'enabled, but apparmor_parser, which loads the profile of containers, is not found',
    mend: 'apt-get install apparmor',
  };
}

const WANTED_CONTROLLERS = ['memory', 'cpu', 'pids'];

/** Whether cgroup version 2 has what limits need, from the root's `cgroup.controllers`. */
export function unifiedCgroupsFinding(controllers: string): Finding {
  const name = 'cgroups';
  const lacking = WANTED_CONTROLLERS.filter((controller) => !controllers.split(/\s+/).includes(controller));
  if (lacking.length === 0) return { name, state: 'ok', detail: 'version 2' };
  return {
    name,
    state: 'missing',
    detail: `version 2 without ${lacking.join(', ')}`,
    mend: 'boot with cgroup_enable=memory; inside a container, have its host delegate them',
  };
}

/** Whether cgroup version 1 has what limits need, from the names of the mounted hierarchies. */
export function splitCgroupsFinding(hierarchies: readonly string[]): Finding {
  const name = 'cgroups';
  const mounted = hierarchies.flatMap((entry) => entry.split(','));
  const lacking = WANTED_CONTROLLERS.filter((controller) => !mounted.includes(controller));
  if (lacking.length === 0) return { name, state: 'ok', detail: 'version 1' };
  return {
    name,
    state: 'missing',
    detail: `version 1 without ${lacking.join(', ')}`,
    mend: 'boot with cgroup_enable=memory swapaccount=1, or use cgroup version 2',
  };
}
