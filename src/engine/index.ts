/**
 * Container engines. `port/` defines the engine interface. `docker/`, `embedded/` and `test/support/engine/simulated/`
 * implement it, and the contract suite in `test/support/engine/contract/` runs against all of them.
 *
 * - Containers, their exit codes and their logs survive any stop, crash or upgrade of Ruche.
 * - Engine adapters do not depend on services, the store or each other.
 */

export { embeddedError } from './embedded/errors.ts';
export { imageError } from './embedded/images/errors.ts';
export { engineError } from './errors.ts';
export { type ImageArchives, type PeerFetchResult, parseImageId } from './interface/archives.ts';
export type {
  ContainerCreate,
  ContainerEvent,
  ContainerHealth,
  ContainerInspect,
  ContainerLogOptions,
  ContainerLogRecord,
  ContainerState,
  HostConfig,
} from './interface/container.ts';
export type {
  ContainerEndpoint,
  CreateOptions,
  Engine,
  EngineImage,
  JoinedNetwork,
  PullOptions,
  PullProgress,
} from './interface/engine.ts';
export type {
  ExecCreate,
  ExecEngine,
  ExecId,
  ExecInspect,
  ExecStream,
  OutputFrame,
  ProcessStream,
} from './interface/exec.ts';
export type {
  AttachOptions,
  ContainerFilters,
  ContainerListOptions,
  EngineMessage,
  LocalEngine,
  PathStat,
  UnpackOptions,
  WaitCondition,
} from './interface/local.ts';
export type { EngineFilters, LocalVolume, LocalVolumes, VolumeCreate, VolumeMessage } from './interface/volumes.ts';
