import type { Instant } from '../../base/index.ts';
import type { Kind } from '../kind.ts';
import type { CertificateSource } from '../labels/ingress-value-types.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { PasswordFile } from './password-file.ts';

/** The certificate that the ingress nodes serve for one host name. Its times are wall-clock times. */
export interface HostCertificate extends Meta {
  /** The result of `certificateId`. */
  readonly ID: string;
  readonly Spec: {
    /** The host name as routes spell it, which may be a wildcard. */
    readonly Host: string;
    readonly Source: CertificateSource;
    /** The ID of the internal CA or of the secret, or the URL of the ACME directory. Another origin needs a new certificate. */
    readonly Origin: string;
    readonly ExpiresAt: Instant;
    /** For a certificate from a secret, this is the time from which users should replace it. */
    readonly RenewAt: Instant;
  };
  /** The certificate with its intermediates, and the private key, in PEM format. */
  readonly Internal: InternalMeta & { readonly Chain: string; readonly Key: string };
}

export const certificateId = (host: string): string => `tls:${host}`;

export const certificateKind: Kind<HostCertificate> = { indexes: {} };

/** Why the last attempts to get a certificate failed. It is stored so that a new leader continues the backoff. */
export interface CertificateFailure extends Meta {
  /** The result of `certificateFailureId`. */
  readonly ID: string;
  readonly Spec: {
    readonly Host: string;
    /** As in `HostCertificate`. A failure does not delay an attempt with another origin. */
    readonly Origin: string;
    readonly Reason: string;
    /** The number of consecutive failures. */
    readonly Failures: number;
    /** A wall-clock time. */
    readonly RetryAt: Instant;
  };
  readonly Internal: InternalMeta;
}

/** ACME failures have their own ID, so that their backoff continues while a host name briefly uses another source. */
export const certificateFailureId = (host: string, source: CertificateSource): string =>
  source === 'acme' ? `acme-failure:${host}` : `tls-failure:${host}`;

export const certificateFailureKind: Kind<CertificateFailure> = { indexes: {} };

/** How lego passes DNS-01 challenges. */
export interface DnsProvider {
  /** The provider's code in lego, such as `route53`. */
  readonly Name: string;
  /** The provider's environment variables. */
  readonly Credentials: Readonly<Record<string, string>>;
  /** The DNS servers with which lego finds the zone and checks the record. If empty, it uses those of the host. */
  readonly Resolvers: readonly string[];
}

/** Ties the ACME account to a customer of the CA (RFC 8555, section 7.3.4). */
export interface ExternalAccount {
  readonly KeyID: string;
  /** In base64url. */
  readonly HMACKey: string;
}

/** The key that identifies the cluster to every ACME CA. It is created when the ingress is first enabled, and never changes. */
export interface AcmeAccount extends Meta {
  readonly ID: string;
  /** The SHA-256 thumbprint of the public key (RFC 7638), in base64url. */
  readonly Spec: { readonly Thumbprint: string };
  readonly Internal: InternalMeta & {
    /** The private key in PEM format. */
    readonly Key: string;
    readonly DNSProvider?: DnsProvider;
    readonly ExternalAccount?: ExternalAccount;
  };
}

export const ACME_ACCOUNT_ID = 'acme-account';

export const acmeAccountKind: Kind<AcmeAccount> = {
  indexes: {},
};

/** The CA behind `ruche.http.tls=internal`. It is unrelated to the CAs of the nodes and of the HTTPS endpoint. */
export interface IngressCa extends Meta {
  readonly ID: string;
  readonly Spec: { readonly Certificate: string };
  readonly Internal: InternalMeta & { readonly Key: string };
}

export const INGRESS_CA_ID = 'ingress-ca';

export const ingressCaKind: Kind<IngressCa> = { indexes: {} };

/** A certificate as an ingress node receives it. */
export interface ServedCertificate {
  readonly Host: string;
  /** The chain, followed by the private key. */
  readonly Pem: string;
}

/** A change of the certificates of an ingress node. */
export interface CertificateUpdate {
  /** New and renewed certificates. */
  readonly put: readonly ServedCertificate[];
  /** If present, the node has been sent the certificates of all these host names, and it discards any others. */
  readonly hosts?: readonly string[];
  /** The password files are distributed with the certificates, because they need the same protection as private keys. */
  readonly passwordFiles?: readonly PasswordFile[];
}
