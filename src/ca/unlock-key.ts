import type { Random } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import { caError } from './errors.ts';

// SWMKEY-1-<32 random bytes, base64 without padding>
const PREFIX = 'SWMKEY-1-';
const KEY_BYTES = 32;

/** A new key by which people unlock the managers of a cluster, as Swarm writes it. */
export function createUnlockKey(random: Random): string {
  return PREFIX + Buffer.from(random.bytes(KEY_BYTES)).toString('base64').replace(/=+$/, '');
}

/** The bytes of an unlock key. Throws `unlock-key-malformed` for what is none, and `unlock-key-wrong` for what can be nobody's. */
export function parseUnlockKey(text: string): Uint8Array {
  const body = text.startsWith(PREFIX) ? text.slice(PREFIX.length) : undefined;
  if (body === undefined || body.length % 4 === 1 || !/^[A-Za-z0-9+/]*$/.test(body)) {
    throw caError('unlock-key-malformed');
  }
  const bytes = Buffer.from(body, 'base64');
  if (bytes.length !== KEY_BYTES) throw caError('unlock-key-wrong');
  return bytes;
}

/**
 * The cluster with the unlock key that its settings ask for: one when managers are to lock (`--autolock`), another one when it is to be
 * rotated, none otherwise. The same object when nothing changes. Each manager follows with `relock` when it has applied it.
 */
export function changeUnlockKey(cluster: Cluster, isRotated: boolean, random: Random): Cluster {
  const { UnlockKey, ...Internal } = cluster.Internal;
  if (cluster.Spec.EncryptionConfig?.AutoLockManagers !== true) {
    return UnlockKey === undefined ? cluster : { ...cluster, Internal };
  }
  if (UnlockKey !== undefined && !isRotated) return cluster;
  return { ...cluster, Internal: { ...Internal, UnlockKey: createUnlockKey(random) } };
}
