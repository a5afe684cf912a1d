// See docs/design/user-namespaces.md.

import { statfs } from 'node:fs/promises';
import { release } from 'node:os';
import { dirname } from 'node:path';
import { isOlderVersion, messageOf, releaseOf } from '../base/index.ts';
import { readIfExists, undefinedIfNotFound } from './processes.ts';
import { type NamespaceCreator, openNewUserNamespace } from './syscalls/namespaces.ts';

/**
 * The user and group IDs of containers on the host. The range covers the large IDs of Active Directory, which end up in images and
 * volumes. Only those exceed 2³¹ on the host, where some programs print them as negative numbers.
 */
export const ID_MAPPING = { containerID: 0, hostID: 2 ** 30, size: 3_000_000_000 } as const;

/** The users that own the namespaces. An owner has all capabilities in its namespace, so no container can have one of these IDs. */
const OWNER_IDS = { first: 4_100_000_000, count: 100_000_000 } as const;

/** The resource limits that the kernel also applies to a user namespace as a whole, with the values of the process that created it. */
export const NAMESPACE_RLIMITS = ['memlock', 'msgqueue', 'nproc', 'sigpending'] as const;

export interface NamespaceQuota {
  /** Any natural number. Namespaces with different ones almost certainly get different owners. */
  readonly key: number;
  readonly rlimits: NamespaceCreator['rlimits'];
}

/** overlayfs accepts idmapped layers from this version on. */
const MIN_KERNEL = '5.19';

/** The file systems that can hold idmapped layers, by their statfs(2) magic numbers. */
const KERNEL_FOR_FILE_SYSTEM: ReadonlyMap<number, string> = new Map([
  [0xef53, MIN_KERNEL], // ext4
  [0x5846_5342, MIN_KERNEL], // XFS
  [0x9123_683e, MIN_KERNEL], // btrfs
  [0xf2f5_2010, MIN_KERNEL], // F2FS
  [0x2fc1_2fc1, MIN_KERNEL], // ZFS, which has supported both overlayfs and idmapped mounts since version 2.2
  [0x0102_1994, '6.3'], // tmpfs
]);

export interface UserNamespaceHost {
  /** The kernel's release, such as `6.1.0-18-amd64`. */
  readonly kernel: string;
  readonly maxNamespaces: number;
  /** The content of /proc/self/uid_map. */
  readonly ownIdMap: string;
  /** The statfs(2) magic number of the state directory. */
  readonly fileSystem: number;
}

/**
 * Returns why this host cannot run containers in user namespaces, if it cannot. Tasks then run without them, so the result depends only
 * on the host's configuration. A trial could also fail because a task has exhausted some resource.
 */
export async function findUserNamespaceObstacle(stateDirectory: string): Promise<string | undefined> {
  return userNamespaceObstacle({
    kernel: release(),
    maxNamespaces: Number((await readIfExists('/proc/sys/user/max_user_namespaces')) ?? 0),
    ownIdMap: (await readIfExists('/proc/self/uid_map')) ?? '',
    fileSystem: await fileSystemOf(stateDirectory),
  });
}

/** The decision of `findUserNamespaceObstacle`. */
export function userNamespaceObstacle(host: UserNamespaceHost): string | undefined {
  const kernel = releaseOf(host.kernel);
  if (isOlderVersion(kernel, MIN_KERNEL)) return `Linux ${kernel} is older than ${MIN_KERNEL}`;
  if (host.ownIdMap === '') return 'the kernel was built without CONFIG_USER_NS';
  if (host.maxNamespaces === 0) return 'the sysctl user.max_user_namespaces is 0';
  if (!/^\s*0\s+0\s+4294967295\s*$/.test(host.ownIdMap)) return 'the daemon itself runs in a user namespace';
  const needed = KERNEL_FOR_FILE_SYSTEM.get(host.fileSystem);
  if (needed === undefined || isOlderVersion(kernel, needed))
    return 'the state directory is not on ext4, XFS, btrfs or ZFS';
  return undefined;
}

/** A directory that does not exist yet will be on the file system of its parent. */
async function fileSystemOf(path: string): Promise<number> {
  const stats = await statfs(path).catch(undefinedIfNotFound);
  return stats?.type ?? (await fileSystemOf(dirname(path)));
}

/**
 * Returns the descriptor of a new user namespace with `ID_MAPPING`. Only for a helper process.
 *
 * The kernel charges the inotify instances and watches, message queues, pending signals and locked shared memory of a namespace to the
 * user who created it. If that were root, one container could use up the quotas of all others and of the node's own services. The creator
 * is therefore a user that exists only for this namespace.
 *
 * @param quota Without it, root creates the namespace.
 */
export function createUserNamespace(quota: NamespaceQuota | undefined): number {
  const user = quota === undefined ? 0 : OWNER_IDS.first + (quota.key % OWNER_IDS.count);
  const { containerID, hostID, size } = ID_MAPPING;
  try {
    return openNewUserNamespace({ user, rlimits: quota?.rlimits ?? {} }, `${containerID} ${hostID} ${size}`);
  } catch (cause) {
    const advice = 'check the sysctl user.max_user_namespaces';
    throw new Error(`cannot create a user namespace (${messageOf(cause)}): ${advice}`, { cause });
  }
}
