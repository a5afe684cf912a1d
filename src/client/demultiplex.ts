const HEADER_BYTES = 8;
const STDERR = 2;
const SYSTEM_ERROR = 3;

/**
 * Splits the output of a container process by stream. With a terminal, all of it is standard output. Otherwise it
 * consists of frames: `| u8 stream | 0 0 0 | u32 big-endian length | bytes |`. Throws if a frame reports a daemon error.
 */
export async function* demultiplex(
  source: AsyncIterable<Buffer>,
  hasTerminal: boolean,
): AsyncGenerator<{ readonly stream: 'stdout' | 'stderr'; readonly bytes: Buffer }> {
  let pending: Buffer = Buffer.alloc(0);
  for await (const chunk of source) {
    if (hasTerminal) yield { stream: 'stdout', bytes: chunk };
    else pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
    while (pending.length >= HEADER_BYTES && pending.length >= HEADER_BYTES + pending.readUInt32BE(4)) {
      const bytes = pending.subarray(HEADER_BYTES, HEADER_BYTES + pending.readUInt32BE(4));
      if (pending[0] === SYSTEM_ERROR) throw new Error(bytes.toString());
      yield { stream: pending[0] === STDERR ? 'stderr' : 'stdout', bytes };
      pending = pending.subarray(HEADER_BYTES + bytes.length);
    }
  }
  if (pending.length > 0) throw new Error("lost the connection to the task's node, so the output is incomplete");
}
