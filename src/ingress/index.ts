/**
 * The HTTP proxy of an ingress node. See docs/design/ingress.md.
 * - `IngressProxy` is the entry point. It follows the node's endpoint records and certificates.
 * - `plan.ts` and `configuration.ts` do no I/O. They turn the records into HAProxy's configuration.
 * - `route-selection.ts` leaves out the routes that HAProxy rejects, or that take too long to load.
 * - `haproxy.ts` starts, reloads and stops HAProxy. `servers.ts` and `certificates.ts` change it while it runs.
 * - `waiting-requests.ts` and `repeated-assets.ts` hide a release from visitors.
 * - `access-log.ts` reads the requests that HAProxy has served.
 * - `failover/` keeps the health URL up to date, and runs keepalived for the floating address.
 * - `zone/` runs gdnsd on the name servers of the DNS zone, and checks the delegation.
 */

export { createAccountKey, type PublishChallenge } from './acme/acme.ts';
export { certificateIssuer } from './acme/issuer.ts';
export { checkDnsProvider } from './acme/lego.ts';
export { Failover } from './failover/failover.ts';
export { proxyDirectory, stopHaproxy } from './haproxy.ts';
export { IngressProxy } from './proxy.ts';
export type { ServiceTraffic } from './traffic.ts';
