import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ContainerWithDevices } from '../../agent/index.ts';
import { type Clock, type Log, messageOf, sleep } from '../../base/index.ts';
import type { ContainerCreate } from '../../engine/index.ts';
import { CDI_RESOURCE_PREFIX, type CdiAlias, type GenericResource, MAX_CDI_NAMES } from '../../model/index.ts';
import { errorCode } from '../../os/index.ts';
import type { NodeConfig } from '../context.ts';
import { nodeError } from '../errors.ts';
import { withCdiDevices } from './cdi-edits.ts';
import { type CdiDevice, type CdiSpec, distinctDevices, parseCdiSpec } from './cdi-spec.ts';
import { listDevicePaths } from './device-paths.ts';

/** How soon a device that is plugged in becomes available to services. */
const SCAN_INTERVAL_MS = 10_000;

/** What the managers need to know about a node's devices. */
export interface DeviceReport {
  readonly paths: readonly string[];
  /** One named resource for each CDI device. */
  readonly resources: readonly GenericResource[];
  readonly aliases: readonly CdiAlias[];
}

export interface NodeDevicesOptions {
  readonly configuration: Pick<NodeConfig, 'cdiDirectories' | 'engine'>;
  readonly clock: Clock;
  readonly log: Pick<Log, 'warn'>;
  readonly onChange: () => void;
}

interface CdiFile {
  /** The content when the file was last read. It is `undefined` if the file could not be read. */
  readonly text: string | undefined;
  /** The last valid content. */
  readonly spec: CdiSpec | undefined;
}

/** Discovers the entries of /dev and the CDI devices of this node, and adds CDI devices to the containers of tasks. */
export class NodeDevices {
  readonly #options: NodeDevicesOptions;
  readonly #stopping = new AbortController();
  #files: ReadonlyMap<string, CdiFile> = new Map();
  #devices: readonly CdiDevice[] = [];
  #paths: readonly string[] = [];

  constructor(options: NodeDevicesOptions) {
    this.#options = options;
  }

  get report(): DeviceReport {
    const named = this.#devices.slice(0, MAX_CDI_NAMES).map(({ kind, name, aliases }) => ({
      resource: { Kind: CDI_RESOURCE_PREFIX + kind, Value: name },
      aliases,
    }));
    return {
      paths: this.#paths,
      resources: named.map(({ resource }) => ({ NamedResourceSpec: resource })),
      aliases: named
        .flatMap(({ resource, aliases }) => aliases.map((Alias) => ({ ...resource, Alias })))
        .slice(0, MAX_CDI_NAMES),
    };
  }

  /** Resolves after the first scan. A node that connected before it would lose the tasks that have its devices. */
  async start(): Promise<void> {
    await this.#scan();
    void this.#poll();
  }

  stop(): void {
    this.#stopping.abort();
  }

  /**
   * Adds exactly these CDI devices to a container.
   *
   * @param names Qualified names, such as `nvidia.com/gpu=0`.
   * @throws {RucheError} `cdi-device-missing` if the node no longer has one of them.
   */
  addTo(create: ContainerCreate, names: readonly string[]): ContainerWithDevices {
    const devices = names.map((qualified) => {
      const device = this.#devices.find(({ kind, name }) => `${kind}=${name}` === qualified);
      if (device === undefined) throw nodeError('cdi-device-missing', { name: qualified });
      return device;
    });
    return withCdiDevices(create, devices, this.#options.configuration.engine);
  }

  async #poll(): Promise<void> {
    const { signal } = this.#stopping;
    for (;;) {
      await sleep(this.#options.clock, SCAN_INTERVAL_MS, signal);
      if (signal.aborted) return;
      const before = JSON.stringify(this.report);
      await this.#scan();
      if (JSON.stringify(this.report) !== before) this.#options.onChange();
    }
  }

  /** Never rejects. After a failure, the last result stays in effect. */
  async #scan(): Promise<void> {
    const { configuration, log } = this.#options;
    try {
      this.#paths = await listDevicePaths();
      const files = new Map<string, CdiFile>();
      for (const directory of configuration.cdiDirectories)
        for (const path of await listSpecFiles(directory)) files.set(path, await this.#read(path));
      this.#files = files;
      this.#devices = distinctDevices([...files.values()].flatMap(({ spec }) => spec ?? []));
    } catch (error) {
      log.warn({ error: messageOf(error) }, 'failed to list the devices of this node');
    }
  }

  /** A file that is being rewritten keeps its last valid content, because tasks are evicted if their devices vanish. */
  async #read(path: string): Promise<CdiFile> {
    const known = this.#files.get(path);
    let text: string | undefined;
    try {
      text = await readFile(path, 'utf8');
      return text === known?.text ? known : { text, spec: await parseCdiSpec(path, text) };
    } catch (error) {
      const isReported = known !== undefined && known.text === text;
      if (!isReported) this.#options.log.warn({ path, error: messageOf(error) }, 'failed to load a CDI specification');
      return { text, spec: known?.spec };
    }
  }
}

async function listSpecFiles(directory: string): Promise<readonly string[]> {
  try {
    const names = (await readdir(directory)).filter((name) => /\.(json|yaml)$/.test(name));
    return names.sort().map((name) => join(directory, name));
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return [];
    throw error;
  }
}
