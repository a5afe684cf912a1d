import { maskedPaths, readonlyPaths } from './paths.ts';

/** How the mounts of a container differ from those that protect its /proc. */
export interface ProcMountReport {
  /** Mount points at which a part of /proc is writable or out of place. */
  readonly exposed: readonly string[];
  /** Paths in /proc that should be masked or read-only but have no mount. A kernel may not have all of them. */
  readonly uncovered: readonly string[];
}

/**
 * Compares a container's mounts with those that runc was asked to create in /proc.
 *
 * @param mountInfo The contents of `/proc/PID/mountinfo` for a container with its own PID namespace.
 */
export function inspectProcMounts(mountInfo: string): ProcMountReport {
  const mounts = parseMountInfo(mountInfo);
  const proc = mounts.find(({ mountPoint }) => mountPoint === '/proc');
  // Each PID namespace has its own instance of procfs, so a bind mount of the host's /proc has another device.
  const parts = mounts.filter((mount) => mount !== proc && mount.device === proc?.device);
  const exposed = parts.filter(({ root, mountPoint, isReadOnly }) => !isReadOnly || mountPoint !== `/proc${root}`);
  const mountPoints = new Set(mounts.map(({ mountPoint }) => mountPoint));
  return {
    exposed: exposed.map(({ mountPoint }) => mountPoint),
    uncovered: [...maskedPaths, ...readonlyPaths].filter((path) => path.startsWith('/proc/') && !mountPoints.has(path)),
  };
}

/** Returns a path that has fewer mounts in `/proc/PID/mountinfo` than it has entries in `expected`. */
export function findMissingMount(mountInfo: string, expected: readonly string[]): string | undefined {
  const unmatched = Map.groupBy(parseMountInfo(mountInfo), ({ mountPoint }) => mountPoint);
  return expected.find((path) => unmatched.get(path)?.pop() === undefined);
}

function parseMountInfo(mountInfo: string) {
  const decode = (field: string) =>
    field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
  return mountInfo
    .trim()
    .split('\n')
    .map((line) => {
      const [, , device, root = '', mountPoint = '', options = ''] = line.split(' ').map(decode);
      return { device, root, mountPoint, isReadOnly: options.split(',').includes('ro') };
    });
}
