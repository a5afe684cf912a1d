import { Packr } from 'msgpackr';
import { rpcError } from '../errors.ts';
import { recordOf, type Shape } from './shape.ts';
import { unpack } from './unpack.ts';

/** How a value travels. `decode` throws `RucheError`s alone, whatever the bytes are. */
export interface Codec<Value> {
  encode(value: Value): Uint8Array;
  decode(bytes: Uint8Array): Value;
}

/** Bytes as they are: their owner knows what they mean, and copies what it keeps for long, for they are part of a larger piece. */
export const opaque: Codec<Uint8Array> = { encode: (bytes) => bytes, decode: (bytes) => bytes };

const empty = new Uint8Array(0);

/** Nothing to say. What a later version may say here is passed over. */
export const nothing: Codec<undefined> = { encode: () => empty, decode: () => undefined };

// packed: | u8 format version | msgpack map |   as messages between agent and manager, see ../codec.ts
const FORMAT_VERSION = 1;
const options = { useRecords: false, encodeUndefinedAsNil: false, skipValues: [undefined] };
const packr = new Packr(options);

/** An object whose fields `shape` checks; unknown ones are passed over. */
export function packed<Value extends object>(shape: Shape): Codec<Value> {
  return {
    encode: (value) => {
      const body = packr.pack(value);
      const bytes = new Uint8Array(body.byteLength + 1);
      bytes[0] = FORMAT_VERSION;
      bytes.set(body, 1);
      return bytes;
    },
    decode: (bytes) => {
      const version = bytes[0];
      if (version !== FORMAT_VERSION)
        throw rpcError('message-version', { version: version ?? 0, known: FORMAT_VERSION });
      const value = recordOf(unpack(bytes.subarray(1)), 'message');
      shape(value, 'message');
      // The shape has checked it field by field.
      return value as Value;
    },
  };
}
