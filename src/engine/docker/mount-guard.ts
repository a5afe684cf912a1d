import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { posix } from 'node:path';
import { RucheError } from '../../base/index.ts';
import { readTar } from '../../images/tar/index.ts';
import { dockerRuncReport, isHardenedRunc } from '../../model/index.ts';
import { readHostLink } from '../../os/index.ts';
import { abortable } from '../abortable.ts';
import { engineError } from '../errors.ts';
import type { ContainerInspect, ContainerState } from '../interface/container.ts';
import { layerLinks } from '../mount-targets/layer-links.ts';
import { memoize, type PlannedMount, type ReadLink, resolveMountTargets } from '../mount-targets/resolve.ts';
import { type EngineConnection, encodePathSegment } from './connection.ts';
import { requireInsideVolume } from './subpaths.ts';

const REQUEST_TIMEOUT_MS = 30_000;
const EXPORT_TIMEOUT_MS = 600_000;
const MAX_CACHED_IMAGES = 16;
/** Limits the names and the content of an image's symlinks. It allows about 100,000 ordinary ones. */
const MAX_LINK_CHARACTERS = 16 * 1024 * 1024;

interface RequestedMount {
  readonly Source?: string;
  readonly VolumeOptions?: { readonly Subpath?: string } | null;
}

/** The parts of `GET /containers/{id}/json` that decide where mounts land. */
interface Inspected extends Pick<ContainerInspect, 'Id' | 'Image' | 'State'> {
  readonly Mounts?: ReadonlyArray<{
    Type: string;
    Name?: string;
    Source?: string;
    Destination: string;
    RW: boolean;
  }> | null;
  readonly HostConfig?: {
    Privileged?: boolean;
    Init?: boolean | null;
    AutoRemove?: boolean;
    IpcMode?: string;
    Tmpfs?: object | null;
    Mounts?: ReadonlyArray<RequestedMount & { Target: string }> | null;
  };
  readonly GraphDriver?: { Name: string; Data?: { UpperDir?: string; LowerDir?: string } | null } | null;
}

/** The parts of `GET /volumes/{name}` that say where its files are. */
interface InspectedVolume {
  readonly Driver?: string;
  readonly Mountpoint?: string;
  readonly Options?: { o?: string; device?: string } | null;
}

/** Checks where the mounts of a Docker Engine's containers will land. */
export class MountGuard {
  readonly #connection: EngineConnection;
  readonly #timeoutMs: number;
  /** The symlinks of the images whose layers are not accessible, by image ID. */
  readonly #imageLinks = new Map<string, Promise<ReadonlyMap<string, string>>>();

  /** @param timeoutMs The deadline of each request, except for an export. */
  constructor(connection: EngineConnection, timeoutMs = REQUEST_TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs;
    this.#connection = connection;
  }

