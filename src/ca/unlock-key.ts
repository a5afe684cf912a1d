import type { Random } from '../base/index.ts';
import type { Cluster } from '../model/index.ts';
import { caError } from './errors.ts';

// SWMKEY-1-<32 random bytes, base64 without padding>
const PREFIX = 'SWMKEY-1-';
const KEY_BYTES = 32;

/** Creates a manager unlock key in Swarm's format. */
export function createUnlockKey(random: Random): string {
  return PREFIX + Buffer.from(random.bytes(KEY_BYTES)).toString('base64').replace(/=+$/, '');
}

/**
 * Decodes an unlock key.
 *
 * @throws `unlock-key-malformed` if the format is invalid, or `unlock-key-wrong` if the key has the wrong length.
 */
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
 * Returns the cluster with an unlock key that matches its spec: created for `--autolock`, replaced on rotation, and
 * removed otherwise. Returns the same object if nothing changes. Each manager calls `relock` after it applies the
 * change.
 */
export function changeUnlockKey(cluster: Cluster, isRotated: boolean, random: Random): Cluster {
  const { UnlockKey, ...Internal } = cluster.Internal;
  if (cluster.Spec.EncryptionConfig?.AutoLockManagers !== true) {
    return UnlockKey === undefined ? cluster : { ...cluster, Internal };
  }
  if (UnlockKey !== undefined && !isRotated) return cluster;
  return { ...cluster, Internal: { ...Internal, UnlockKey: createUnlockKey(random) } };
}
