// runc follows symlinks to a mount's target, and afterward trusts what it finds in /dev and /proc. An image or a volume that redirects
// a mount can therefore make runc open or change the host's files. See docs/design/engine.md#mount-targets.
import { posix } from 'node:path';
import { engineError } from '../errors.ts';

/** A mount that the runtime will make in addition to /dev, /proc and /sys. */
export interface PlannedMount {
  readonly kind: 'bind' | 'volume' | 'tmpfs';
  readonly target: string;
  /** The path on the host. Without it, the mount contains no symlinks. */
  readonly source?: string | undefined;
  readonly readOnly?: boolean;
}

/** Returns the content of the symlink at an absolute path, or `undefined` if there is none. No parent of the path is a symlink. */
export type ReadLink = (path: string) => Promise<string | undefined>;

export interface MountPlan {
  readonly mounts: readonly PlannedMount[];
  readonly isPrivileged: boolean;
  /** Whether the engine mounts its init program. */
  readonly hasInit: boolean;
  /** Reads the container's root file system, without its mounts. */
  readonly readRootLink: ReadLink;
  readonly readHostLink: ReadLink;
}

interface PlacedMount extends PlannedMount {
  /** The target, with its symlinks resolved. */
  readonly mountPoint: string;
}

export const INIT_TARGET = '/sbin/docker-init';
const NETWORK_FILES = ['/etc/resolv.conf', '/etc/hostname', '/etc/hosts'];
/** Limits the components of one target, including those in its symlinks. */
const MAX_STEPS = 256;

/** The entries of /dev that the runtime creates or opens. */
const RUNTIME_DEVICE = /^\/dev\/(console|core|fd|full|mqueue|null|ptmx|pts|u?random|std(in|out|err)|tty|zero)(\/|$)/;
/** The directories of processes have symlinks that lead out of /proc. */
const PROCESS_DIRECTORY = /^\/proc\/(self|thread-self|\d+)(\/|$)/;

/** Ends the name of the directory in which a node binds paths inside volumes, as `VOLUME/MOUNT`, for an engine to bind them again. */
export const SUBPATHS_SUFFIX = '-subpaths';

/** Reports whether a mount shows the files of a volume. An operator needs no privilege for it, even if the engine gets a bind mount. */
export function isFromVolume({ kind, source = '' }: PlannedMount): boolean {
  return kind === 'volume' || posix.dirname(posix.dirname(source)).endsWith(SUBPATHS_SUFFIX);
}

/** Reports whether a path is /proc or /sys, or is inside them. */
export function isKernelPath(path: string): boolean {
  return /^\/(proc|sys)(\/|$)/.test(path);
}

/**
 * Resolves each target through the image and through the mounts above it, as the runtime will.
 *
 * @returns The mount points, including those of the files that every engine mounts, such as /etc/hosts.
 * @throws {RucheError} `mount-target-unsafe` if a mount reaches a place that the runtime uses, or if its place is uncertain.
 */
export async function resolveMountTargets(plan: MountPlan): Promise<string[]> {
  const engineFiles = [...NETWORK_FILES, ...(plan.hasInit ? [INIT_TARGET] : [])]
    .filter((path) => !plan.mounts.some(({ target }) => target === path))
    .map((target): PlannedMount => ({ kind: 'bind', target }));
  const requested = plan.mounts.map(
    (mount): PlannedMount => (isFromVolume(mount) ? { ...mount, kind: 'volume' } : mount),
  );
  const mounts = [...engineFiles, ...requested].sort((a, b) => depthOf(a) - depthOf(b));
  const cached = { ...plan, readRootLink: memoize(plan.readRootLink), readHostLink: memoize(plan.readHostLink) };
  const placed: PlacedMount[] = [];
  for (const group of Map.groupBy(mounts, depthOf).values()) {
    const peers: PlacedMount[] = [];
    for (const mount of group) peers.push({ ...mount, mountPoint: await resolveTarget(cached, mount, placed, []) });
    // Docker mounts targets of the same depth in any order, so each must resolve alike before and after the others.
    // That includes the mount itself, because runc resolves its target again to make it read-only.
    for (const mount of peers) await resolveTarget(cached, mount, placed, peers);
    placed.push(...peers);
  }
  return placed.map(({ mountPoint }) => mountPoint);
}

