// The leader jobs that maintain the `certificate` table. Each source of certificates has one job, which handles the host
// names for which `desiredCertificate` returns that source. The dispatcher sends the table to the ingress nodes.
import type { Instant } from '../../../base/index.ts';
import {
  ACME_ACCOUNT_ID,
  type CertificateSource,
  certificateFailureId,
  certificateId,
  claimedRoutes,
  clockOffsetMs,
  type DnsProvider,
  dnsZoneOf,
  type ExternalAccount,
  equalCanonical,
  hostClaims,
  INGRESS_CA_ID,
  isIngressNode,
  isRehearsal,
  labelValue,
  leavesChallengesToService,
  type Node,
  type NodeId,
  parseInstant,
  proxySettings,
  routesOfHost,
  type Service,
  secretNameOf,
  servedRoutes,
  zoneReportOf,
} from '../../../model/index.ts';
import type { Changed, View } from '../../../store/index.ts';
import type { LeaderJob } from '../../runtime/leader-job.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { type AccountKey, acmeAccountUpdate } from './acme-account.ts';
import { challengeZone, desiredCertificate, findRouteSecret } from './certificate-sources.ts';
import { type KeyedCertificate, removal, storeCertificate, storeFailure } from './certificate-writes.ts';
import { type FetchRenewalWindow, renewalInformationJob } from './renewal-information-job.ts';

const DAY_MS = 24 * 3_600_000;
const INTERNAL_VALIDITY_MS = 90 * DAY_MS;

/** A certificate is renewed after this share of its validity, as Let's Encrypt recommends. */
const RENEWAL_SHARE = 2 / 3;

/** Users should replace a certificate from a secret this long before it expires, or in its last third. */
const SECRET_WARNING_MS = 14 * DAY_MS;

/** How long orders wait for all proxies after the ingress was enabled or its settings were changed. */
const PROXY_START_MS = 60_000;

/** A proxy has loaded a changed route after this time, because it reloads at most once a second. */
const PROXY_RELOAD_MS = 3_000;

/** `expiresAt` is a wall-clock time. */
export type IssuedCertificate = KeyedCertificate & { readonly expiresAt: Instant };

export interface AcmeOrder {
  readonly host: string;
  readonly directoryUrl: string;
  /** The private key in PEM format. */
  readonly accountKey: string;
  readonly email?: string;
  /** The root certificates of the ACME server in PEM format, if they are not public. */
  readonly trustedRoots?: string;
  readonly externalAccount?: ExternalAccount;
  /** Validates wildcards, and the names that fail the HTTP-01 challenge. */
  readonly dnsProvider?: DnsProvider;
  /** The cluster's own zone, if it validates this wildcard. */
  readonly zone?: { readonly name: string; readonly servers: readonly NodeId[] };
}

/** The cryptography and the I/O of the jobs. The messages of its errors are shown to users. */
export interface CertificateIssuer {
  createCa(): Promise<KeyedCertificate>;
  /** Creates a key and a server certificate of the internal CA. */
  issue(ca: KeyedCertificate, host: string, validityMs: number): Promise<IssuedCertificate>;
  createAccountKey(): Promise<AccountKey>;
  /** Creates a key and orders a certificate. An error can have the property `retryAfterMs`, if the CA requests a pause. */
  order(order: AcmeOrder, signal: AbortSignal): Promise<IssuedCertificate>;
  readonly renewalWindow: FetchRenewalWindow;
  /** Parses the base64 data of a secret, and rejects unless it has a valid certificate for the host name and its key. */
  readSecret(data: string, host: string): Promise<IssuedCertificate>;
}

export function certificateJobs(issuer: CertificateIssuer): readonly LeaderJob[] {
  return [
    internalCaJob(issuer),
    acmeAccountJob(issuer),
    internalCertificateJob(issuer),
    acmeCertificateJob(issuer),
    renewalInformationJob(issuer.renewalWindow, hostKeys),
    secretCertificateJob(issuer),
    unusedCertificateJob,
    unusedFailureJob('unused-acme-failure', (host) => certificateFailureId(host, 'acme')),
    unusedFailureJob('unused-certificate-failure', (host) => certificateFailureId(host, 'internal')),
  ];
}

/** The limits of work that does not leave the leader's process. */
const localWork = { timeoutMs: 30_000, backoff: { initialMs: 1_000, maxMs: 60_000 }, concurrency: 4 };

const isEnabled = (view: View) => proxySettings(view.cluster()?.Spec) !== undefined;

