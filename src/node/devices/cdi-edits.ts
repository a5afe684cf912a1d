import type { ContainerWithDevices } from '../../agent/index.ts';
import type { ContainerCreate, OciHooks } from '../../engine/index.ts';
import type { Mount } from '../../model/index.ts';
import type { CdiDevice, CdiEdits } from './cdi-spec.ts';

type HostOptions = NonNullable<ContainerCreate['HostConfig']>;

/**
 * Adds CDI devices to a container. Their edits become ordinary options, which work on both engines and on every version
 * of Docker. Only hooks have no such option, so a Docker Engine must apply devices that have hooks by itself.
 */
export function withCdiDevices(
  create: ContainerCreate,
  devices: readonly CdiDevice[],
  engine: 'embedded' | 'docker',
): ContainerWithDevices {
  // Several devices of one file share an object, which must be applied only once.
  const edits = [...new Set(devices.flatMap((device) => device.edits))];
  const hooks = hooksOf(edits);
  const { HostConfig = {} } = create;
  // The device's values come last, so that a service cannot select other GPUs through NVIDIA_VISIBLE_DEVICES. A Docker
  // Engine that applies the device by itself needs them too, because it omits them from health checks and `docker exec`.
  const variables = [...(create.Env ?? []), ...edits.flatMap(({ env = [] }) => env)];
  const Env = lastOfEach(variables, (entry) => entry.split('=', 1)[0]);
  if (hooks !== undefined && engine === 'docker') {
    const DeviceRequests = [{ Driver: 'cdi', DeviceIDs: devices.map(({ kind, name }) => `${kind}=${name}`) }];
    return { create: { ...create, Env, HostConfig: { ...HostConfig, DeviceRequests } } };
  }
  return {
    create: { ...create, Env, HostConfig: applyEdits(HostConfig, edits) },
    ...(hooks !== undefined && { hooks }),
  };
}

/** Adds the device nodes, mounts and groups of the edits. An edit replaces an earlier entry for the same container path. */
function applyEdits(config: HostOptions, edits: readonly CdiEdits[]): HostOptions {
  const { Devices = [], Mounts = [], GroupAdd = [] } = config;
  const addedDevices = edits
    .flatMap(({ deviceNodes = [] }) => deviceNodes)
    .map(({ path, hostPath = path, permissions }) => ({
      PathOnHost: hostPath,
      PathInContainer: path,
      CgroupPermissions: permissions || 'rwm',
    }));
  const addedMounts = edits.flatMap(({ mounts = [] }) => mounts).map(toBindMount);
  // As in other runtimes, group 0 is never added.
  const addedGroups = edits.flatMap(({ additionalGids = [] }) => additionalGids).filter((gid) => gid !== 0);
  return {
    ...config,
    Devices: lastOfEach([...Devices, ...addedDevices], ({ PathInContainer }) => PathInContainer),
    Mounts: lastOfEach([...Mounts, ...addedMounts], ({ Target }) => Target),
    GroupAdd: [...new Set([...GroupAdd, ...addedGroups.map(String)])],
  };
}

function toBindMount({ hostPath, containerPath, options = [] }: NonNullable<CdiEdits['mounts']>[number]): Mount {
  return { Type: 'bind', Source: hostPath, Target: containerPath, ReadOnly: options.includes('ro') };
}

function hooksOf(edits: readonly CdiEdits[]): OciHooks | undefined {
  const byStage = Map.groupBy(
    edits.flatMap(({ hooks = [] }) => hooks),
    ({ hookName }) => hookName,
  );
  if (byStage.size === 0) return undefined;
  return Object.fromEntries(
    [...byStage].map(([stage, hooks]) => [stage, hooks.map(({ hookName: _stage, ...hook }) => hook)]),
  );
}

function lastOfEach<T>(items: readonly T[], keyOf: (item: T) => string | undefined): T[] {
  return [...new Map(items.map((item) => [keyOf(item), item])).values()];
}
