/** The gRPC method of etcd that writes one value. */
export const PUT_PATH = '/etcdserverpb.KV/Put';

const PREFIX_BYTES = 5;
const KEY_TAG = 0x0a;
const VALUE_TAG = 0x12;

// gRPC:       | u8 0, not compressed | u32 length | message |
// PutRequest: | 0x0a | varint length | key | 0x12 | varint length | value |
export function encodePut(key: string, value: Uint8Array): Buffer {
  const name = Buffer.from(key);
  const message = Buffer.concat([
    Buffer.from([KEY_TAG, ...varint(name.length)]),
    name,
    Buffer.from([VALUE_TAG, ...varint(value.length)]),
    value,
  ]);
  const prefix = Buffer.alloc(PREFIX_BYTES);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** Decodes the output of `encodePut`. Throws on any other input. */
export function decodePut(bytes: Buffer): { readonly key: string; readonly value: Buffer } {
  let offset = PREFIX_BYTES;
  const field = (tag: number): Buffer => {
    if (bytes[offset++] !== tag)
      throw new Error(`invalid put request: expected field ${tag >> 3} at offset ${offset - 1}`);
    let length = 0;
    for (let shift = 0, more = true; more; shift += 7) {
      const byte = bytes[offset++] ?? 0;
      length |= (byte & 0x7f) << shift;
      more = byte >= 0x80;
    }
    offset += length;
    if (offset > bytes.length) throw new Error(`invalid put request: field ${tag >> 3} is truncated`);
    return bytes.subarray(offset - length, offset);
  };
  return { key: field(KEY_TAG).toString(), value: field(VALUE_TAG) };
}

function varint(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)];
}
