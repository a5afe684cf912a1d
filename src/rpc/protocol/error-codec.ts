import { Packr } from 'msgpackr';
import { errorFromWire, errorToWire, messageOf, RucheError } from '../../base/index.ts';
import { rpcError } from '../errors.ts';
import { unpack } from './codec.ts';

// An error is encoded as a MessagePack map of its `ErrorFields`.

/** Larger than any encoded error, because `errorToWire` truncates the message. */
const MAX_ERROR_BYTES = 16 * 1024;

const packr = new Packr({ useRecords: false });

/** Encodes an error. Anything but a `RucheError` is a local bug, so the peer learns only that the call failed. */
export function encodeError(error: unknown): Uint8Array {
  return packr.pack(errorToWire(error instanceof RucheError ? error : rpcError('call-failed')));
}

/** Decodes an error from the peer. It never throws: malformed bytes yield `call-rejected`. */
export function decodeError(bytes: Uint8Array): RucheError {
  try {
    const error = bytes.byteLength <= MAX_ERROR_BYTES ? errorFromWire(unpack(bytes)) : undefined;
    return error ?? rpcError('call-rejected', { text: 'the peer returned an invalid error' });
  } catch (cause) {
    return rpcError('call-rejected', { text: `failed to decode the peer's error: ${messageOf(cause)}`, cause });
  }
}
