/**
 * Implements the engine interface with the Docker Engine API, version 1.40 or newer, over a Unix socket or TCP.
 *
 * - The client negotiates the newest API version that both sides support. An unsupported field is rejected by name,
 *   never dropped.
 * - Error messages from the engine reach users unchanged. An engine that is already in swarm mode is rejected.
 * - All requests go through `connection.ts`. The API proxy uses it too, with its own connection pool.
 */
export { parseEngineAddress } from './address.ts';
export { type ApiVersions, formatApiVersion } from './api-version.ts';
export { withBindSources } from './bind-sources.ts';
export { EngineConnection, encodePathSegment, type RawRequest, readText } from './connection.ts';
export { timeoutError } from './connection-errors.ts';
export { type Deadlines, DockerEngine } from './engine.ts';
export { parseExact } from './exact-json.ts';
export {
  containerCreateFields,
  type FieldRule,
  findKey,
  getField,
  isZero,
  rejectUnsupportedFields,
} from './field-versions.ts';
export { defaultLivenessOptions, type LivenessOptions, withLivenessCheck } from './liveness.ts';
export { MountGuard } from './mount-guard.ts';
export {
  type EngineEndpoint,
  type EngineLink,
  type EngineSubnet,
  NETWORK_OPTION,
  type NetworkDriver,
} from './networks/driver.ts';
export { DriverPlugin } from './networks/plugin.ts';
export { jsonLines } from './streams.ts';
