import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readIfThere } from '../../../os/index.ts';
import { embeddedError } from '../errors.ts';
import { runCommand } from './command.ts';

const LOADED_PROFILES = '/sys/kernel/security/apparmor/profiles';
/** dockerd's; used where it is loaded, so that containers of both are held alike. */
const DOCKER_PROFILE = 'docker-default';
const OWN_PROFILE = 'ruche-default';

/** As strict as Docker's default: files and network are free, the kernel's own files and mounting are not. */
const profileText = `#include <tunables/global>

profile ${OWN_PROFILE} flags=(attach_disconnected,mediate_deleted) {
  #include <abstractions/base>

  network,
  capability,
  file,
  umount,

  signal (receive) peer=unconfined,
  signal (receive) peer=runc,
  signal (send,receive) peer=${OWN_PROFILE},
  ptrace (trace,read,tracedby,readby) peer=${OWN_PROFILE},

  deny mount,
  deny @{PROC}/* w,
  deny @{PROC}/{[^1-9],[^1-9][^0-9],[^1-9s][^0-9y][^0-9s],[^1-9][^0-9][^0-9][^0-9]*}/** w,
  deny @{PROC}/sys/[^k]** w,
  deny @{PROC}/sys/kernel/{?,??,[^s][^h][^m]**} w,
  deny @{PROC}/sysrq-trigger rwklx,
  deny @{PROC}/kcore rwklx,
  deny /sys/[^f]*/** wklx,
  deny /sys/f[^s]*/** wklx,
  deny /sys/fs/[^c]*/** wklx,
  deny /sys/fs/c[^g]*/** wklx,
  deny /sys/fs/cg[^r]*/** wklx,
  deny /sys/firmware/** rwklx,
  deny /sys/devices/virtual/powercap/** rwklx,
  deny /sys/kernel/security/** rwklx,
}
`;

/**
 * The profile that containers get, from the kernel's list and the text that was loaded last here. Ours is loaded anew when an
 * upgrade has changed it: the kernel would keep the old one until the machine is restarted. Pure.
 */
export function chooseProfile(
  kernelList: string,
  lastLoaded: string | undefined,
): { readonly name: string; readonly textToLoad?: string } {
  const loaded = kernelList.split('\n').map((line) => line.split(' ')[0]);
  if (loaded.includes(DOCKER_PROFILE)) return { name: DOCKER_PROFILE };
  if (loaded.includes(OWN_PROFILE) && lastLoaded === profileText) return { name: OWN_PROFILE };
  return { name: OWN_PROFILE, textToLoad: profileText };
}

/** Whether the kernel has AppArmor switched on. */
async function isEnabled(): Promise<boolean> {
  return (await readIfThere('/sys/module/apparmor/parameters/enabled'))?.trim() === 'Y';
}

/**
 * Name of the profile that containers get by default, loaded; `undefined` on a host without AppArmor. Refuses where the host has it
 * but the profile can't be loaded: running without it would be a silent loss of security.
 */
export async function defaultAppArmorProfile(
  runDirectory: string,
  parserPath: string | undefined,
): Promise<string | undefined> {
  if (!(await isEnabled())) return undefined;
  const path = join(runDirectory, OWN_PROFILE);
  const kernelList = (await readIfThere(LOADED_PROFILES)) ?? '';
  const { name, textToLoad } = chooseProfile(kernelList, await readIfThere(path));
  if (textToLoad === undefined) return name;
  if (parserPath === undefined)
    throw embeddedError('engine-tool-missing', { tool: 'apparmor_parser', package: 'apparmor' });
  const offered = `${path}.new`;
  await writeFile(offered, textToLoad, { mode: 0o600 });
  const { code, stderr } = await runCommand(parserPath, ['--skip-cache', '--replace', offered]);
  if (code !== 0) throw embeddedError('engine-tool-failed', { tool: 'apparmor_parser', why: stderr.trim() });
  // Under its last name it says that it is loaded.
  await rename(offered, path);
  return name;
}
