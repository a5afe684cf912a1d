import { existsSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { missingProgramError, osError, readIfExists, runCommand } from '../../../os/index.ts';

const LOADED_PROFILES = '/sys/kernel/security/apparmor/profiles';
/** dockerd's profile. Ruche uses it if it is loaded, so that containers of both engines are confined alike. */
const DOCKER_PROFILE = 'docker-default';
const RUCHE_PROFILE = 'ruche-default';

/** From ABI 5 on, the rule `network` no longer covers Unix sockets. AppArmor 2 has no ABI files, and needs no declaration. */
const ABI = 'abi/3.0';

/** As strict as Docker's profile: it allows file and network access, and denies mounts and sensitive kernel files. */
const profileRules = `#include <tunables/global>

profile ${RUCHE_PROFILE} flags=(attach_disconnected,mediate_deleted) {
  #include <abstractions/base>

  network,
  capability,
  file,
  umount,

  signal (receive) peer=unconfined,
  signal (receive) peer=runc,
  signal (receive) peer=crun,
  signal (send,receive) peer=${RUCHE_PROFILE},
  ptrace (trace,read,tracedby,readby) peer=${RUCHE_PROFILE},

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
 * Chooses the profile for containers, given the kernel's list of profiles and the text that Ruche last loaded.
 *
 * Ruche's profile is reloaded if an upgrade changed it, because the kernel would keep the old one until a reboot.
 */
export function chooseProfile(
  kernelList: string,
  lastLoaded: string | undefined,
  hasAbiFile: boolean,
): { readonly name: string; readonly textToLoad?: string } {
  const profileText = hasAbiFile ? `abi <${ABI}>,\n${profileRules}` : profileRules;
  const loaded = kernelList.split('\n').map((line) => line.split(' ')[0]);
  if (loaded.includes(DOCKER_PROFILE)) return { name: DOCKER_PROFILE };
  if (loaded.includes(RUCHE_PROFILE) && lastLoaded === profileText) return { name: RUCHE_PROFILE };
  return { name: RUCHE_PROFILE, textToLoad: profileText };
}

/**
 * Loads the default container profile if necessary and returns its name, or `undefined` on a host without AppArmor.
 *
 * Throws if AppArmor is enabled but the profile cannot be loaded, because running without it would silently weaken
 * security.
 */
export async function defaultAppArmorProfile(
  runDirectory: string,
  parserPath: string | undefined,
): Promise<string | undefined> {
  if ((await readIfExists('/sys/module/apparmor/parameters/enabled'))?.trim() !== 'Y') return undefined;
  const path = join(runDirectory, RUCHE_PROFILE);
  const kernelList = (await readIfExists(LOADED_PROFILES)) ?? '';
  const { name, textToLoad } = chooseProfile(
    kernelList,
    await readIfExists(path),
    existsSync(`/etc/apparmor.d/${ABI}`),
  );
  if (textToLoad === undefined) return name;
  if (parserPath === undefined) throw missingProgramError('apparmor_parser');
  const tempPath = `${path}.new`;
  await writeFile(tempPath, textToLoad, { mode: 0o600 });
  const { code, stderr } = await runCommand(parserPath, ['--skip-cache', '--replace', tempPath]);
  if (code !== 0) throw osError('engine-tool-failed', { tool: 'apparmor_parser', reason: stderr.trim() });
  // The file gets its final name only after loading, so it records which text is loaded.
  await rename(tempPath, path);
  return name;
}
