/** The HTTP ingress: who owns a host name, which ports the proxy needs, and the certificates that it serves. */

export { type AccountKey, acmeAccountUpdate } from './acme-account.ts';
export { type AcmeOrder, type CertificateIssuer, canPassChallenges, certificateJobs } from './certificate-jobs.ts';
export {
  certificateWarnings,
  checkAcmeWildcards,
  checkZoneUnused,
  type DesiredCertificate,
  describeOverruled,
  desiredCertificate,
  findRouteSecret,
  routeSecretPreconditions,
} from './certificate-sources.ts';
export { certificateRenewal } from './certificate-writes.ts';
export { currentOperationOf, finishLimits, isLastOfVersion } from './finishing.ts';
export { checkAuthServices, findAuthService } from './forward-auth.ts';
export {
  checkPassthroughOfHosts,
  displacedPreviewServices,
  displacementWarnings,
  findHostConflict,
  hostPreconditions,
} from './hosts.ts';
export {
  checkProxyPortsFree,
  disabledIngressWarnings,
  findProxyPortConflict,
  proxyPortPreconditions,
  routeWarnings,
} from './proxy-checks.ts';
export type { RenewalQuery, RenewalWindow } from './renewal-information-job.ts';
export { failureReports, workingTasks } from './task-routes.ts';
export { isLastingGuard, type RouteOwners, routeHolder, routeOwners, startTransfer, withTransfer } from './transfer.ts';
