// Messages on a connection: | u16 length | message | …

export function framed(message: Uint8Array): Buffer {
  const whole = Buffer.allocUnsafe(message.length + 2);
  whole.writeUInt16BE(message.length);
  whole.set(message, 2);
  return whole;
}

/** The messages of a connection. At most one is held that is not whole yet. */
export async function* messagesOf(stream: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of stream) {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    while (rest.length >= 2 && rest.length >= rest.readUInt16BE() + 2) {
      const end = rest.readUInt16BE() + 2;
      yield rest.subarray(2, end);
      rest = rest.subarray(end);
    }
  }
}
