import type { AgentNetwork } from '../../agent/index.ts';
import type { EngineBackend, EngineInfoPort } from '../../api/index.ts';
import type { LogShippingCounters } from '../../engine/embedded/index.ts';
import type { Engine, ImageArchives, ImageLayers, ImageLookup } from '../../engine/index.ts';
import type { NodeTaskLogs } from '../../engine/task-logs/index.ts';
import type { NetworkId, TaskId } from '../../model/index.ts';
import type { AttachableNetwork, AttachedContainer } from '../../rpc/index.ts';
import type { VolumeEngine } from '../../volumes/index.ts';
import type { SocketUsers } from './api-socket/socket-users.ts';

/** A container engine, together with everything that the rest of the daemon needs from it. */
export interface NodeEngine {
  readonly engine: Engine;
  readonly archives: ImageArchives;
  readonly imageLookup: ImageLookup;
  /** Undefined for a simulated engine, whose images have no layers. */
  readonly layers?: ImageLayers;
  /** Rejects unless the registry accepts an Engine API `AuthConfig`. Undefined for a simulated engine. */
  readonly verifyLogin?: (authConfig: object, signal: AbortSignal) => Promise<void>;
  /** Undefined for an engine that stores nothing on disk. */
  readonly storage?: ImageStorage;
  /** The engine's container and image API endpoints. */
  readonly apiBackend: EngineBackend;
  /** The engine's data for `docker info` and `docker version`. */
  readonly info: Pick<EngineInfoPort, 'info' | 'watchEvents'>;
  readonly components: ReadonlyArray<{ readonly Name: string; readonly Version: string }>;
  /** Undefined for a Docker Engine, which ships logs itself. */
  readonly logCounters?: LogShippingCounters;
  /** Undefined for a simulated engine. */
  readonly taskLogs?: NodeTaskLogs;
  /** Undefined for a simulated engine. */
  readonly volumes?: VolumeEngine;
  readonly network: AgentNetwork;
  /** Rejects if the programs that run containers do not work. Undefined if they are behind the engine's API. */
  readonly checkRuntime?: (timeoutMs: number) => Promise<void>;
  /** Sets the client that attaches standalone containers to swarm networks, or `undefined` outside a swarm. */
  readonly useAttachments?: (port: AttachmentPort | undefined) => void;
  /** Called when the daemon starts outside a swarm, so that the engine removes any leftover networks. */
  readonly onNoSwarm?: () => void;
  close(): Promise<void>;
}

/** Where an engine stores its data, and how to remove images from it. */
export interface ImageStorage {
  /** The directories that hold the engine's images, containers and volumes. */
  readonly directories: readonly string[];
  tagsOf(id: string, signal: AbortSignal): Promise<readonly string[]>;
  /** Removes a tag or an image, like `docker rmi` without `--force`. Rejects if a container uses the image. */
  removeImage(reference: string, signal: AbortSignal): Promise<void>;
  listImages(
    signal: AbortSignal,
  ): Promise<ReadonlyArray<{ readonly Id: string; readonly RepoTags?: readonly string[] | null }>>;
  /** Like `removeImage`, but also removes the intermediate images that Docker's classic builder has made for it. */
  removeBuiltImage(reference: string, signal: AbortSignal): Promise<void>;
  /** Undefined for a Docker Engine, which manages its own build cache. */
  readonly builder?: {
    /** Whether a build is running. */
    readonly isBusy: boolean;
    /** Deletes all of the cache that no running step has mounted, and returns whether there was any. */
    evictCache(): Promise<boolean>;
  };
}

/** An engine that runs containers on this host, where they can mount the API socket. */
export interface HostEngine extends NodeEngine {
  readonly socketUsers: SocketUsers;
  readonly volumes: VolumeEngine;
}

/** Sends network attachment requests to the cluster on behalf of standalone containers. */
export interface AttachmentPort {
  /** Finds a network by name or ID, or returns `undefined`. Rejects if the network is not attachable. */
  find(name: string, buildOf?: string): Promise<AttachableNetwork | undefined>;
  /** Resolves with the container's addresses once they are allocated. */
  attach(request: {
    readonly network: NetworkId;
    readonly addresses: readonly string[];
    readonly buildOf?: string | undefined;
  }): Promise<{ readonly taskId: TaskId; readonly addresses: readonly string[] }>;
  /** Reports the container's ID and names once it has been created. */
  describe(container: AttachedContainer): Promise<void>;
  detach(taskId: TaskId): Promise<void>;
}