/** The schedule of a job that creates one object when the ingress is first enabled. */
function onceEnabled(
  table: 'ingressCa' | 'acmeAccount',
  id: string,
): Omit<LeaderJob<true>, 'name' | 'perform' | 'record'> {
  return {
    ...localWork,
    keys: () => [id],
    changedKeys: ({ changes }) => (changes.some((changed) => changed.table === 'cluster') ? [id] : []),
    input: (view) => (isEnabled(view) ? true : undefined),
    dueAt: (view) => (view.get(table, id) === undefined ? 0 : undefined),
  };
}

function internalCaJob(issuer: CertificateIssuer): LeaderJob<true, KeyedCertificate> {
  return {
    name: 'ingress-ca',
    ...onceEnabled('ingressCa', INGRESS_CA_ID),
    perform: () => issuer.createCa(),
    record: (view, ID, outcome, { now }) => {
      if (outcome.kind === 'failed' || view.get('ingressCa', ID) !== undefined) return undefined;
      const { certificate: Certificate, privateKey: Key } = outcome.result;
      const object = { ID, ...initialMeta(view, now), Spec: { Certificate }, Internal: { Revision: 0, Key } };
      return {
        preconditions: [{ kind: 'absent', table: 'ingressCa', id: ID }],
        changes: [{ kind: 'put', table: 'ingressCa', object, newVersion: true }],
      };
    },
  };
}

/** Creates only the key. No CA is contacted until a route needs a certificate. */
function acmeAccountJob(issuer: CertificateIssuer): LeaderJob<true, AccountKey> {
  return {
    name: 'acme-account',
    ...onceEnabled('acmeAccount', ACME_ACCOUNT_ID),
    perform: () => issuer.createAccountKey(),
    record: (view, ID, outcome, { now }) => {
      if (outcome.kind === 'failed' || view.get('acmeAccount', ID) !== undefined) return undefined;
      return acmeAccountUpdate(view, outcome.result, {}, now);
    },
  };
}

/** Yields the host names that have a route, a certificate or a failure. */
function* allHosts(view: View): Iterable<string> {
  for (const { Spec } of view.list('service')) for (const { host } of hostClaims(Spec)) yield host;
  for (const { Spec } of view.list('certificate')) yield Spec.Host;
  for (const { Spec } of view.list('certificateFailure')) yield Spec.Host;
}

function affectedHosts(changed: Changed, view: View): Iterable<string> {
  const hostsOf = (services: Iterable<Service | undefined>) =>
    [...services]
      .flatMap((service) => (service === undefined ? [] : claimedRoutes(service)))
      .flatMap(({ Hosts }) => Hosts);
  switch (changed.table) {
    case 'ingressCa':
    case 'acmeAccount':
      return allHosts(view);
    case 'cluster':
      return equalCanonical(changed.before?.Spec.Labels, changed.after?.Spec.Labels) ? [] : allHosts(view);
    case 'certificate':
    case 'certificateFailure':
      return [(changed.after ?? changed.before)?.Spec.Host ?? ''];
    case 'secret':
      return hostsOf(view.find('service', 'routeSecret', (changed.after ?? changed.before)?.Spec.Name ?? ''));
    case 'service': {
      const { before, after } = changed;
      const hasSameRoutes =
        before?.Spec === after?.Spec && before?.Internal.RouteTransfer === after?.Internal.RouteTransfer;
      return hasSameRoutes ? [] : hostsOf([before, after]);
    }
    default:
      return [];
  }
}

/** The keys of a job that works on host names. */
const hostKeys: Pick<LeaderJob, 'keys' | 'changedKeys'> = {
  keys: allHosts,
  *changedKeys({ changes }, view) {
    for (const changed of changes) yield* affectedHosts(changed, view);
  },
};

/** Returns the store time at which a host name needs a new certificate and its backoff has ended. */
function nextAttemptAt(view: View, host: string): Instant {
  const { current, failure } = desiredCertificate(view, host) ?? {};
  if (current === undefined && failure === undefined) return 0;
  return Math.max(current?.RenewAt ?? 0, failure?.RetryAt ?? 0) - clockOffsetMs(view);
}

/** Stores a certificate or a failure. The runner calls it only while the host name still has the source of the attempt. */
const recordAttempt: LeaderJob<unknown, IssuedCertificate>['record'] = (view, Host, outcome, { now }) => {
  const { source: Source, origin: Origin } = desiredCertificate(view, Host) ?? {};
  if (Source === undefined || Origin === undefined) return undefined;
  if (outcome.kind === 'failed') return storeFailure(view, { Host, Source, Origin }, outcome.error, now);
  const ExpiresAt = outcome.result.expiresAt;
  const wallNow = now + clockOffsetMs(view);
  const renewalAt = wallNow + Math.round((ExpiresAt - wallNow) * RENEWAL_SHARE);
  const RenewAt = secretNameOf(Source) === undefined ? renewalAt : Math.max(renewalAt, ExpiresAt - SECRET_WARNING_MS);
  return storeCertificate(view, { Host, Source, Origin, ExpiresAt, RenewAt }, outcome.result, now);
};

