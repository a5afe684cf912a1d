/** The HTTP ingress: who owns a host name, which ports the proxy needs, and the certificates that it serves. */
export { type CertificateSigner, certificateJobs } from './certificate-jobs.ts';
export { findHostConflict, hostPreconditions } from './hosts.ts';
export { checkProxyPortsFree, checkPublishedPorts, routeWarnings } from './proxy-checks.ts';
