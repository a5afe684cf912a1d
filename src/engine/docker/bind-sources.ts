import { makeHostDirectory, statHostPath } from '../../os/index.ts';
import type { ContainerCreate } from '../interface/container.ts';
import type { ResolveBindSource } from '../interface/engine.ts';
import { findKey, getField } from './field-versions.ts';

/**
 * Applies `resolve` to the bind mounts of a `POST /containers/create` body, in both `Binds` and `Mounts`. Returns the
 * same object if no source changes. Invalid values are left for the engine to reject.
 */
export function withBindSources<Body>(body: Body, resolve: ResolveBindSource): Promise<Body> {
  const resolveBind = async (bind: unknown) => {
    const colon = typeof bind === 'string' ? bind.indexOf(':') : -1;
    if (typeof bind !== 'string' || colon < 0) return bind;
    return `${await resolve(bind.slice(0, colon))}${bind.slice(colon)}`;
  };
  const resolveMount = async (mount: unknown) => {
    if (getField(mount, 'Type') !== 'bind') return mount;
    return mapField(mount, 'Source', async (source) => (typeof source === 'string' ? resolve(source) : source));
  };
  return mapField(body, 'HostConfig', async (host) => {
    const withBinds = await mapField(host, 'Binds', (binds) => mapList(binds, resolveBind));
    return mapField(withBinds, 'Mounts', (mounts) => mapList(mounts, resolveMount));
  });
}

const CREATE_MOUNTPOINT_API_MINOR = 42;

/** Does what the option `CreateMountpoint` asks for if the engine is too old for it, and returns the request without that option. */
export async function withCreatedSources(
  create: ContainerCreate,
  apiMinor: number,
  resolve: ResolveBindSource,
): Promise<ContainerCreate> {
  const mounts = create.HostConfig?.Mounts;
  if (mounts === undefined || apiMinor >= CREATE_MOUNTPOINT_API_MINOR) return create;
  const Mounts = await Array.fromAsync(mounts, async (mount) => {
    const { CreateMountpoint, ...BindOptions } = mount.BindOptions ?? {};
    if (!CreateMountpoint) return mount;
    const source = await resolve(mount.Source ?? '');
    if ((await statHostPath(source)) === undefined) await makeHostDirectory(source);
    return { ...mount, BindOptions };
  });
  return { ...create, HostConfig: { ...create.HostConfig, Mounts } };
}

async function mapField<T>(object: T, name: string, map: (value: unknown) => Promise<unknown>): Promise<T> {
  const key = findKey(object, name);
  if (key === undefined) return object;
  const before = getField(object, key);
  const after = await map(before);
  return after === before ? object : { ...object, [key]: after };
}

async function mapList(list: unknown, map: (item: unknown) => Promise<unknown>): Promise<unknown> {
  if (!Array.isArray(list)) return list;
  const mapped = await Promise.all(list.map(map));
  return mapped.every((item, index) => item === list[index]) ? list : mapped;
}