function internalCertificateJob(
  issuer: CertificateIssuer,
): LeaderJob<{ host: string; ca: KeyedCertificate }, IssuedCertificate> {
  return {
    name: 'internal-certificate',
    ...localWork,
    ...hostKeys,
    input: (view, host) => {
      const ca = view.get('ingressCa', INGRESS_CA_ID);
      if (ca === undefined || desiredCertificate(view, host)?.source !== 'internal') return undefined;
      return { host, ca: { certificate: ca.Spec.Certificate, privateKey: ca.Internal.Key } };
    },
    dueAt: nextAttemptAt,
    perform: ({ host, ca }) => issuer.issue(ca, host, INTERNAL_VALIDITY_MS),
    record: recordAttempt,
  };
}

function acmeCertificateJob(issuer: CertificateIssuer): LeaderJob<AcmeOrder, IssuedCertificate> {
  return {
    name: 'acme-certificate',
    // Some DNS providers take a quarter of an hour to publish a record. The issuer gives up much earlier on the CA itself.
    timeoutMs: 20 * 60_000,
    // The stored failure has the real backoff.
    backoff: { initialMs: 2_000, maxMs: 10_000 },
    // The first order registers the account, which must happen only once.
    concurrency: 1,
    keys: allHosts,
    *changedKeys(commit, view) {
      const changesProxy = (changed: Changed) =>
        changed.table === 'node' &&
        (proxyPhase(view, changed.before) !== proxyPhase(view, changed.after) ||
          servesDelegatedZone(view, changed.before) !== servesDelegatedZone(view, changed.after));
      yield* commit.changes.some(changesProxy) ? allHosts(view) : hostKeys.changedKeys(commit, view);
    },
    input: (view, host) => {
      const spec = view.cluster()?.Spec ?? {};
      const account = view.get('acmeAccount', ACME_ACCOUNT_ID);
      if (!isEnabled(view) || account === undefined || desiredCertificate(view, host)?.source !== 'acme')
        return undefined;
      if (isRehearsal(view)) return undefined;
      const email = labelValue(spec, 'ruche.ingress.acme-email');
      const trustedRoots = labelValue(spec, 'ruche.ingress.acme-ca');
      const { Key: accountKey, DNSProvider: dnsProvider, ExternalAccount: externalAccount } = account.Internal;
      const zone = challengeZone(view, host);
      return {
        host,
        directoryUrl: labelValue(spec, 'ruche.ingress.acme-directory'),
        accountKey,
        ...(dnsProvider && { dnsProvider }),
        ...(zone !== undefined && { zone: { name: zone, servers: nameServers(view) } }),
        ...(externalAccount && { externalAccount }),
        ...(email !== undefined && { email }),
        ...(trustedRoots !== undefined && { trustedRoots }),
      };
    },
    dueAt: (view, host) => {
      if (awaitsDelegation(view, host)) return undefined;
      const [readyAt, answeredAt] = [proxiesReadyAt(view), challengesAnsweredAt(view, host)];
      if (readyAt === undefined || answeredAt === undefined) return undefined;
      return Math.max(readyAt, answeredAt, nextAttemptAt(view, host));
    },
    perform: (order, signal) => issuer.order(order, signal),
    record: recordAttempt,
  };
}

/**
 * Returns from when the proxies respond to the challenges of a host name, or `undefined` while its routes get them. An earlier
 * order would fail, and its backoff would delay the certificate by a minute.
 */
function challengesAnsweredAt(view: View, host: string): Instant | undefined {
  const services = [...view.find('service', 'host', host)];
  const served = services.flatMap(servedRoutes).filter(({ Hosts }) => Hosts.includes(host));
  if (leavesChallengesToService(served)) return undefined;
  const switched = services.filter(({ PreviousSpec }) =>
    leavesChallengesToService(routesOfHost(PreviousSpec?.Labels, host)),
  );
  return Math.max(
    0,
    ...switched.map(({ UpdatedAt }) => (parseInstant(UpdatedAt) ?? 0) - clockOffsetMs(view) + PROXY_RELOAD_MS),
  );
}

/** Returns `undefined` for a node that is down, is no ingress node, or has reported that its proxy cannot start. */
function proxyPhase(view: View, node: Node | undefined): 'running' | 'starting' | undefined {
  if (node?.Status.State !== 'ready' || !isIngressNode(view.cluster()?.Spec, node)) return undefined;
  const report = node.Description?.Internal?.Proxy;
  if (report !== undefined && report.Ports.length > 0) return 'running';
  return report?.Problem === undefined ? 'starting' : undefined;
}

