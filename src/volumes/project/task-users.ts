import { posix } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { RucheError, Semaphore } from '../../base/index.ts';
import { type Engine, type EngineImage, resolveUser } from '../../engine/index.ts';
import { readTar } from '../../images/tar/index.ts';
import type { ContainerId, FileOwner } from '../../model/index.ts';
import type { VolumeEngine } from '../host/volume-engine.ts';

const MAX_CACHED_USERS = 1_000;
const MAX_ACCOUNT_FILE_BYTES = 1024 * 1024;
const MAX_LINKS = 8;
const LOOKUP_TIMEOUT_MS = 120_000;
const LOOKUP_LABEL = 'ruche.user-lookup';

/** Finds the numeric user that a container will run as, before that container exists. */
export class TaskUsers {
  readonly #engine: Engine;
  readonly #volumes: VolumeEngine;
  readonly #cache = new Map<string, FileOwner>();
  readonly #lock = new Semaphore(1);

  constructor(engine: Engine, volumes: VolumeEngine) {
    this.#engine = engine;
    this.#volumes = volumes;
  }

  /** @param requested The user in the spec, which overrides that of the image. */
  async resolve(reference: string, requested: string | undefined, signal: AbortSignal): Promise<FileOwner> {
    const image = await this.#engine.findImage(reference, signal);
    const user = requested || image?.user || 'root';
    // If the image is missing, the result does not matter, because the engine fails when it creates the container.
    if (image === undefined || user === 'root') return { uid: 0, gid: 0 };
    const key = `${image.id} ${user}`;
    const find = async () => {
      const accounts = /^\d+:\d+$/.test(user) ? { passwd: '', group: '' } : await this.#readAccounts(image);
      const { uid, gid } = resolveUser(user, [], accounts);
      if (this.#cache.size >= MAX_CACHED_USERS) this.#cache.clear();
      this.#cache.set(key, { uid, gid });
      return { uid, gid };
    };
    return this.#cache.get(key) ?? (await this.#lock.run(async () => this.#cache.get(key) ?? (await find()), signal));
  }

  /**
   * Reads /etc/passwd and /etc/group of an image. Engines read files only from containers, so this creates one that
   * never starts.
   */
  async #readAccounts(image: EngineImage): Promise<{ passwd: string; group: string }> {
    const engine = this.#engine;
    const signal = AbortSignal.timeout(LOOKUP_TIMEOUT_MS);
    const name = 'ruche-user-lookup';
    const leftover = await engine.inspectContainer(name, signal);
    if (leftover?.Config.Labels?.[LOOKUP_LABEL] !== undefined) await engine.removeContainer(leftover.Id, signal);
    // A container inherits the labels of its image, with which it could pose as a task. They can only be overridden.
    const blankLabels = Object.fromEntries(Object.keys(image.labels ?? {}).map((label) => [label, '']));
    const create = {
      Image: image.id,
      Entrypoint: ['true'],
      User: '0',
      Labels: { ...blankLabels, [LOOKUP_LABEL]: '' },
      HostConfig: { NetworkMode: 'none' },
    };
    const id = await engine.createContainer(name, create, { signal });
    const read = (path: string) => this.#readFile(id, path, signal).catch(emptyIfNotFound);
    try {
      return { passwd: await read('/etc/passwd'), group: await read('/etc/group') };
    } finally {
      await engine.removeContainer(id, signal);
    }
  }

  async #readFile(id: ContainerId, path: string, signal: AbortSignal, links = 0): Promise<string> {
    let target: string | undefined;
    for await (const { header, body } of readTar(Readable.from(await this.#volumes.readPath(id, path, signal)))) {
      if (header.kind !== 'symlink') return header.sizeBytes > MAX_ACCOUNT_FILE_BYTES ? '' : await text(body());
      target = posix.resolve(path, '..', header.linkName);
    }
    return target === undefined || links === MAX_LINKS ? '' : await this.#readFile(id, target, signal, links + 1);
  }
}

function emptyIfNotFound(error: unknown): string {
  if (error instanceof RucheError && error.kind === 'notFound') return '';
  throw error;
}
