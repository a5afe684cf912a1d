import { call } from './native.ts';

const O_CLOEXEC = 0o2000000;

/** Returns the descriptors of a new pipe. What Node.js calls a pipe is a socket, which cannot be opened again as /dev/stdout. */
export function openPipe(): { readonly reader: number; readonly writer: number } {
  const ends = Buffer.alloc(8);
  call('pipe2', ends, O_CLOEXEC);
  return { reader: ends.readInt32LE(0), writer: ends.readInt32LE(4) };
}
