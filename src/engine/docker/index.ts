/**
 * The Engine port over a Docker Engine's API: any engine from API 1.40 up, on a unix socket or TCP.
 * - The version is negotiated: the newest that both know. A field that it lacks is refused by name, never dropped.
 * - The engine's own texts reach people unchanged. An engine that is in swarm mode itself is refused.
 * - `connection.ts` makes every request; what the API hands over to the engine goes through it too, on a connection of its own.
 */
export { addressText, type EngineAddress, type EngineTls, parseEngineAddress } from './address.ts';
export { type ApiVersions, MIN_ENGINE_MINOR, OWN_API_MINOR, versionText } from './api-version.ts';
export {
  type EngineCall,
  EngineConnection,
  type EngineStream,
  MAX_DOCUMENT_BYTES,
  MAX_REQUESTS_IN_FLIGHT,
  pathPart,
  type RawRequest,
  readWhole,
} from './connection.ts';
export { hangOf } from './connection-errors.ts';
export { type Deadlines, DockerEngine, defaultDeadlines } from './engine.ts';
export { parseExact } from './exact-json.ts';
export {
  containerCreateFields,
  type FieldRule,
  isZero,
  memberKey,
  memberOf,
  refuseNewerFields,
} from './field-versions.ts';
export { defaultProbing, type Probing, whileAlive } from './liveness.ts';
export {
  type EngineEndpoint,
  type EngineLink,
  type EngineSubnet,
  NETWORK_OPTION,
  type NetworkDriver,
} from './networks/driver.ts';
export { DriverPlugin } from './networks/plugin.ts';
export { jsonLines } from './streams.ts';