/** Both engines mount in the order of this number. */
function depthOf({ target }: PlannedMount): number {
  return posix.normalize(target).replace(/\/$/, '').split('/').length;
}

/** Calls `read` only once for each path. */
export function memoize<T>(read: (path: string) => Promise<T>): (path: string) => Promise<T> {
  const results = new Map<string, Promise<T>>();
  return (path) => {
    const result = results.get(path) ?? read(path);
    results.set(path, result);
    return result;
  };
}

function refuse({ target }: PlannedMount, reason: string): never {
  throw engineError('mount-target-unsafe', { target, reason });
}

async function resolveTarget(
  plan: MountPlan,
  mount: PlannedMount,
  earlier: readonly PlacedMount[],
  peers: readonly PlacedMount[],
): Promise<string> {
  const target = posix.resolve('/', mount.target);
  // Names that are not UTF-8 are decoded to this character, so it does not identify a file.
  if (target.includes('\ufffd') || !target.isWellFormed()) refuse(mount, 'it is not valid UTF-8');
  const remaining = target.split('/');
  let current = '/';
  let hasFollowedLink = false;
  for (let steps = 0; remaining.length > 0; steps++) {
    if (steps > MAX_STEPS) refuse(mount, 'its path has too many components or symbolic links');
    const path = posix.join(current, remaining.shift() ?? '');
    // The kernel's own symlinks are unknown here, so a link must not even pass through these places.
    if (hasFollowedLink && (isKernelPath(path) || RUNTIME_DEVICE.test(path)))
      refuse(mount, `a symbolic link leads to ${path}, which the container runtime uses`);
    const link = await linkAt(plan, mount, path, earlier, peers);
    if (link === undefined) {
      current = path;
      continue;
    }
    if (link.includes('\ufffd')) refuse(mount, `the symbolic link ${path} is not valid UTF-8`);
    hasFollowedLink = true;
    remaining.unshift(...link.split('/'));
    if (link.startsWith('/')) current = '/';
  }
  if (hasFollowedLink && (current === '/' || current === '/dev'))
    refuse(mount, `a symbolic link leads to ${current}, which the container runtime uses`);
  if (!plan.isPrivileged && !mayMountAt(mount, current)) refuse(mount, 'the container runtime uses that path');
  return current;
}

/** A bind mount needs a privilege, unless it is the single file of a secret, a config or the read-only API socket. */
function mayMountAt({ kind, source = '' }: PlannedMount, path: string): boolean {
  if (path === '/' || PROCESS_DIRECTORY.test(path)) return false;
  if (RUNTIME_DEVICE.test(path)) return kind === 'bind' && source.startsWith('/dev/');
  // Images with systemd declare this volume. The runtime opens nothing in it.
  if (path === '/sys/fs/cgroup') return true;
  return kind === 'bind' || (path !== '/dev' && !isKernelPath(path));
}

/** Reads a symlink in every file system that can be visible at `path` when `mount` is made. They must agree. */
async function linkAt(
  plan: MountPlan,
  mount: PlannedMount,
  path: string,
  earlier: readonly PlacedMount[],
  peers: readonly PlacedMount[],
): Promise<string | undefined> {
  // The root of a mount is no symlink, and it hides what is below it.
  const covers = ({ mountPoint }: PlacedMount) => path === mountPoint || path.startsWith(`${mountPoint}/`);
  const above = earlier.filter(covers);
  const latestDepth = Math.max(...above.map(depthOf));
  const visible = [...above.filter((other) => depthOf(other) === latestDepth), ...peers.filter(covers)];
  const links = new Set<string | undefined>();
  if (above.length === 0) {
    const isInImage = path !== '/' && !isKernelPath(path) && !`${path}/`.startsWith('/dev/');
    links.add(isInImage ? await plan.readRootLink(path) : undefined);
  }
  for (const { kind, source, mountPoint, readOnly } of visible) {
    const inside = path.slice(mountPoint.length);
    const link = source && inside ? await plan.readHostLink(source + inside) : undefined;
    if (link !== undefined && kind === 'volume' && !readOnly)
      refuse(mount, `${path} is a symbolic link in a writable volume, where another container could redirect it`);
    links.add(link);
  }
  if (links.size > 1) refuse(mount, `a mount would hide or reveal the symbolic link ${path} on the way to it`);
  return [...links][0];
}
