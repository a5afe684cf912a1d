/**
 * Runs a program so that it can reach only the files that it was given. See docs/design/engine.md#confined-file-access.
 */

import { existsSync } from 'node:fs';
import { withoutOomProtection } from './oom.ts';
import { readScript } from './scripts.ts';

/** A file system in a jail. `target` is a constant of the caller, never a name from a container. */
export type JailMount =
  | {
      readonly kind: 'bind';
      /** An absolute path on the host. Only the jail's own processes access it, so it may hang. */
      readonly source: string;
      /** An absolute path. The target of a regular file must be directly below `/`. */
      readonly target: string;
      readonly readOnly: boolean;
      /** Includes the mounts below the source. They keep their own options, so they may be writable. */
      readonly recursive?: boolean;
      /** If the source does not exist, the target does not exist either. By default, the jail fails to start. */
      readonly optional?: boolean;
      /** Allows programs and libraries to be loaded from the mount. Never set this for untrusted files. */
      readonly executable?: boolean;
    }
  | {
      readonly kind: 'overlay';
      /** The options of overlayfs. Relative paths start at the working directory of the command. */
      readonly options: string;
      readonly target: string;
    };

export interface Jail {
  readonly mounts: readonly JailMount[];
  /** Capabilities in addition to those for managing files, as setpriv names them. */
  readonly extraCapabilities?: readonly string[];
  /** An inherited descriptor of the mount namespace in which the sources are looked up. It resets the working directory. */
  readonly mountNamespaceFd?: number;
  /** An inherited descriptor of a user namespace. The program runs as its root, and sees the owners of files as it does. */
  readonly userNamespaceFd?: number;
  /** Where the relative paths of overlay mounts start. It is looked up in that mount namespace. */
  readonly workingDirectory?: string;
}

/** Enough to read and create files of any owner and type. With CAP_DAC_READ_SEARCH or CAP_SYS_CHROOT, a process could escape. */
const FILE_CAPABILITIES = ['chown', 'dac_override', 'fowner', 'fsetid', 'mknod', 'setfcap'];

/** The host's programs and libraries. */
const SYSTEM_DIRECTORIES = ['/usr', '/bin', '/sbin', '/lib', '/lib64'];

/** Escapes a field of fstab(5). */
function escapeField(text: string): string {
  return text.replaceAll(/[\s\\#]/g, (character) =>
    [...Buffer.from(character)].map((byte) => `\\${byte.toString(8).padStart(3, '0')}`).join(''),
  );
}

function mountArguments(mount: JailMount): string[] {
  const target = escapeField(`/proc/fs${mount.target}`);
  if (mount.kind === 'overlay')
    return ['overlay', '', mount.target, `overlay ${target} overlay ${mount.options},nosuid,nodev,noexec`];
  const options = [
    mount.recursive ? 'rbind' : 'bind',
    'nosuid,nodev',
    ...(mount.executable ? [] : ['noexec']),
    ...(mount.readOnly ? ['ro'] : []),
  ];
  const entry = `${escapeField(mount.source)} ${target} none ${options.join(',')}`;
  return [mount.optional ? 'optional' : 'bind', mount.source, mount.target, entry];
}

/** Returns a read-only mount of trusted programs or libraries. */
export function programMount(source: string, target = source): JailMount {
  return { kind: 'bind', source, target, readOnly: true, executable: true };
}

/**
 * Returns the command line that runs `command` in a jail. Pass it to `exec` or `spawn`, as root.
 *
 * The program has its own mount, PID, network and IPC namespaces. Its root directory contains the jail's mounts, a read-only view of the
 * host's programs and libraries, and a `/proc` with only its own processes. It has no device files and cannot gain privileges. It dies,
 * with all its children, when the spawned process is killed or this process exits.
 */
export function jailCommand(jail: Jail, command: readonly string[]): [file: string, args: string[]] {
  const systemMounts = SYSTEM_DIRECTORIES.filter((path) => existsSync(path)).map((path) => programMount(path));
  const capabilities = [...FILE_CAPABILITIES, ...(jail.extraCapabilities ?? [])].map((name) => `+${name}`).join(',');
  const { mountNamespaceFd, userNamespaceFd, workingDirectory } = jail;
  return withoutOomProtection('setpriv', [
    '--pdeathsig=KILL',
    ...(mountNamespaceFd === undefined ? [] : ['nsenter', `--mount=/proc/self/fd/${mountNamespaceFd}`]),
    ...(workingDirectory === undefined ? [] : ['env', `--chdir=${workingDirectory}`]),
    ...['unshare', '--mount', '--propagation=slave', '--pid', '--kill-child', '--net', '--ipc'],
    ...[
      '/bin/sh',
      '-c',
      readScript('enter-jail.sh'),
      'sh',
      ...[...systemMounts, ...jail.mounts].flatMap(mountArguments),
      '--',
    ],
    ...(userNamespaceFd === undefined ? [] : ['nsenter', `--user=/proc/self/fd/${userNamespaceFd}`]),
    // A change of the user clears the signal that `--kill-child` has set.
    ...['setpriv', '--pdeathsig=KILL'],
    ...['--no-new-privs', '--inh-caps=-all', `--bounding-set=-all,${capabilities}`, '--', ...command],
  ]);
}
