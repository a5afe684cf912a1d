import { join } from 'node:path';
import { NativeSocket } from '../../../os/index.ts';
import type { OutputFrame } from '../../interface/exec.ts';

/** Larger than the monitor's packets, which contain up to 8 KiB and one byte that identifies the stream. */
const MAX_PACKET_BYTES = 65_536;
const STDOUT = 2;
/** Other work gets a turn after this many packets. */
const PACKETS_PER_TURN = 16;
/** The largest packet that a monitor reads in one call. */
const INPUT_PACKET_BYTES = 8192;

/** Connects to the socket through which a monitor sends a container's output and receives its input. */
export function connectToMonitor(bundle: string): Promise<NativeSocket> {
  return NativeSocket.connectUnix(join(bundle, 'attach'), 'seqpacket');
}

/** Yields the output until the monitor closes the socket. Packets of one stream that have arrived together become one frame. */
export async function* readFrames(socket: NativeSocket): AsyncGenerator<OutputFrame> {
  const packet = Buffer.allocUnsafe(MAX_PACKET_BYTES);
  let length: number | undefined;
  while (length !== 0) {
    const runs: { readonly stream: OutputFrame['stream']; readonly parts: Buffer[] }[] = [];
    for (let count = 0; count < PACKETS_PER_TURN; count++) {
      length = count === 0 ? await socket.read(packet) : socket.tryRead(packet);
      if (length === undefined || length === 0) break;
      const stream = packet[0] === STDOUT ? 'stdout' : 'stderr';
      if (runs.at(-1)?.stream !== stream) runs.push({ stream, parts: [] });
      runs.at(-1)?.parts.push(Buffer.from(packet.subarray(1, length)));
    }
    yield* runs.map(({ stream, parts }) => ({ stream, bytes: Buffer.concat(parts) }));
  }
}

/**
 * Makes a connection carry only input. A monitor sends the output to every client, and one that does not read would block the
 * container. Closing a socket with unread packets also resets it, and the monitor would then lose the end of the input.
 */
export function refuseOutput(socket: NativeSocket): void {
  socket.stopReceiving();
  const discarded = Buffer.alloc(1);
  while (socket.tryRead(discarded));
}

/** Resolves when the kernel has queued all the input for the monitor. */
export function writeInput(socket: NativeSocket, bytes: Uint8Array): Promise<void> {
  const packets: Uint8Array[] = [];
  for (let start = 0; start < bytes.length; start += INPUT_PACKET_BYTES)
    packets.push(bytes.subarray(start, start + INPUT_PACKET_BYTES));
  return socket.write(packets);
}
