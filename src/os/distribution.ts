import { existsSync, readFileSync } from 'node:fs';

const INSTALL_COMMANDS = {
  apt: { install: 'apt-get install', reinstall: 'apt-get install --reinstall' },
  dnf: { install: 'dnf install', reinstall: 'dnf reinstall' },
  zypper: { install: 'zypper install', reinstall: 'zypper install --force' },
  pacman: { install: 'pacman -S', reinstall: 'pacman -S' },
} as const;

export type PackageManager = keyof typeof INSTALL_COMMANDS;

/** By the names in `ID` and `ID_LIKE` of os-release(5). */
const PACKAGE_MANAGERS: ReadonlyMap<string, PackageManager> = new Map([
  ['debian', 'apt'],
  ['ubuntu', 'apt'],
  ['fedora', 'dnf'],
  ['rhel', 'dnf'],
  ['suse', 'zypper'],
  ['arch', 'pacman'],
]);

export interface Distribution {
  /** The name and the version, such as `ubuntu 22.04`. */
  readonly release: string;
  /** Undefined for a distribution that Ruche does not know. */
  readonly packageManager: PackageManager | undefined;
}

/** Parses the text of os-release(5). Other lines are ignored. */
export function parseDistribution(text: string): Distribution {
  const field = (name: string) => new RegExp(`^${name}=["']?([\\w. -]*)`, 'm').exec(text)?.[1] ?? '';
  const family = [field('ID'), ...field('ID_LIKE').split(' ')];
  return {
    release: `${field('ID')} ${field('VERSION_ID')}`.trim(),
    packageManager: family.map((name) => PACKAGE_MANAGERS.get(name)).find((manager) => manager !== undefined),
  };
}

/** Returns this machine's distribution. */
export function readDistribution(): Distribution {
  const path = ['/etc/os-release', '/usr/lib/os-release'].find((candidate) => existsSync(candidate));
  return parseDistribution(path === undefined ? '' : readFileSync(path, 'utf8'));
}

/** Returns the command that installs packages, or an instruction if the package manager is unknown. */
export function packageCommand(
  { packageManager }: Distribution,
  packages: readonly string[],
  action: 'install' | 'reinstall' = 'install',
): string {
  const command = packageManager === undefined ? `${action} the package` : INSTALL_COMMANDS[packageManager][action];
  return [command, ...new Set(packages)].join(' ');
}
