/**
 * Exchanges the ID token of a CI job for an API token. The caller is anonymous, so the unverified token only selects a stored
 * rule, and that rule names the issuer to contact. A refusal quotes the caller's own claims, and never the values of a rule.
 */

import { RucheError } from '../../../base/index.ts';
import type { RequestOf } from '../../../contract/index.ts';
import {
  advise,
  audienceOf,
  claimText,
  describeJob,
  type Explanation,
  findMismatch,
  type TokenClaims,
  type TrustRule,
  type User,
  userIdOfAudience,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { digestOf, identityOf, wallTime } from '../../access/identity.ts';
import { accessError } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { issueCredential, newSecret } from './credentials.ts';
import type { IssuerKeys } from './issuers.ts';

/** Only algorithms with a private key. With `HS256`, anyone could sign a token with the issuer's public key. */
const ALGORITHMS = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA'];
/** How far the clocks of an issuer and a manager may differ. */
const CLOCK_TOLERANCE_SECONDS = 30;
/**
 * An ID token cannot be revoked, so this limits how long a leaked one works. On GitLab, a token lasts as long as its job
 * may run, and the shared runners allow three hours.
 */
const MAX_ID_TOKEN_HOURS = 3;
const MAX_QUOTED_LENGTH = 80;

const refused = (reason: Explanation) => accessError('job-login-failed', { reason });

/**
 * Creates or renews the token of a job.
 *
 * @throws {RucheError} `job-login-failed`, or `sso-provider-unavailable` if the issuer's keys cannot be read.
 */
export async function loginJob(
  ports: ApiPorts,
  keys: IssuerKeys,
  exchange: Exchange,
  { IDToken, Token = newSecret() }: RequestOf<'POST /login/ci'>,
) {
  const { signal } = exchange;
  const unverified = await decodeClaims(IDToken);
  const { user, rule } = selectRule(await consistentView(ports.swarm, signal), unverified);
  exchange.loginName = user.Spec.Name;
  const claims = await verify(IDToken, rule, keys, new Date(wallTime(ports)));
  checkLifetime(claims, wallTime(ports));
  const mismatch = findMismatch(rule, claims);
  if (mismatch !== undefined)
    throw refused(
      advise`the claim ${quoteClaim(claims, mismatch)} does not match the rule; an administrator can run: ${{ Kind: 'list-trust-rules' }}`,
    );
  if (user.Spec.Disabled) throw refused(`user ${user.Spec.Name} is disabled`);

  const ExpiresAt = wallTime(ports) + rule.TTLSeconds * 1_000;
  const fields = { Type: 'token', Name: describeJob(claims), ExpiresAt, Digest: digestOf(Token) } as const;
  const credential = await issueCredential(ports, user, fields, signal);
  exchange.identity = identityOf(requireManager(ports.swarm).view(), user, credential);
  return { Token, TTLSeconds: rule.TTLSeconds };
}

async function decodeClaims(token: string): Promise<TokenClaims> {
  const { decodeJwt } = await import('jose');
  try {
    return decodeJwt(token);
  } catch {
    throw refused('it is not a signed JSON Web Token');
  }
}

function selectRule(view: View, claims: TokenClaims): { readonly user: User; readonly rule: TrustRule } {
  for (const audience of [claims.aud].flat()) {
    const user = typeof audience === 'string' ? view.get('user', userIdOfAudience(audience) ?? '') : undefined;
    const rule = user?.Spec.Trust;
    if (user === undefined || rule === undefined || audienceOf(user) !== audience) continue;
    if (claims.iss !== rule.Issuer) throw refused(`the claim ${quoteClaim(claims, 'iss')} does not match the rule`);
    return { user, rule };
  }
  throw refused(
    advise`the claim ${quoteClaim(claims, 'aud')} matches no rule; an administrator can run: ${{ Kind: 'list-trust-rules' }}`,
  );
}

/** Checks the signature and the times. The signature covers the issuer and the audience that have selected the rule. */
async function verify(token: string, rule: TrustRule, keys: IssuerKeys, currentDate: Date): Promise<TokenClaims> {
  const { errors, jwtVerify } = await import('jose');
  try {
    const { payload } = await jwtVerify(token, keys.of(rule.Issuer), {
      algorithms: ALGORITHMS,
      requiredClaims: ['exp'],
      clockTolerance: CLOCK_TOLERANCE_SECONDS,
      currentDate,
    });
    return payload;
  } catch (error) {
    if (error instanceof RucheError) throw error;
    const time = `the manager's time is ${currentDate.toISOString()}`;
    if (error instanceof errors.JWTExpired) throw refused(`the claim exp says that it has expired; ${time}`);
    if (error instanceof errors.JWTClaimValidationFailed)
      throw refused(`the claim ${error.claim} is missing, invalid or in the future; ${time}`);
    if (error instanceof errors.JOSEAlgNotAllowed)
      throw refused(`its algorithm (alg) is not one of ${ALGORITHMS.join(', ')}`);
    throw refused("its signature does not match any of the issuer's keys");
  }
}

/** The claim `iat` is optional, and it can lie in the future, so the lifetime starts now at the latest. */
function checkLifetime({ exp, iat }: TokenClaims, nowMs: number): void {
  const startSeconds = Math.min(typeof iat === 'number' ? iat : Number.POSITIVE_INFINITY, nowMs / 1_000);
  if (Number(exp) - startSeconds > MAX_ID_TOKEN_HOURS * 3_600 + CLOCK_TOLERANCE_SECONDS)
    throw refused(
      `the claim exp gives it a lifetime of more than ${MAX_ID_TOKEN_HOURS} hours; on GitLab, lower the timeout of the job`,
    );
}

/** Returns the name of a claim with the token's own value, as in `ref ("refs/heads/test")`. */
function quoteClaim(claims: TokenClaims, name: string): string {
  const value = claimText(claims, name)?.slice(0, MAX_QUOTED_LENGTH);
  if (value !== undefined) return `${name} (${JSON.stringify(value)})`;
  return `${name} (${Object.hasOwn(claims, name) ? 'not a single value' : 'missing'})`;
}
