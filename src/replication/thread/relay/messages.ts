import type { SerializedError } from '../../../base/index.ts';
import type { Remote } from '../../../rpc/index.ts';

/** What a thread that listens says of the connections that it passes on. Numbers name connections. */
export type FromDoor =
  | {
      readonly kind: 'arrived';
      readonly id: number;
      readonly remote: Omit<Remote, 'problem'>;
      readonly problem?: SerializedError;
    }
  | { readonly kind: 'data'; readonly id: number; readonly bytes: Uint8Array }
  /** Of the bytes that were given to it, so many are with the network. */
  | { readonly kind: 'sent'; readonly id: number; readonly bytes: number }
  | { readonly kind: 'closed'; readonly id: number; readonly reason: string }
  | { readonly kind: 'refused'; readonly address: string; readonly why: SerializedError };

export type ToDoor =
  | { readonly kind: 'write'; readonly id: number; readonly bytes: Uint8Array }
  /** So many bytes were taken since the last word. */
  | { readonly kind: 'read'; readonly id: number; readonly bytes: number }
  /** `known`: it is a node's, and may stay. */
  | { readonly kind: 'end' | 'destroy' | 'known'; readonly id: number };

/** Bytes of one connection, either way, between two words on how far they are: one for each message would cost more than that does. */
export const UNTOLD_BYTES = 256 * 1024;
