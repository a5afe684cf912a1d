/**
 * Container engines. `interface/` defines what an engine must do. `docker/`, `embedded/` and the simulated engine in
 * `test/support/engine/` implement it, and the contract suite in that folder runs against all of them.
 *
 * - Containers, their exit codes and their logs survive any stop, crash or upgrade of Ruche.
 * - Engine adapters do not depend on services, the store or each other.
 */

export { BUILD_CPU_SHARES, type BuildLimits, stepMemoryBytes } from './build-limits.ts';
export { localNetworkId } from './embedded/containers/networks.ts';
export { embeddedError } from './embedded/errors.ts';
export { readFiniteCeilings } from './embedded/host/limit-ceilings.ts';
export { resolveUser } from './embedded/spec/user.ts';
export { volumeError } from './embedded/volumes/errors.ts';
export { engineError } from './errors.ts';
export { accessLogId } from './interface/access-log-id.ts';
export {
  type ImageArchives,
  type ImageLayers,
  type OnCopyProgress,
  type PeerFetchResult,
  parseImageId,
} from './interface/archives.ts';
export type {
  ContainerCreate,
  ContainerEvent,
  ContainerInspect,
  ContainerLogBatch,
  ContainerLogOptions,
  ContainerLogRecord,
  HostConfig,
} from './interface/container.ts';
export type {
  CreateOptions,
  Engine,
  EngineImage,
  EngineVolume,
  OciHooks,
  PullOptions,
  ResolveBindSource,
} from './interface/engine.ts';
export type { ExecCreate, ExecId, ExecStream, OutputFrame, ProcessStream } from './interface/exec.ts';
export { type ImageLookup, type TaggedImage, toTaggedImage } from './interface/image-lookup.ts';
export type { CommitRequest, ContainerListOptions, LocalEngine, PathStat } from './interface/local.ts';
export type {
  ContainerEndpoint,
  ContainerNetworking,
  EndpointRequest,
  JoinedNetwork,
  Sandbox,
  SandboxEndpoint,
  SandboxRequest,
} from './interface/networking.ts';
export {
  type LogLoss,
  type LogScan,
  MAX_TAIL_CHARACTERS,
  type ScanMessage,
  type ScannedLine,
  type TaskLog,
  type TaskLogList,
  type TaskLogs,
} from './interface/task-logs.ts';
export type { LocalVolume, LocalVolumes } from './interface/volumes.ts';
export { SUBPATHS_SUFFIX } from './mount-targets/resolve.ts';
