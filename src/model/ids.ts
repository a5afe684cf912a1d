import type { Random } from '../base/index.ts';

/** IDs are 25 characters of `[0-9a-z]`. The types are branded, so that the compiler rejects an ID of the wrong kind. */
export type NodeId = string & { readonly brand: 'NodeId' };
export type ServiceId = string & { readonly brand: 'ServiceId' };
export type TaskId = string & { readonly brand: 'TaskId' };
export type NetworkId = string & { readonly brand: 'NetworkId' };
export type SecretId = string & { readonly brand: 'SecretId' };
export type ConfigId = string & { readonly brand: 'ConfigId' };
export type ClusterId = string & { readonly brand: 'ClusterId' };
export type VolumeId = string & { readonly brand: 'VolumeId' };
/** The engine assigns container IDs. Both the embedded engine and Docker use 64 hex digits. */
export type ContainerId = string & { readonly brand: 'ContainerId' };

/** The entropy of an ID. With the top bit set, 17 bytes always have 27 digits in base 36. */
const ID_BYTES = 17;
const ID_LENGTH = 25;

/**
 * Generates an ID as SwarmKit does: 17 random bytes with the top bit set are encoded in base 36, and the 25 digits
 * after the first are used.
 */
export function newId(random: Random): string {
  let value = 0n;
  for (const [index, byte] of random.bytes(ID_BYTES).entries())
    value = (value << 8n) | BigInt(index === 0 ? byte | 0x80 : byte);
  return value.toString(36).slice(1, ID_LENGTH + 1);
}

/** Whether a string has the format of an ID. */
export function isId(text: string): boolean {
  return /^[0-9a-z]{25}$/.test(text);
}
