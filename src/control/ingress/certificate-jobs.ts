// The leader jobs that maintain the `certificate` table. Each source of certificates has one job, which handles the host
// names for which `certificateSourceOf` returns that source. The dispatcher sends the table to the ingress nodes.
import type { Instant } from '../../base/index.ts';
import {
  type CertificateSource,
  certificateId,
  clockOffsetMs,
  type HostCertificate,
  hostClaims,
  httpRoutes,
  INGRESS_CA_ID,
  proxySettings,
} from '../../model/index.ts';
import type { Commit, Transaction, View } from '../../store/index.ts';
import type { LeaderJob } from '../runtime/leader-job.ts';
import { unchanged } from '../runtime/writes.ts';
import { initialMeta } from '../writes/write.ts';

const DAY_MS = 24 * 3_600_000;
const INTERNAL_VALIDITY_MS = 90 * DAY_MS;
const INTERNAL_RENEWAL_MARGIN_MS = 30 * DAY_MS;

/** A certificate, followed by any intermediates, and its private key. Both are in PEM format. */
interface KeyedCertificate {
  readonly certificate: string;
  readonly privateKey: string;
}

/** The cryptography of the internal CA. */
export interface CertificateSigner {
  createCa(): Promise<KeyedCertificate>;
  /** Creates a key and a server certificate. `expiresAt` is a wall-clock time. */
  issue(
    ca: KeyedCertificate,
    host: string,
    validityMs: number,
  ): Promise<KeyedCertificate & { readonly expiresAt: Instant }>;
}

/** Returns the source that the routes of a host name select, or `undefined` if none of them uses TLS. */
function certificateSourceOf(view: View, host: string): CertificateSource | undefined {
  for (const { Spec } of view.find('service', 'host', host))
    for (const { Hosts, Tls } of httpRoutes(Spec.Labels)) if (Tls !== 'off' && Hosts.includes(host)) return Tls;
  return undefined;
}

export function certificateJobs(signer: CertificateSigner): readonly LeaderJob[] {
  return [internalCaJob(signer), internalCertificateJob(signer), unusedCertificateJob];
}

/** The limits of work that does not leave the leader's process. */
const localWork = { timeoutMs: 30_000, backoff: { initialMs: 1_000, maxMs: 60_000 }, concurrency: 4 };

/** The keys of a job that works on host names: those that have a route or a certificate. */
const hostKeys: Pick<LeaderJob, 'keys' | 'changedKeys'> = {
  *keys(view) {
    for (const { Spec } of view.list('service')) for (const { host } of hostClaims(Spec)) yield host;
    for (const { Spec } of view.list('certificate')) yield Spec.Host;
  },
  *changedKeys({ changes }: Commit, view: View) {
    for (const changed of changes) {
      if (changed.table === 'ingressCa') yield* hostKeys.keys(view);
      if (changed.table === 'certificate') yield (changed.after ?? changed.before)?.Spec.Host ?? '';
      if (changed.table !== 'service' || changed.before?.Spec === changed.after?.Spec) continue;
      for (const service of [changed.before, changed.after])
        for (const { host } of hostClaims(service?.Spec ?? {})) yield host;
    }
  },
};

/** Creates the internal CA when the ingress is first enabled. */
function internalCaJob(signer: CertificateSigner): LeaderJob<true, KeyedCertificate> {
  return {
    name: 'ingress-ca',
    ...localWork,
    keys: () => [INGRESS_CA_ID],
    changedKeys: ({ changes }) => (changes.some(({ table }) => table === 'cluster') ? [INGRESS_CA_ID] : []),
    input: (view) => (proxySettings(view.cluster()?.Spec) === undefined ? undefined : true),
    dueAt: (view) => (view.get('ingressCa', INGRESS_CA_ID) === undefined ? 0 : undefined),
    perform: () => signer.createCa(),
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

type Issued = Awaited<ReturnType<CertificateSigner['issue']>>;

function internalCertificateJob(signer: CertificateSigner): LeaderJob<{ host: string; ca: KeyedCertificate }, Issued> {
  return {
    name: 'internal-certificate',
    ...localWork,
    ...hostKeys,
    input: (view, host) => {
      const ca = view.get('ingressCa', INGRESS_CA_ID);
      if (ca === undefined || certificateSourceOf(view, host) !== 'internal') return undefined;
      return { host, ca: { certificate: ca.Spec.Certificate, privateKey: ca.Internal.Key } };
    },
    dueAt: (view, host) => {
      const current = view.get('certificate', certificateId(host))?.Spec;
      return current?.Source === 'internal' ? current.RenewAt - clockOffsetMs(view) : 0;
    },
    perform: ({ host, ca }) => signer.issue(ca, host, INTERNAL_VALIDITY_MS),
    record: (view, Host, outcome, { now }) => {
      if (outcome.kind === 'failed') return undefined;
      const ExpiresAt = outcome.result.expiresAt;
      const spec = { Host, Source: 'internal', ExpiresAt, RenewAt: ExpiresAt - INTERNAL_RENEWAL_MARGIN_MS } as const;
      return storeCertificate(view, spec, outcome.result, now);
    },
  };
}

/** Removes the certificate of a host name that has no route with TLS anymore. */
const unusedCertificateJob: LeaderJob<true, void> = {
  name: 'unused-certificate',
  ...localWork,
  ...hostKeys,
  input: (view, host) => {
    const exists = view.get('certificate', certificateId(host)) !== undefined;
    return exists && certificateSourceOf(view, host) === undefined ? true : undefined;
  },
  dueAt: () => 0,
  perform: () => Promise.resolve(),
  record: (view, host) => {
    const current = view.get('certificate', certificateId(host));
    if (current === undefined) return undefined;
    return {
      preconditions: [unchanged('certificate', current)],
      changes: [{ kind: 'remove', table: 'certificate', id: current.ID }],
    };
  },
};

/** Returns the transaction that adds or replaces the certificate of a host name. */
function storeCertificate(
  view: View,
  Spec: HostCertificate['Spec'],
  { certificate: Chain, privateKey: Key }: KeyedCertificate,
  now: Instant,
): Transaction {
  const ID = certificateId(Spec.Host);
  const current = view.get('certificate', ID);
  const object = { ID, ...initialMeta(view, now), Spec, Internal: { Revision: 0, Chain, Key } };
  return {
    preconditions: [current ? unchanged('certificate', current) : { kind: 'absent', table: 'certificate', id: ID }],
    changes: [{ kind: 'put', table: 'certificate', object, newVersion: true }],
  };
}
