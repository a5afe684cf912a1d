/**
 * The HTTP API of a node.
 * - `http/` has the server and the request pipeline. `routes.ts` is the route table.
 * - `docker/` is the Docker Engine API, versions 1.24 to 1.51. `swarm/` handles the cluster endpoints, `engine/` (embedded
 *   engine) and `proxy/` (Docker Engine) handle the engine endpoints, and `remote/` forwards requests to a task's node.
 * - `v1/` is Ruche's own API, with one folder for each resource. Its schemas are in the package `contract`.
 * - `access/` identifies callers and checks their permissions. `audit/` records what they do.
 * - `lookup/` finds the object that a request names, and `manager/` reads and writes the cluster's state for a handler.
 * - `dashboard/` serves the files of the web dashboard and the WebSocket of its terminal.
 * - Every body, queue and wait is bounded. Unsupported Docker features fail with 501 and are never ignored.
 */

export { CERTIFICATE_MS, SESSION_COOKIE, SESSION_KEY_HEADER } from './access/identity.ts';
export { uploadRejection } from './access/image-rules.ts';
export { createApi } from './api.ts';
export { type DashboardBuild, dashboardFile } from './dashboard/files.ts';
export { type AddressRequest, DEFAULT_LISTEN_ADDR, resolveAddresses } from './docker/swarm/cluster/addresses.ts';
export type { EngineBackend } from './engine-routes.ts';
export { apiError } from './errors.ts';
export type { TunnelCaller } from './http/exchange.ts';
export { type ApiListener, checkListener, secureListener, socketGroupId } from './http/listeners.ts';
export { engineVersion, serverVersion } from './http/path.ts';
export { statusByKind } from './http/pipeline.ts';
export { RequestQueue } from './http/request-queue.ts';
export type {
  AcmePort,
  ApiEvent,
  ApiPorts,
  BackupPort,
  ClusterRestorePort,
  ContainersPort,
  EngineInfo,
  EngineInfoPort,
  HostPort,
  ImagesPort,
  LogsPort,
  ManagerPort,
  NodeAddresses,
  ResolvedInit,
  ResolvedJoin,
  SwarmControl,
  SwarmMembership,
  TunnelsPort,
} from './ports.ts';
export { cloneHandlers } from './v1/clones/routes.ts';
export { dnsChallengeMethod } from './v1/ingress/dns-challenge.ts';
export { stackOperationHandlers } from './v1/operations/routes.ts';
export { rotationHandlers } from './v1/rotation/routes.ts';
export { examinationMethod } from './v1/stacks/examination.ts';
export { stackHandlers } from './v1/stacks/routes.ts';
export { readFindings } from './v1/status/routes.ts';
export { describeLocalSnapshot } from './v1/volumes/local-snapshots.ts';
export { volumeHandlers } from './v1/volumes/routes.ts';
export { predictWithStandbys } from './v1/what-if/standbys.ts';
export type { VolumesPort } from './volumes-port.ts';
