/**
 * Decides how services, networks, secrets and configs are created, updated and removed. API handlers and control loops
 * call the same functions, so a spec gets the same checks on every path.
 *
 * Each function validates its input against a view, and returns a transaction or throws an error for the user. It does
 * not authorize the write, because a loop has no caller. The proposer enforces the feature level.
 */

export { markClaims } from './claims.ts';
export { type ServiceRequest, serviceCreation, serviceRollback, serviceUpdate } from './docker-requests.ts';
export {
  acceptSwarmNetwork,
  checkSubnetsAndVxlanIdsFree,
  findNetworkExact,
  ingressNetwork,
  isNetworkUsed,
  networkCreation,
  unusedNetworkRemoval,
} from './network.ts';
export { payloadCreation, payloadRemoval, payloadUpdate } from './payload.ts';
export { portClaims } from './port-owners.ts';
export { checkPreviewExists, isTimeZoneMount } from './preview-isolation.ts';
export { admittedCreation, admittedImageUpdate, admittedUpdate, serviceRemoval } from './service.ts';
export { lastPinOfTag, needsResolution } from './service-image.ts';
export type { NetworkLookup } from './service-networks.ts';
export { canRestart, serviceRestart } from './service-restart.ts';
export { withUserNamespace } from './user-namespace.ts';
