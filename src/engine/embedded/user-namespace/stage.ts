// The stage holds the mounts from which runc builds a container with a user namespace. See docs/design/user-namespaces.md.
import { hash } from 'node:crypto';
import { ID_MAPPING, type NamespaceQuota } from '../../../os/index.ts';

/**
 * runc sets the container up as its root, who cannot enter the state directory. On the host, this directory has no files. Each monitor
 * covers it in its own mount namespace.
 */
export const STAGE = '/run/ruche-stage';
/** The container's root file system. `runc exec` requires this directory on the host too. */
export const STAGED_ROOT = `${STAGE}/root`;
/** Has idmapped mounts of the layers in `l`, and of the bundle in `bundle`. Only the host's root can enter it. */
export const STAGED_LAYERS = `${STAGE}/layers`;
/** The container's user namespace, which runc joins. */
export const STAGED_USER_NAMESPACE = `${STAGE}/user-namespace`;

/** Returns where the stage has its copy of the secret or config that the container mounts at `destination`. */
export function stagedCopyPath(destination: string): string {
  return `${STAGE}/copy-${hash('sha256', destination)}`;
}

/** The container inherits these namespaces, so that they belong to the host's root. The names are options of nsenter. */
export const INHERITED_NAMESPACES = { network: '--net', ipc: '--ipc', uts: '--uts' } as const;

export interface StagedBind {
  readonly source: string;
  /** The mount point in the stage. */
  readonly path: string;
  /** The mount point in the container, for errors. */
  readonly destination: string;
  readonly isRecursive: boolean;
  readonly readOnly: 'no' | 'top' | 'recursive';
  /**
   * How the container gets to see the right owners. A secret is `copied`, because a tmpfs cannot be idmapped before Linux 6.3. The init
   * program is `unmapped`, because everyone can run it, and it may be on any file system.
   */
  readonly owners: 'idmapped' | 'copied' | 'unmapped';
}

/** The part of a container's setup that runc cannot do from inside a user namespace. */
export interface StagePlan {
  readonly bundle: string;
  readonly layerCount: number;
  /** The path of the network namespace. Without one, the container has only loopback. */
  readonly network: string | undefined;
  readonly sysctls: Readonly<Record<string, string>>;
  readonly binds: readonly StagedBind[];
  /** Forces the runtime to bind the mounts from inside the user namespace, where it cannot clear their flags. */
  readonly forbidsClones: boolean;
  /** Hides the host's /dev/null from the monitor and the runtime behind a device of their own. */
  readonly hasOwnNullDevice: boolean;
  /** It is absent if the container has to share the quotas of the host's root. */
  readonly quota: NamespaceQuota | undefined;
}

export const OPT_OUT_HINT =
  'run the service without a user namespace: set "userns_mode: host", or the container label ruche.container.userns=host';

/** Returns why a user or group ID cannot be used in a user namespace, if it cannot. */
export function describeUnmappedId(ids: readonly number[], idCount: number = ID_MAPPING.size): string | undefined {
  const id = ids.find((each) => each >= idCount);
  if (id === undefined) return undefined;
  return `the user or group ID ${id} is too large; use one below ${idCount}, or ${OPT_OUT_HINT}`;
}

/** Converts a user or group ID of a container to that on the host. */
export function toHostId(id: number): number {
  return ID_MAPPING.hostID + id;
}