function nameServers(view: View): readonly NodeId[] {
  const nodes = dnsZoneOf(view.cluster()?.Spec, view.list('node'))?.Nodes ?? [];
  return nodes.filter(({ IsNameServer }) => IsNameServer).map(({ ID }) => ID);
}

/** A delegation that is unknown counts, because the node may simply have no resolver. */
function servesDelegatedZone(view: View, node: Node | undefined): boolean {
  const report = zoneReportOf(node, proxySettings(view.cluster()?.Spec)?.ZoneName ?? '');
  return report?.IsServing === true && report.Delegation?.length !== 0;
}

/**
 * Whether the first order for a wildcard would fail, because the zone is new. The backoff would then delay the certificate
 * long after the delegation. A renewal never waits, because a node can see another parent zone than the CA does.
 */
function awaitsDelegation(view: View, host: string): boolean {
  if (challengeZone(view, host) === undefined || desiredCertificate(view, host)?.current !== undefined) return false;
  return !nameServers(view).some((id) => servesDelegatedZone(view, view.get('node', id)));
}

/** Whether any proxy can respond to an ACME challenge. */
export function canPassChallenges(view: View): boolean {
  return proxiesReadyAt(view) !== undefined;
}

/**
 * Returns the store time from which orders may start, or `undefined` while no proxy runs. The CA may connect to any ingress
 * node, so orders wait for those that are starting. The wait is limited, because one of them may never start.
 */
function proxiesReadyAt(view: View): Instant | undefined {
  const phases = new Set(Array.from(view.list('node'), (node) => proxyPhase(view, node)));
  const cluster = view.cluster();
  if (cluster === undefined || !phases.has('running')) return undefined;
  if (!phases.has('starting')) return 0;
  return (parseInstant(cluster.UpdatedAt) ?? 0) - clockOffsetMs(view) + PROXY_START_MS;
}

function secretCertificateJob(
  issuer: CertificateIssuer,
): LeaderJob<{ host: string; secretId: string; data: string }, IssuedCertificate> {
  return {
    name: 'secret-certificate',
    ...localWork,
    ...hostKeys,
    input: (view, host) => {
      const name = secretNameOf(desiredCertificate(view, host)?.source ?? '');
      const secret = name === undefined ? undefined : findRouteSecret(view, name);
      return secret && { host, secretId: secret.ID, data: secret.Internal.Data ?? '' };
    },
    // The data of a secret never changes. A failure is retried, because the certificate may not be valid yet.
    dueAt: (view, host) => (desiredCertificate(view, host)?.current ? undefined : nextAttemptAt(view, host)),
    perform: ({ host, data }) => issuer.readSecret(data, host),
    record: recordAttempt,
  };
}

/**
 * The part of a job that removes an object that the routes of its host name no longer need.
 *
 * @param isNeeded Whether a host name with TLS from this source still needs the object.
 */
function removalOfUnused(
  table: 'certificate' | 'certificateFailure',
  idOf: (host: string) => string,
  isNeeded: (host: string, source: CertificateSource) => boolean,
): Omit<LeaderJob<true, void>, 'name' | 'dueAt'> {
  return {
    ...localWork,
    ...hostKeys,
    input: (view, host) => {
      if (view.get(table, idOf(host)) === undefined) return undefined;
      const source = desiredCertificate(view, host)?.source;
      return source !== undefined && isNeeded(host, source) ? undefined : true;
    },
    perform: () => Promise.resolve(),
    record: (view, host) => removal(view, table, idOf(host)),
  };
}

/** CAs limit duplicate orders, so an ACME certificate stays until its renewal, in case its stack is deployed again. */
const unusedCertificateJob: LeaderJob<true, void> = {
  name: 'unused-certificate',
  ...removalOfUnused('certificate', certificateId, () => true),
  dueAt: (view, host) => {
    const stored = view.get('certificate', certificateId(host))?.Spec;
    return stored?.Source === 'acme' ? stored.RenewAt - clockOffsetMs(view) : 0;
  },
};

/** A failure stays until its backoff ends, so that removing a route or changing its source does not shorten the backoff. */
function unusedFailureJob(name: string, idOf: (host: string) => string): LeaderJob<true, void> {
  return {
    name,
    ...removalOfUnused('certificateFailure', idOf, (host, source) => certificateFailureId(host, source) === idOf(host)),
    dueAt: (view, host) => (view.get('certificateFailure', idOf(host))?.Spec.RetryAt ?? 0) - clockOffsetMs(view),
  };
}
