/** Stream IDs in a multiplexed response. Clients report a `systemError` frame as an error from the daemon. */
const streamNumber = { stdin: 0, stdout: 1, stderr: 2, systemError: 3 } as const;

/** Encodes one frame of Docker's multiplexed stream: `| u8 stream | 0 0 0 | u32 big-endian length | bytes |`. */
export function frame(stream: keyof typeof streamNumber, bytes: Uint8Array): Buffer {
  const framed = Buffer.allocUnsafe(8 + bytes.length);
  framed.writeUInt32BE(streamNumber[stream] << 24, 0);
  framed.writeUInt32BE(bytes.length, 4);
  framed.set(bytes, 8);
  return framed;
}

/** Returns the content type of a logs or attach response. The raw type is used with a TTY and before API 1.42. */
export function streamContentType(hasTerminal: boolean, apiMinor: number): string {
  return hasTerminal || apiMinor < 42
    ? 'application/vnd.docker.raw-stream'
    : 'application/vnd.docker.multiplexed-stream';
}
