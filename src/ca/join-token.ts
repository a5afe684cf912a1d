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

/** A join token as Swarm makes it: the fingerprint of the cluster's root, so that a joiner knows it, and a secret, so that it is let in. */
export function createJoinToken(rootCertificate: string, random: Random): string {
  const digest = base36(rootDigest(rootCertificate), DIGEST_DIGITS);
  return `SWMTKN-1-${digest}-${base36(random.bytes(SECRET_BYTES), SECRET_DIGITS)}`;
}

/** The parts of a token; throws `join-token-malformed`. */
export function parseJoinToken(token: string): { readonly digest: Uint8Array; readonly secret: string } {
  const match = /^SWMTKN-1-([0-9a-z]{50})-([0-9a-z]{25})$/.exec(token);
  const digest = fromBase36(match?.[1] ?? '', DIGEST_BYTES);
  if (digest === undefined || match?.[2] === undefined) throw caError('join-token-malformed');
  return { digest, secret: match[2] };
}

/**
 * Whether this root, which a server has presented, is the one whose digest the token carries. Anybody may present it: the token is told on a
 * second connection, made with this root alone, whose server is a manager by `judgeManager`. Throws `join-token-malformed`.
 */
export function isRootOfToken(token: string, rootCertificate: string): boolean {
  return timingSafeEqual(parseJoinToken(token).digest, rootDigest(rootCertificate));
}

/** What a machine with this token becomes; `undefined` when it is none of the cluster's. Both are always compared: the time tells nothing. */
export function roleOfToken(token: string, { Internal }: Pick<Cluster, 'Internal'>): NodeRole | undefined {
  const isWorker = sameToken(token, Internal.WorkerJoinToken);
  const isManager = sameToken(token, Internal.ManagerJoinToken);
  if (token === '') return undefined;
  if (isManager) return 'manager';
  return isWorker ? 'worker' : undefined;
}

/** The cluster with new tokens for the roles that are named (`docker swarm join-token --rotate`); the nodes that there are stay. */
export function rotateJoinTokens(cluster: Cluster, roles: readonly NodeRole[], random: Random): Cluster {
  const fresh = () => createJoinToken(cluster.Internal.RootCACert, random);
  const tokens = {
    ...(roles.includes('worker') && { WorkerJoinToken: fresh() }),
    ...(roles.includes('manager') && { ManagerJoinToken: fresh() }),
  };
  return { ...cluster, Internal: { ...cluster.Internal, ...tokens } };
}

/** Compares whole tokens in time that does not depend on where they differ. */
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

/** `undefined` for a number that these bytes have no room for. */
function fromBase36(digits: string, length: number): Uint8Array | undefined {
  let value = 0n;
  for (const digit of digits) value = value * 36n + BigInt(Number.parseInt(digit, 36));
  const hex = value.toString(16).padStart(length * 2, '0');
  return hex.length > length * 2 ? undefined : Buffer.from(hex, 'hex');
}
