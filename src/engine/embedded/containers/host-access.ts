// The options that give a container access to the host or to another container: --privileged, --device, --pid and --uts.
import { type BigIntStats, constants } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { resolveHostPath, statHostPath } from '../../../os/index.ts';
import type { ContainerCreate, HostConfig } from '../../interface/container.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { ignoreMissing } from '../host/path-exists.ts';
import type { HostAccess } from '../spec/build.ts';

type Device = HostAccess['devices'][number];

const CONTAINER_PREFIX = 'container:';
/** Every container has its own version of these entries of /dev. */
const privateEntries = ['/dev/console', '/dev/mqueue', '/dev/ptmx', '/dev/pts', '/dev/shm'];

function reject(reason: string): never {
  throw embeddedError('container-option-invalid', { reason });
}

/**
 * Validates the options, and returns the request with the ID in `--pid container:NAME`, so that a rename has no effect.
 *
 * @throws {RucheError} If an option is invalid or names an unknown container.
 */
export function checkHostAccess(context: EngineContext, create: ContainerCreate): ContainerCreate {
  const { PidMode = '', UTSMode = '', Devices = [] } = create.HostConfig ?? {};
  if (!['', 'host'].includes(UTSMode)) reject(`invalid UTS mode: ${UTSMode}`);
  if (UTSMode === 'host' && create.Hostname) reject('conflicting options: hostname and the UTS mode');
  for (const { PathOnHost = '', PathInContainer, CgroupPermissions = '' } of Devices) {
    for (const path of [PathOnHost, PathInContainer || PathOnHost])
      if (!path.startsWith('/')) reject(`device path "${path}" is not an absolute path`);
    if (!/^[rwm]*$/.test(CgroupPermissions))
      reject(`invalid device permissions "${CgroupPermissions}": use r, w and m`);
  }
  if (['', 'host'].includes(PidMode)) return create;
  if (!PidMode.startsWith(CONTAINER_PREFIX)) reject(`invalid PID mode: ${PidMode}`);
  const { id } = context.containers.require(PidMode.slice(CONTAINER_PREFIX.length)).record;
  return { ...create, HostConfig: { ...create.HostConfig, PidMode: CONTAINER_PREFIX + id } };
}

/** Reports whether a container uses one of the options that `resolveHostAccess` applies. */
export function hasHostAccess({ Privileged, Devices = [], PidMode, UTSMode }: HostConfig): boolean {
  return Privileged === true || Devices.length > 0 || Boolean(PidMode) || Boolean(UTSMode);
}

/**
 * Looks up the devices and namespaces for one run of a container. They can differ at each start.
 *
 * @throws {RucheError} If a device is missing, or if the container whose PID namespace is shared is not running.
 */
export async function resolveHostAccess(context: EngineContext, config: HostConfig): Promise<HostAccess> {
  const isPrivileged = config.Privileged === true;
  const devices = isPrivileged ? await findDevices('/dev', '/dev', 'rwm') : [];
  for (const { PathOnHost = '', PathInContainer, CgroupPermissions } of config.Devices ?? []) {
    const found = await findRequestedDevices(PathOnHost, PathInContainer || PathOnHost, CgroupPermissions || 'rwm');
    if (found.length === 0) reject(`cannot add device "${PathOnHost}": it does not exist or is not a device node`);
    devices.push(...found);
  }
  return {
    isPrivileged,
    devices: [...new Map(devices.map((device) => [device.path, device])).values()],
    pid: pidNamespace(context, config.PidMode ?? ''),
    uts: { kind: config.UTSMode === 'host' ? 'host' : 'own' },
  };
}

function pidNamespace(context: EngineContext, mode: string): HostAccess['pid'] {
  if (!mode.startsWith(CONTAINER_PREFIX)) return { kind: mode === 'host' ? 'host' : 'own' };
  const { id, state } = context.containers.require(mode.slice(CONTAINER_PREFIX.length)).record;
  if (state.kind !== 'running') throw embeddedError('container-not-running', { id });
  return { kind: 'joined', path: `/proc/${state.pid}/ns/pid` };
}

/** Like `findDevices`, for a path that a user chose. A path outside /dev may hang, so it must name a single device node. */
async function findRequestedDevices(requested: string, path: string, access: string): Promise<Device[]> {
  const source = await resolveHostPath(requested);
  if (source === undefined) return [];
  if (`${source}/`.startsWith('/dev/')) return await findDevices(source, path, access);
  const stats = await statHostPath(source);
  if (stats === undefined) return [];
  const { mode, major, minor, uid, gid } = stats;
  const fileType = mode & constants.S_IFMT;
  if (fileType !== constants.S_IFBLK && fileType !== constants.S_IFCHR) return [];
  const type = fileType === constants.S_IFBLK ? 'b' : 'c';
  return [{ path, type, major, minor, fileMode: mode & 0o777, uid, gid, access }];
}

/** Returns the device node at `source`, or those below it if it is a directory. */
async function findDevices(source: string, target: string, access: string): Promise<Device[]> {
  const stats = await ignoreMissing(stat(source, { bigint: true }));
  if (stats?.isBlockDevice() || stats?.isCharacterDevice()) return [toDevice(stats, target, access)];
  if (!stats?.isDirectory()) return [];
  const entries = (await ignoreMissing(readdir(source, { withFileTypes: true }))) ?? [];
  const found = entries
    .filter((entry) => !entry.isSymbolicLink() && !privateEntries.includes(join(source, entry.name)))
    .map(({ name }) => findDevices(join(source, name), join(target, name), access));
  return (await Promise.all(found)).flat();
}

function toDevice(stats: BigIntStats, path: string, access: string): Device {
  const { rdev, mode, uid, gid } = stats;
  return {
    path,
    type: stats.isBlockDevice() ? 'b' : 'c',
    // Linux stores the 12-bit major number between the low 8 bits and the high 12 bits of the minor number.
    major: Number((rdev >> 8n) & 0xfffn),
    minor: Number((rdev & 0xffn) | ((rdev >> 12n) & 0xfff00n)),
    fileMode: Number(mode & 0o777n),
    uid: Number(uid),
    gid: Number(gid),
    access,
  };
}