  /**
   * Call this before a container starts. As after any failed start, a refused container with `--rm` is removed.
   *
   * @returns The state that the engine has reported. A running container is not checked.
   * @throws {RucheError} `mount-target-unsafe`, or the engine's error if the container does not exist.
   */
  async check(idOrName: string, signal: AbortSignal): Promise<ContainerState | undefined> {
    const path = `/containers/${encodePathSegment(idOrName)}`;
    const container = await this.#get<Inspected>(`${path}/json`, signal);
    const mounts = plannedMounts(container);
    const { Privileged: isPrivileged = false, Init, AutoRemove } = container.HostConfig ?? {};
    if ((mounts.length === 0 && !Init) || container.State.Running) return container.State;
    const readRootLink = await this.#rootLinks(container, signal);
    const plan = { isPrivileged, readRootLink, readHostLink: this.#sourceLinks(container, signal) };
    try {
      rejectParentReferences(mounts);
      await this.checkSubpaths(container.HostConfig?.Mounts ?? [], signal);
      // Docker mounts its init program first, when no other mount hides a link of the image yet.
      if (Init) await resolveMountTargets({ ...plan, mounts: [], hasInit: true });
      await resolveMountTargets({
        ...plan,
        mounts: [...mounts, ...sharedMemoryMounts(container, mounts)],
        hasInit: false,
      });
      return container.State;
    } catch (cause) {
      const removal = { method: 'DELETE', path, query: { v: '1' }, timeoutMs: this.#timeoutMs, signal } as const;
      if (AutoRemove) await this.#connection.call(removal);
      throw cause;
    }
  }

  /**
   * Call this before a container is created, because the engine may already open the subpaths to copy the image's files.
   *
   * @throws {RucheError} `subpath-unusable`
   */
  async checkSubpaths(mounts: readonly RequestedMount[], signal: AbortSignal): Promise<void> {
    // A daemon without root cannot look into the engine's volumes.
    if (process.getuid?.() !== 0) return;
    for (const { Source, VolumeOptions } of mounts) {
      if (!Source || !VolumeOptions?.Subpath) continue;
      const directory = await this.#directoryOf(Source, signal);
      if (directory) await requireInsideVolume(directory, VolumeOptions.Subpath);
    }
  }

  /** Returns `undefined` if the volume does not exist yet. */
  async #directoryOf(name: string, signal: AbortSignal): Promise<string | undefined> {
    try {
      const volume = await this.#get<InspectedVolume>(`/volumes/${encodePathSegment(name)}`, signal);
      return boundDirectory(volume) ?? volume.Mountpoint;
    } catch (error) {
      if (error instanceof RucheError && error.code === 'engine-returned-not-found') return undefined;
      throw error;
    }
  }

  /** The archive endpoints are of no use here. They show a container with its mounts, which can hide the links that placed them. */
  async #rootLinks(container: Inspected, signal: AbortSignal): Promise<ReadLink> {
    const layers = await accessibleLayers(container);
    if (layers !== undefined) return layerLinks(layers, { mayRedirect: true });
    // An export reads the whole image, which is too slow where runc defends itself.
    if (await this.#hasHardenedRunc(signal)) return async () => undefined;
    const { Id, Image, State } = container;
    const exported = State.Status === 'created' ? this.#linksOfImage(Image, Id) : this.#exportLinks(Id);
    const links = await abortable(exported, signal);
    return async (path) => links.get(path);
  }

  /** A volume that binds a directory is empty until a container starts, so its links are read in that directory. */
  #sourceLinks({ Mounts }: Inspected, signal: AbortSignal): ReadLink {
    // A daemon without root cannot look into the engine's volumes.
    if (process.getuid?.() !== 0) return async () => undefined;
    const inspect = memoize((name) => this.#get<InspectedVolume>(`/volumes/${encodePathSegment(name)}`, signal));
    return async (path) => {
      const volume = Mounts?.find(({ Name, Source }) => Name && Source && path.startsWith(`${Source}/`));
      if (!volume?.Name || !volume.Source) return await readHostLink(path);
      const directory = boundDirectory(await inspect(volume.Name)) ?? volume.Source;
      return await readHostLink(directory + path.slice(volume.Source.length));
    };
  }

  async #hasHardenedRunc(signal: AbortSignal): Promise<boolean> {
    return isHardenedRunc(dockerRuncReport(await this.#get('/version', signal))?.Version ?? '');
  }

  #linksOfImage(image: string, container: string): Promise<ReadonlyMap<string, string>> {
    const known = this.#imageLinks.get(image);
    if (known !== undefined) return known;
    if (this.#imageLinks.size >= MAX_CACHED_IMAGES) this.#imageLinks.clear();
    const links = this.#exportLinks(container);
    this.#imageLinks.set(image, links);
    // The callers receive the error, and the next one tries again.
    links.catch(() => this.#imageLinks.delete(image));
    return links;
  }

  async #exportLinks(id: string): Promise<ReadonlyMap<string, string>> {
    const deadline = { timeoutMs: EXPORT_TIMEOUT_MS, signal: AbortSignal.timeout(EXPORT_TIMEOUT_MS) };
    const { body } = await this.#connection.open({ method: 'GET', path: `/containers/${id}/export`, ...deadline });
    const decode = (rawName: string) => Buffer.from(rawName, 'latin1').toString();
    const pathOf = (rawName: string) => posix.resolve('/', decode(rawName));
    const links = new Map<string, string>();
    let characters = 0;
    for await (const { header } of readTar(body)) {
      const { kind, name, linkName } = header;
      if (kind !== 'symlink' && kind !== 'hardLink') continue;
      const link = kind === 'symlink' ? decode(linkName) : links.get(pathOf(linkName));
      if (link === undefined) continue;
      links.set(pathOf(name), link);
      characters += name.length + link.length;
      if (characters > MAX_LINK_CHARACTERS) throw engineError('engine-too-many-links');
    }
    return links;
  }

  async #get<T>(path: string, signal: AbortSignal): Promise<T> {
    // The Engine API defines the shape.
    return (await this.#connection.call({ method: 'GET', path, timeoutMs: this.#timeoutMs, signal })) as T;
  }
}

function boundDirectory({ Driver, Options }: InspectedVolume): string | undefined {
  return Driver === 'local' && /(^|,)r?bind(,|$)/.test(Options?.o ?? '') ? Options?.device : undefined;
}

function plannedMounts({ Mounts, HostConfig }: Inspected): PlannedMount[] {
  const tmpfs = Object.keys(HostConfig?.Tmpfs ?? {}).map((target): PlannedMount => ({ kind: 'tmpfs', target }));
  const others = (Mounts ?? []).map(({ Type, Source, Destination, RW }): PlannedMount => {
    const kind = Type === 'bind' || Type === 'tmpfs' ? Type : 'volume';
    // The engine reports the root of a volume, even if it mounts only a directory in it.
    const request = HostConfig?.Mounts?.find(
      ({ Target }) => posix.resolve('/', Target) === posix.resolve('/', Destination),
    );
    const source = Source && posix.join(Source, request?.VolumeOptions?.Subpath ?? '');
    return { kind, source, target: Destination, readOnly: !RW };
  });
  return [...tmpfs, ...others];
}

/** Unless /dev/shm is private, Docker sorts it among the other mounts, so it can hide one that a link has put there. */
function sharedMemoryMounts({ HostConfig }: Inspected, mounts: readonly PlannedMount[]): PlannedMount[] {
  const target = '/dev/shm';
  const isShared = /^(shareable|host|container:)/.test(HostConfig?.IpcMode ?? '');
  return isShared && !mounts.some((mount) => mount.target === target) ? [{ kind: 'bind', target }] : [];
}

/** Docker does not normalize the target of `--tmpfs`, and runc applies `..` after it has followed a link. */
function rejectParentReferences(mounts: readonly PlannedMount[]): void {
  for (const { kind, target } of mounts)
    if (kind === 'tmpfs' && target.split('/').includes('..'))
      throw engineError('mount-target-unsafe', { target, reason: 'its path contains ".."' });
}

/** Returns a container's layers, topmost first, if they are overlay directories on this machine that the daemon can interpret. */
async function accessibleLayers({ GraphDriver }: Inspected): Promise<string[] | undefined> {
  const { UpperDir, LowerDir } = GraphDriver?.Data ?? {};
  if (GraphDriver?.Name !== 'overlay2' || !UpperDir || !LowerDir) return undefined;
  if (process.getuid?.() !== 0 || !existsSync(UpperDir)) return undefined;
  // A rootless engine marks opaque directories in another way.
  return (await stat(UpperDir)).uid === 0 ? [UpperDir, ...LowerDir.split(':')] : undefined;
}
