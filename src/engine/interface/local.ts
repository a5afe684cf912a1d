import type { ContainerId } from '../../model/index.ts';
import type { ContainerCreate, EndpointSettings, HostConfig } from './container.ts';
import type { Engine } from './engine.ts';
import type { ExecEngine, ProcessStream } from './exec.ts';
import type { EngineFilters, LocalVolumes, VolumeMessage } from './volumes.ts';

/** A container event in the format of `GET /events`. */
export interface EngineMessage {
  readonly Type: 'container';
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
  readonly scope: 'local';
  /** Unix time in seconds. */
  readonly time: number;
  readonly timeNano: bigint;
  readonly status: string;
  readonly id: string;
  readonly from: string;
}

/** The Engine API's decoded `filters` parameter, which maps each filter name to its values. */
export type ContainerFilters = Readonly<Record<string, readonly string[]>>;

export interface ContainerListOptions {
  /** Includes containers that are not running. */
  readonly all: boolean;
  readonly limit?: number;
  readonly filters: ContainerFilters;
}

export type WaitCondition = 'not-running' | 'next-exit' | 'removed';

/** The response of `GET /containers/{id}/top`: the column titles and one row per process. */
export interface ContainerTop {
  readonly Titles: readonly string[];
  readonly Processes: ReadonlyArray<readonly string[]>;
}

export interface AttachOptions {
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  /** Replays the existing log first. */
  readonly logs: boolean;
  /** Streams new output as it is produced. */
  readonly stream: boolean;
}

/** Information about a path in a container, in the format of the `X-Docker-Container-Path-Stat` header. */
export interface PathStat {
  readonly name: string;
  readonly size: number;
  /** Go's `fs.FileMode`. */
  readonly mode: number;
  /** An RFC 3339 timestamp. */
  readonly mtime: string;
  /** The fully resolved target of a symbolic link, as an absolute path in the container. Empty for other file types. */
  readonly linkTarget: string;
}

export interface UnpackOptions {
  /** Fails instead of replacing a directory with a file, or a file with a directory. */
  readonly noOverwriteDirNonDir: boolean;
  /** Makes the container's user the owner of all files, ignoring the owners recorded in the archive. */
  readonly chownToContainerUser: boolean;
}

/** The options of `docker commit`. */
export interface CommitRequest {
  /** `name[:tag]`. If it is absent, the image is dangling. */
  readonly reference?: string;
  readonly author?: string;
  readonly comment?: string;
  /** Settings that take precedence over the container's. Those that an image cannot have are ignored, as in Docker. */
  readonly settings: Partial<Omit<ContainerCreate, 'StopTimeout'>> & {
    readonly Shell?: readonly string[];
    readonly OnBuild?: readonly string[];
  };
  /** Dockerfile instructions, which are applied last. */
  readonly changes: readonly string[];
  /** Pauses a running container while its files are read. */
  readonly pause: boolean;
  readonly signal: AbortSignal;
}

/** The additional operations that Ruche's own engines implement to serve the Engine API's container endpoints. */
export interface LocalEngine extends Engine, ExecEngine {
  /** Returns the items of `GET /containers/json`, newest first. */
  listContainerSummaries(options: ContainerListOptions): readonly Readonly<Record<string, unknown>>[];
  /** Removes stopped containers and returns the response of `POST /containers/prune`. */
  pruneContainers(
    filters: EngineFilters,
    signal: AbortSignal,
  ): Promise<{ readonly ContainersDeleted: readonly string[]; readonly SpaceReclaimed: number }>;
  /** Resolves an ID, a unique ID prefix or a name to a container ID. Throws Docker's error if nothing matches. */
  findContainer(idOrName: string): ContainerId;
  /** Sends a signal, given by name or number. Throws if the container is not running. */
  killContainer(id: ContainerId, signal: string): Promise<void>;
  /** Stops the container as `stopContainer` does, if it is running, and starts it again. */
  restartContainer(id: ContainerId, graceMs: number, signal: AbortSignal): Promise<void>;
  /** Resolves with the exit code once the condition is met. */
  waitContainer(id: ContainerId, condition: WaitCondition, signal: AbortSignal): Promise<number>;
  attachContainer(id: ContainerId, options: AttachOptions, signal: AbortSignal): Promise<ProcessStream>;
  resizeContainer(id: ContainerId, rows: number, columns: number): Promise<void>;
  /** Returns each writable layer's size in bytes, or -1 if unknown. This is slow because it visits every file. */
  writableLayerSizes(ids: readonly ContainerId[], signal: AbortSignal): Promise<readonly number[]>;
  /** Lists the processes of a running container by running `ps` with these arguments (default `-ef`). */
  containerTop(id: ContainerId, psArguments: string): Promise<ContainerTop>;
  /** Freezes all processes of the container until `unpauseContainer` is called. */
  pauseContainer(id: ContainerId): Promise<void>;
  unpauseContainer(id: ContainerId): Promise<void>;
  /** Returns a command that resumes a paused container while no daemon runs. The engine notices that when it starts. */
  resumeCommand(id: ContainerId): readonly string[];
  /** Connects a standalone container to the network with this name or ID. A stopped container joins it when it starts. */
  connectNetwork(id: ContainerId, network: string, settings: EndpointSettings): Promise<void>;
  disconnectNetwork(id: ContainerId, network: string): Promise<void>;
  renameContainer(id: ContainerId, name: string): Promise<void>;
  /** Changes resource limits and the restart policy. Fields with a zero value are unchanged. */
  updateContainer(id: ContainerId, update: HostConfig): Promise<void>;
  /**
   * Streams a tar archive of the container's file system, excluding volumes. The caller must read it to the end or call
   * `return` on the iterator.
   */
  exportContainer(id: ContainerId, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Streams the response body of `GET /containers/{id}/changes`. The caller must read it to the end or call `return`. */
  containerChanges(id: ContainerId, signal: AbortSignal): AsyncIterable<Uint8Array>;
  /** Throws if the path does not exist, as do `readPath` and `writePath`. */
  statPath(id: ContainerId, path: string): Promise<PathStat>;
  /**
   * Returns information about the path and a tar archive of it. The caller must read the archive to the end or call
   * `return` on the iterator.
   */
  readPath(
    id: ContainerId,
    path: string,
    signal: AbortSignal,
  ): Promise<{ readonly stat: PathStat; readonly archive: AsyncIterable<Uint8Array> }>;
  /** Unpacks a tar archive, plain or compressed, into a directory of the container. */
  writePath(id: ContainerId, path: string, source: AsyncIterable<Buffer>, options: UnpackOptions): Promise<void>;
  /** Returns one sample, as `GET /containers/{id}/stats?one-shot=1` does. */
  containerStats(id: ContainerId): Promise<Readonly<Record<string, unknown>>>;
  /** Subscribes to future events in the Engine API's format. Returns a function that unsubscribes. */
  subscribe(listener: (message: EngineMessage | VolumeMessage) => void): () => void;
  readonly volumes: LocalVolumes;
  /** Marks the container's anonymous volumes to be preserved when the container is removed. */
  keepVolumes(id: ContainerId): Promise<void>;
}
