/**
 * The Docker Engine API, versions 1.24 to 1.51, as Swarm mode serves it.
 * - `http/` has the server and the request pipeline. `routes.ts` is the route table.
 * - `swarm/` handles the cluster endpoints. `engine/` (embedded engine) and `proxy/` (Docker Engine) handle the engine
 *   endpoints. `remote/` forwards the requests for a task's container to its node.
 * - `access/` has the HTTPS endpoint, its users and their permissions. `audit/` records what they do.
 * - `v1/` is Ruche's own API, under `/ruche/v1`. `stacks/` is the part that deploys stacks, and `volumes/` backs up, restores and moves data.
 * - `notifications/` manages the destinations of notifications, and finds what to report to them.
 * - `history/` keeps the failures, deployments and node changes of the cluster on each manager's disk.
 * - `dashboard/` serves the files of the web dashboard and the WebSocket of its terminal.
 * - Every body, queue and wait is bounded. Unsupported Docker features fail with 501 and are never ignored.
 */

export { CERTIFICATE_MS, SESSION_COOKIE, SESSION_KEY_HEADER } from './access/identity.ts';
export { uploadRejection } from './access/image-rules.ts';
export { createApi } from './api.ts';
export { AuditLog } from './audit/log.ts';
export { type DashboardBuild, dashboardFile } from './dashboard/files.ts';
export { type AddressRequest, DEFAULT_LISTEN_ADDR, resolveAddresses } from './docker/swarm/cluster/addresses.ts';
export type { EngineBackend } from './engine-routes.ts';
export { apiError } from './errors.ts';
export { type ApiListener, checkListener, secureListener, socketGroupId } from './http/listeners.ts';
export { engineVersion } from './http/path.ts';
export { statusByKind } from './http/pipeline.ts';
export { RequestQueue } from './http/request-queue.ts';
export type {
  ApiEvent,
  ApiPorts,
  BackupPort,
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
  TunnelCaller,
  TunnelsPort,
} from './ports.ts';
export { readFindings } from './v1/notifications/findings.ts';
export type { RotationResult } from './v1/rotation/routes.ts';
export type { RunRequestBody, RunStatus } from './v1/runs/routes.ts';
export { summarizeService } from './v1/summaries.ts';
export { backupStatuses } from './v1/volumes/status.ts';
export type { VolumesPort } from './volumes-port.ts';
