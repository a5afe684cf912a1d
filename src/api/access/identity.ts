import { hash } from 'node:crypto';
import type { Instant } from '../../base/index.ts';
import {
  type Credential,
  type Grant,
  HTTPS_ENDPOINT_ID,
  type HttpsEndpoint,
  narrowGrants,
  Permissions,
  type User,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { accessError } from '../http/errors.ts';
import type { Exchange, Identity } from '../http/exchange.ts';
import type { ApiPorts } from '../ports.ts';

/** The lifetime of a client certificate. */
export const CERTIFICATE_MS = 30 * 24 * 3_600_000;

/** The prefix makes browsers reject the cookie from other hosts of the domain. */
export const SESSION_COOKIE = '__Host-ruche-session';
const sessionPattern = new RegExp(`(?:^|; *)${SESSION_COOKIE}=([\\w-]+)`);
export const SESSION_KEY_HEADER = 'x-ruche-session-key';
/** A browser cannot add headers to a WebSocket, so it offers the key as a subprotocol. */
const KEY_PROTOCOL = /(?:^|, *)session-key\.([\w-]+)/;

/**
 * Returns the secret of a session, which has two parts. Browsers send the cookie to every port of a host, including
 * published services. The page keeps the key in the storage of its origin, and only the response to a login contains it.
 */
export const sessionSecret = (cookie: string, key: string): string => `${cookie}.${key}`;

/** A credential as a client has presented it. */
export interface Presented {
  readonly type: Credential['Spec']['Type'];
  readonly digest: string;
}

export const digestOf = (secret: string | Buffer): string => hash('sha256', secret);
export const wallTime = ({ clock, wall }: ApiPorts): Instant => (wall ?? clock).now();
export const endpointOf = (view: View): HttpsEndpoint | undefined => view.get('endpoint', HTTPS_ENDPOINT_ID);

/** Returns a request's bearer token, or else its session, or else its client certificate. */
export function presentedBy({ caller, request: { headers } }: Exchange): Presented | undefined {
  if (headers.authorization !== undefined)
    return { type: 'token', digest: digestOf(headers.authorization.replace(/^Bearer +/i, '')) };
  const session = headers.cookie && sessionPattern.exec(headers.cookie)?.[1];
  const key = headers[SESSION_KEY_HEADER] ?? KEY_PROTOCOL.exec(headers['sec-websocket-protocol'] ?? '')?.[1];
  if (session && key) return { type: 'session', digest: digestOf(sessionSecret(session, String(key))) };
  return caller.kind === 'https' && caller.fingerprint
    ? { type: 'certificate', digest: caller.fingerprint }
    : undefined;
}

/** Returns the owner of a credential, or `undefined` if the credential is not valid at the wall-clock time `now`. */
export function findIdentity(view: View, { type, digest }: Presented, now: Instant): Identity | undefined {
  const [credential] = view.find('credential', 'digest', digest);
  // A certificate is public, so its content must not work as a token.
  if (credential?.Spec.Type !== type || !isLive(view, credential, now)) return undefined;
  const user = view.get('user', credential.Spec.UserID);
  if (user === undefined || user.Spec.Disabled) return undefined;
  return identityOf(view, user, credential);
}

/** Returns what a credential of a user may do. This is the only place that turns a caller's grants into permissions. */
export function identityOf(view: View, user: User, credential: Credential): Identity {
  const grants = grantsOf(view, user);
  const { Scope } = credential.Spec;
  // The grants of a single sign-on user come from the settings of the endpoint.
  const sources = user.Internal.Sso === undefined ? [user] : [user, endpointOf(view) ?? user];
  const grantedAt = Math.max(...sources.map(({ UpdatedAt }) => Date.parse(UpdatedAt)));
  const owner = user.Internal.Sso === undefined ? user.Spec : undefined;
  const clones = Array.from(
    view.find('clone', 'principal', principalOf({ user, credential })),
    ({ Spec }) => Spec.Name,
  );
  const permissions = new Permissions(
    Scope === undefined ? grants : narrowGrants(grants, Scope),
    grantedAt,
    owner,
    clones,
  );
  return { user, credential, permissions };
}

/**
 * Returns the ID under which a caller owns exec instances. A narrowed token counts as a user of its own, because an instance
 * of its user may be privileged.
 */
export function principalOf({ user, credential: { ID, Spec } }: Pick<Identity, 'user' | 'credential'>): string {
  return Spec.Scope === undefined ? user.ID : (Spec.TokenID ?? ID);
}

/** Returns the name of the CI job that makes a request, if one does. */
export function jobOf(identity: Identity | undefined): string | undefined {
  return identity?.user.Spec.Trust && identity.credential.Spec.Name;
}

/** Like `findIdentity`, but throws `bearer-token-invalid` or `credential-invalid`. */
export function requireIdentity(view: View, presented: Presented, now: Instant): Identity {
  const identity = findIdentity(view, presented, now);
  if (identity !== undefined) return identity;
  if (presented.type === 'token') throw accessError('bearer-token-invalid');
  const rotatedAt = presented.type === 'certificate' ? recentRotation(view, now) : undefined;
  throw accessError('credential-invalid', { rotatedAt });
}

/** Returns the time at which the endpoint's CA was rotated, while clients may still have a login from before. */
export function recentRotation(view: View | undefined, now: Instant): string | undefined {
  const rotation = view && endpointOf(view)?.Internal.Rotation;
  if (rotation === undefined || now > Math.max(rotation.At + CERTIFICATE_MS, rotation.GraceUntil)) return undefined;
  return new Date(rotation.At).toISOString().replace(/\.\d+/, '');
}

/** Reports whether a credential has not expired, and has outlived neither its token nor its CA. */
export function isLive(view: View, { Spec }: Credential, now: Instant): boolean {
  const { Type, ExpiresAt, TokenID, CAGeneration } = Spec;
  if (Type === 'certificate' && CAGeneration !== endpointOf(view)?.Internal.Rotation?.Generation) return false;
  return now < ExpiresAt && (TokenID === undefined || view.get('credential', TokenID) !== undefined);
}

/** Returns a user's grants. For a single sign-on user, they follow the current grants of the user's groups. */
export function grantsOf(view: View, { Spec, Internal: { Sso } }: User): readonly Grant[] {
  if (Sso === undefined) return Spec.Grants;
  const endpoint = endpointOf(view);
  if (endpoint?.Internal.Sso?.Issuer !== Sso.Issuer) return [];
  return endpoint.Spec.GroupGrants.flatMap(({ Group, Grants }) => (Sso.Groups.includes(Group) ? Grants : []));
}
