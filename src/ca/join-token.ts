import { timingSafeEqual } from 'node:crypto';
import type { Random } from '../base/index.ts';
import type { Cluster, NodeRole } from '../model/index.ts';
import { rootDigest } from './authority.ts';
import { caError } from './errors.ts';

// SWMTKN-1-<SHA-256 of the root's PEM, base36, 50 digits>-<16 random bytes, base36, 25 digits>
const DIGEST_DIGITS = 50;
const DIGEST_BYTES = 32;
const SECRET_DIGITS = 25;
const SECRET_BYTES = 16;

/**
 * Creates a join token in Swarm's format. The root digest lets the joining node authenticate the cluster, and the
 * secret authenticates the node.
 */
export function createJoinToken(rootCertificate: string, random: Random): string {
  const digest = base36(rootDigest(rootCertificate), DIGEST_DIGITS);
  return `SWMTKN-1-${digest}-${base36(random.bytes(SECRET_BYTES), SECRET_DIGITS)}`;
}

/**
 * Splits a token into its digest and secret.
 *
 * @throws `join-token-malformed`
 */
export function parseJoinToken(token: string): { readonly digest: Uint8Array; readonly secret: string } {
  const match = /^SWMTKN-1-([0-9a-z]{50})-([0-9a-z]{25})$/.exec(token);
  const digest = fromBase36(match?.[1] ?? '', DIGEST_BYTES);
  if (digest === undefined || match?.[2] === undefined) throw caError('join-token-malformed');
  return { digest, secret: match[2] };
}

/**
 * Reports whether the root that a server presented matches the token's digest.
 *
 * The root is public, so a match does not authenticate the server. Send the token only on a second connection that
 * trusts this root alone and whose server passes `verifyManager`.
 *
 * @throws `join-token-malformed`
 */
export function isRootOfToken(token: string, rootCertificate: string): boolean {
  return timingSafeEqual(parseJoinToken(token).digest, rootDigest(rootCertificate));
}

/** Returns the role that a token grants, if any. Both tokens are always compared, to avoid a timing leak. */
export function roleOfToken(token: string, { Internal }: Pick<Cluster, 'Internal'>): NodeRole | undefined {
  const isWorker = sameToken(token, Internal.WorkerJoinToken);
  const isManager = sameToken(token, Internal.ManagerJoinToken);
  if (token === '') return undefined;
  if (isManager) return 'manager';
  return isWorker ? 'worker' : undefined;
}

/** Compares two tokens in constant time. */
export function sameToken(a: string, b: string): boolean {
  const left = Buffer.from(a);
  const right = Buffer.from(b);
  return left.length === right.length && timingSafeEqual(left, right);
}

function base36(bytes: Uint8Array, digits: number): string {
  return BigInt(`0x${Buffer.from(bytes).toString('hex')}`)
    .toString(36)
    .padStart(digits, '0');
}

/** Returns `undefined` if the number does not fit in `length` bytes. */
function fromBase36(digits: string, length: number): Uint8Array | undefined {
  let value = 0n;
  for (const digit of digits) value = value * 36n + BigInt(Number.parseInt(digit, 36));
  const hex = value.toString(16).padStart(length * 2, '0');
  return hex.length > length * 2 ? undefined : Buffer.from(hex, 'hex');
}
