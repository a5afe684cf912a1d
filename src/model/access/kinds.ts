import type { Instant } from '../../base/index.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import { type Grant, grantFeatures } from './grant.ts';
import type { TokenScope } from './token-scope.ts';
import type { TrustRule } from './trust.ts';

/** A person or a program that uses the HTTPS endpoint. */
export interface User extends Meta {
  readonly ID: string;
  readonly Spec: {
    readonly Name: string;
    readonly Grants: readonly Grant[];
    readonly Disabled: boolean;
    /** The CI jobs that act as this user. Such a user has no other way to log in. */
    readonly Trust?: TrustRule;
  };
  readonly Internal: InternalMeta & {
    /** An Argon2id hash in the PHC string format. */
    readonly PasswordHash?: string;
    /** The account of a single sign-on user, as of the last login. The groups replace `Spec.Grants`. */
    readonly Sso?: { readonly Issuer: string; readonly Subject: string; readonly Groups: readonly string[] };
  };
}

export const userKind: Kind<User, 'subject'> = {
  features: ({ Spec }) => grantFeatures(Spec.Grants),
  nameOf: (user) => user.Spec.Name,
  lookupIgnoresCase: true,
  indexes: { subject: (user) => user.Internal.Sso?.Subject },
};

/** Proof of a user's identity. Removing it revokes it. An expired one is removed when its user gets a new one. */
export interface Credential extends Meta {
  readonly ID: string;
  readonly Spec: {
    readonly UserID: string;
    readonly Type: 'token' | 'session' | 'certificate';
    /** If the user has a trust rule, this names the CI job. */
    readonly Name: string;
    /** A wall-clock time. */
    readonly ExpiresAt: Instant;
    /** The token that was used to log in. This credential is valid only while that token exists. */
    readonly TokenID?: string;
    readonly Scope?: TokenScope;
    /** For a certificate, the `Generation` of the CA that has signed it. It is absent for the first CA. */
    readonly CAGeneration?: number;
  };
  readonly Internal: InternalMeta & {
    /** The SHA-256 digest, in hex, of the secret or of the certificate's DER form. */
    readonly Digest: string;
  };
}

export const credentialKind: Kind<Credential, 'user' | 'digest'> = {
  indexes: { user: ({ Spec }) => Spec.UserID, digest: ({ Internal }) => Internal.Digest },
};

/** The ID of the only `HttpsEndpoint`. */
export const HTTPS_ENDPOINT_ID = 'https';
export const DEFAULT_HTTPS_PORT = 2378;

/** The settings of the HTTPS endpoint, which every manager serves. Certificates and keys are in PEM format. */
export interface HttpsEndpoint extends Meta {
  readonly ID: string;
  readonly Spec: {
    readonly Enabled: boolean;
    readonly Port: number;
    /** The DNS names and IP addresses that each manager's certificate has in addition to its own. */
    readonly Names: readonly string[];
    readonly GroupGrants: ReadonlyArray<{ readonly Group: string; readonly Grants: readonly Grant[] }>;
  };
  readonly Internal: InternalMeta & {
    /** This CA is unrelated to the CA of the nodes, so a user's certificate can never pass as a node's. */
    readonly CACert: string;
    readonly CAKey: string;
    readonly Rotation?: EndpointRotation;
    /** A server certificate that an administrator has supplied. */
    readonly Tls?: { readonly Certificate: string; readonly Key: string };
    readonly Sso?: SsoProvider;
  };
}

/** The last replacement of the endpoint's CA. Its times are wall-clock times. */
export interface EndpointRotation {
  /** The number of rotations so far. */
  readonly Generation: number;
  readonly At: Instant;
  /** Until this time, managers present `CrossCertificates`, so that clients that trust an earlier CA can connect. */
  readonly GraceUntil: Instant;
  /** The current CA as signed by the previous one, then that CA as signed by its predecessor, and so on. */
  readonly CrossCertificates: readonly string[];
}

/** An OpenID Connect provider and the cluster's registration with it. */
export interface SsoProvider {
  readonly Issuer: string;
  readonly ClientID: string;
  readonly ClientSecret?: string;
  /** The scopes to request in addition to `openid`. */
  readonly Scopes: readonly string[];
  readonly UsernameClaim: string;
  readonly GroupsClaim: string;
}

export const httpsEndpointKind: Kind<HttpsEndpoint> = {
  features: ({ Spec }) => grantFeatures(Spec.GroupGrants.flatMap(({ Grants }) => Grants)),
  indexes: {},
};
